package bgp

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrk8s"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// notAttributes are the fields of plan.Route that are not path attributes. Every other field is
// tested as one, so a new field is covered without a change here.
var notAttributes = []string{"Prefix", "Services", "Advertisements", "Conflict"}

// refusedAttributes has the attributes that a backend cannot send, each with the setting of an
// advertisement that requests it. The configuration must be refused then.
var refusedAttributes = map[config.Backend]map[string]string{
	config.FRRK8s: {"ASPathPrepend": "asPathPrepend: 1"},
}

// backendOutputs contains, for each backend, a function that returns its output for a peering.
var backendOutputs = map[config.Backend]func(*testing.T, plan.Peering) any{
	config.Embedded: func(t *testing.T, p plan.Peering) any {
		s := sender{
			localASN: p.Peer.LocalASN, internal: p.Peer.Internal(), fourByteASN: true,
			hops: map[config.Family][]netip.Addr{config.IPv4: {netip.MustParseAddr("192.0.2.11")}},
		}
		updates, err := s.announcements(p.Routes)
		if err != nil {
			t.Fatal(err)
		}
		return updates
	},
	config.FRR: func(_ *testing.T, p plan.Peering) any {
		return frr.Render(frr.Input{Peerings: []frr.Peering{{Peering: p}}})
	},
	config.FRRK8s: func(_ *testing.T, p plan.Peering) any {
		return frrk8s.Render(frrk8s.Input{Peerings: []plan.Peering{p}})
	},
}

func TestEachRouteAttributeReachesEachBackend(t *testing.T) {
	for field := range reflect.TypeFor[plan.Route]().Fields() {
		if slices.Contains(notAttributes, field.Name) {
			continue
		}
		t.Run(field.Name, func(t *testing.T) {
			// The backends group routes with equal attributes. With two routes, a grouping that
			// ignores the attribute gives both the value of one of them.
			plain := []plan.Route{{Prefix: netip.MustParsePrefix("198.51.100.1/32")}, {Prefix: netip.MustParsePrefix("198.51.100.2/32")}}
			both := slices.Clone(plain)
			for i := range both {
				setNonZero(t, reflect.ValueOf(&both[i]).Elem().FieldByIndex(field.Index))
			}
			mixed := []plan.Route{plain[0], both[1]}

			if plain[0].Same(both[0]) {
				t.Error("Route.Same ignores the attribute, so a change is never sent")
			}
			for backend := range backendOutputs {
				setting, refused := refusedAttributes[backend][field.Name]
				switch {
				case refused:
					wantRefused(t, backend, setting)
				case !outputDiffers(t, backend, plain, both):
					t.Errorf("the backend %s ignores the attribute: send it, or refuse it in pkg/config/capability.go and list it in refusedAttributes", backend)
				case !outputDiffers(t, backend, mixed, plain) || !outputDiffers(t, backend, mixed, both):
					t.Errorf("the backend %s groups routes that differ in the attribute", backend)
				}
			}
		})
	}
}

// outputDiffers reports whether a backend's output for two sets of routes differs, for an internal
// or for an external router.
func outputDiffers(t *testing.T, backend config.Backend, a, b []plan.Route) bool {
	output := backendOutputs[backend]
	for _, asn := range []uint32{64500, 64501} {
		peer := config.Peer{Name: "tor", Address: netip.MustParseAddr("192.0.2.1"), ASN: asn, LocalASN: 64500, Families: []config.Family{config.IPv4}}
		if !reflect.DeepEqual(output(t, plan.Peering{Peer: peer, Routes: a}), output(t, plan.Peering{Peer: peer, Routes: b})) {
			return true
		}
	}
	return false
}

func wantRefused(t *testing.T, backend config.Backend, setting string) {
	t.Helper()
	_, err := config.Load(fmt.Appendf(nil, `apiVersion: %s
kind: %s
pools: [{addresses: [198.51.100.0/24]}]
advertisements: [{bgp: {%s}}]
bgp: {backend: %s, localASN: 64500, peers: [{address: 192.0.2.1, asn: 64501}]}`, config.APIVersion, config.Kind, setting, backend))
	if err == nil || !strings.Contains(err.Error(), "the backend "+string(backend)) {
		t.Errorf("the backend %s must refuse %q, got: %v", backend, setting, err)
	}
}

// setNonZero sets v, and recursively each of its parts, to a non-zero value.
func setNonZero(t *testing.T, v reflect.Value) {
	t.Helper()
	switch {
	case !v.CanSet():
		t.Fatalf("setNonZero cannot set an unexported %s: add a case for the type that contains it", v.Type())
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		setNonZero(t, v.Elem())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		setNonZero(t, v.Index(0))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			setNonZero(t, v.Field(i))
		}
	default:
		t.Fatalf("setNonZero needs a case for %s", v.Type())
	}
}
