package lbrequest

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestAddressesReportsAllErrors(t *testing.T) {
	for name, c := range map[string]struct {
		annotations map[string]string
		spec        string
		want        []string // each error's Where, Why and Error
	}{
		"none": {annotations: map[string]string{AnnotationAddresses: "2001:DB8::1 ,, ::ffff:192.0.2.1", "lbipam.cilium.io/ips": "192.0.2.1,2001:db8::1"}, spec: "2001:db8:0::1"},
		"several in one list": {
			annotations: map[string]string{AnnotationAddresses: "x,192.0.2.1,fe80::1%eth0,::ffff:0.0.0.0,::,192.0.2.2,::ffff:192.0.2.1"},
			want: []string{
				`ccm-baremetal.io/addresses | "x" is no address | ccm-baremetal.io/addresses: "x" is no address`,
				`ccm-baremetal.io/addresses | "fe80::1%eth0" has a zone, which the address of a Service cannot have | ccm-baremetal.io/addresses: "fe80::1%eth0" has a zone, which the address of a Service cannot have`,
				`ccm-baremetal.io/addresses | "::ffff:0.0.0.0" asks DHCP for an address, which is not supported | ccm-baremetal.io/addresses: "::ffff:0.0.0.0" asks DHCP for an address, which is not supported`,
				`ccm-baremetal.io/addresses | "::" asks DHCP for an address, which is not supported | ccm-baremetal.io/addresses: "::" asks DHCP for an address, which is not supported`,
				`ccm-baremetal.io/addresses | 192.0.2.1 is named twice | ccm-baremetal.io/addresses: 192.0.2.1 is named twice`,
			},
		},
		"in several places; with one that is not understood nothing is compared": {
			annotations: map[string]string{AnnotationAddresses: "x", "metallb.io/loadBalancerIPs": "192.0.2.1", "kube-vip.io/loadbalancerIPs": "192.0.2.2", "purelb.io/addresses": "192.0.2.3"},
			spec:        "192.0.2.4",
			want: []string{
				`ccm-baremetal.io/addresses | "x" is no address | ccm-baremetal.io/addresses: "x" is no address`,
				`kube-vip.io/loadbalancerIPs | says "192.0.2.2", and metallb.io/loadBalancerIPs says "192.0.2.1" | metallb.io/loadBalancerIPs says "192.0.2.1", but kube-vip.io/loadbalancerIPs says "192.0.2.2"`,
				`purelb.io/addresses | says "192.0.2.3", and metallb.io/loadBalancerIPs says "192.0.2.1" | metallb.io/loadBalancerIPs says "192.0.2.1", but purelb.io/addresses says "192.0.2.3"`,
			},
		},
		"a spec that is no address beside one": {
			annotations: map[string]string{"metallb.io/loadBalancerIPs": "192.0.2.1"}, spec: "x",
			want: []string{`spec.loadBalancerIP | says "x", and metallb.io/loadBalancerIPs says "192.0.2.1" | metallb.io/loadBalancerIPs says "192.0.2.1", but spec.loadBalancerIP says "x"`},
		},
		"a list where there is room for one": {spec: "192.0.2.1,2001:db8::1", want: []string{`spec.loadBalancerIP | "192.0.2.1,2001:db8::1" is no address | spec.loadBalancerIP: "192.0.2.1,2001:db8::1" is no address`}},
	} {
		t.Run(name, func(t *testing.T) {
			requested := Addresses(c.annotations, c.spec, config.Dialects())
			var got []string
			for _, f := range requested.Errors {
				got = append(got, strings.Join([]string{f.Where, f.Why(), f.Error()}, " | "))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
			if (requested.Value == nil) != (len(c.want) > 0) || (requested.Err() == nil) != (len(c.want) == 0) {
				t.Errorf("asks for %v, with the error %v", requested.Value, requested.Err())
			}
		})
	}
}

func TestAddressCount(t *testing.T) {
	read := func(value string) Result[Count] {
		return AddressCount(map[string]string{AnnotationAddressCount: value})
	}
	for value, want := range map[string]Count{"": {}, "1": {PerFamily: 1}, " 16 ": {PerFamily: 16}, "per-pool": {PerPool: true}} {
		if got := read(value); got.Value != want || got.Err() != nil {
			t.Errorf("%q: %+v", value, got)
		}
	}
	for _, value := range []string{"0", "-1", "17", "2.5", "three", "a,b", "99999999999999999999"} {
		if got := read(value); got.Value != (Count{}) || got.Err() == nil {
			t.Errorf("%q: %+v", value, got)
		}
	}
}

func TestListsOfAddressesAreBounded(t *testing.T) {
	list, a := "", netip.MustParseAddr("192.0.2.0")
	for n := 1; n <= 40; n++ {
		a = a.Next()
		list += a.String() + ","
		if err := Addresses(map[string]string{AnnotationAddresses: list}, "", nil).Err(); (err != nil) != (n > 32) {
			t.Errorf("%d addresses: %v", n, err)
		}
	}
}

func TestPoolsAndKeysAgreeToTheLetter(t *testing.T) {
	annotations := map[string]string{
		"metallb.io/address-pool": "a, b", "metallb.universe.tf/address-pool": "a,b,", "purelb.io/service-group": "b,a",
		"metallb.io/allow-shared-ip": "a,b", "lbipam.cilium.io/sharing-key": "a, b",
	}
	if pools := Pools(annotations, config.Dialects()); len(pools.Errors) != 1 || pools.Errors[0].Where != "purelb.io/service-group" || pools.Errors[0].Dialect != config.PureLB {
		t.Errorf("pools %+v", pools)
	}
	if key := SharingKey(annotations, config.Dialects()); len(key.Errors) != 1 || key.Errors[0].Where != "lbipam.cilium.io/sharing-key" {
		t.Errorf("key %+v", key)
	}
}

// Our own annotations are always read, and other products' only on request.
func TestOnlyNamedDialectsAreRead(t *testing.T) {
	annotations := map[string]string{AnnotationPool: " ", "purelb.io/service-group": "a", "metallb.io/address-pool": "b"}
	if pools := Pools(annotations, []config.Dialect{config.PureLB}); !slices.Equal(pools.Value, []string{"a"}) || len(pools.Sources) != 1 {
		t.Errorf("%+v", pools)
	}
	if annotations[AnnotationPool] = "c"; !slices.Equal(Pools(annotations, nil).Value, []string{"c"}) {
		t.Errorf("%+v", Pools(annotations, nil))
	}
}

func TestDialectsShareNoAnnotation(t *testing.T) {
	all := AnnotationNames(nil)
	for _, d := range config.Dialects() {
		more := AnnotationNames([]config.Dialect{d})[len(AnnotationNames(nil)):]
		if len(more) == 0 {
			t.Errorf("%s has no words", d)
		}
		all = append(all, more...)
	}
	if slices.Sort(all); len(slices.Compact(slices.Clone(all))) != len(all) {
		t.Errorf("a word is there twice: %q", all)
	}
}

func TestLimitsAreExact(t *testing.T) {
	for _, over := range []int{0, 1} {
		annotations := map[string]string{
			"metallb.io/address-pool": strings.Repeat("p,", MaxPools+over),
			AnnotationSharingKey:      strings.Repeat("k", MaxBytes+over),
		}
		for _, err := range []error{Pools(annotations, config.Dialects()).Err(), SharingKey(annotations, nil).Err()} {
			if (err != nil) != (over > 0) {
				t.Errorf("%d over the limit: %v", over, err)
			}
		}
	}
}

// FuzzAnnotations feeds every parser a text, repeated to reach the limits, and a second source.
func FuzzAnnotations(f *testing.F) {
	for _, seed := range []string{
		"", ",", "192.0.2.1", "192.0.2.1,2001:db8::1", "::ffff:192.0.2.1", "fe80::1%eth0", "0.0.0.0", "::ffff:0.0.0.0",
		"192.0.2.1,192.0.2.1", "::100", "16", "+1", "per-pool", "a, b,,", "\xff\n\u202e",
	} {
		f.Add(seed, uint16(1), "", "")
	}
	f.Add("192.0.2.1,2001:db8::1", uint16(1), "2001:DB8::1, 192.0.2.1", "2001:db8::1")
	f.Add("p,", uint16(MaxPools+1), "p", "")
	f.Add("p,", uint16(50_000), "", "")
	f.Add("\x00", uint16(MaxBytes), "k", "x")
	f.Fuzz(func(t *testing.T, text string, times uint16, second, spec string) {
		annotations := map[string]string{"purelb.io/addresses": second, "purelb.io/service-group": second, "purelb.io/allow-shared-ip": second}
		text = strings.Repeat(text, min(int(times), 8*MaxBytes/(len(text)+1)))
		for _, name := range AnnotationNames(nil) {
			annotations[name] = text
		}
		got := valueOf(t, Addresses(annotations, spec, config.Dialects()))
		if len(got) > MaxAddresses || len(slices.Compact(sorted(got))) < len(got) {
			t.Errorf("too many addresses, or one twice: %v", got)
		}
		if slices.ContainsFunc(got, func(a netip.Addr) bool { return !a.IsValid() || a.Is4In6() || a.Zone() != "" || a.IsUnspecified() }) {
			t.Errorf("%v are no addresses for a Service", got)
		}
		if pools := valueOf(t, Pools(annotations, config.Dialects())); len(pools) > MaxPools || slices.Contains(pools, "") {
			t.Errorf("pools %q", pools)
		}
		if key := valueOf(t, SharingKey(annotations, config.Dialects())); len(key) > MaxBytes {
			t.Errorf("a key of %d bytes", len(key))
		}
		if n := valueOf(t, AddressCount(annotations)).PerFamily; n < 0 || n > config.MaxAddressCount {
			t.Errorf("count %d", n)
		}
	})
}

// valueOf returns r's value. It checks that r does not have both a value and errors, and that the
// errors fit into a condition.
func valueOf[T any](t *testing.T, r Result[T]) T {
	t.Helper()
	if r.Err() != nil && !reflect.ValueOf(r.Value).IsZero() {
		t.Errorf("both %v and %v", r.Value, r.Err())
	}
	if len(r.Errors) > MaxAddresses*len(r.Sources) {
		t.Errorf("%d errors", len(r.Errors))
	}
	for _, err := range r.Errors {
		if text := err.Error(); len(text) > 2<<10 || !utf8.ValidString(text) || strings.Contains(text, "\n") {
			t.Errorf("error %q", text)
		}
	}
	return r.Value
}
