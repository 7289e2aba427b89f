package service

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func withCount(count string) func(*v1.Service) {
	return func(svc *v1.Service) { svc.Annotations = map[string]string{lbrequest.AnnotationAddressCount: count} }
}

func TestEachChangeOfTheCountIsOneWrite(t *testing.T) {
	api := newAPIServer()
	l := lead(t, api, pool(3))
	api.create(lb("dns", withCount("2")))
	api.awaitAddress(t, "web/dns")
	for _, step := range []struct{ count, want, event string }{
		{"4", "192.0.2.10,192.0.2.11,192.0.2.12", "Warning PoolExhausted"},
		{"one", "192.0.2.10,192.0.2.11,192.0.2.12", "Warning InvalidRequest"},
		{"1", "192.0.2.10", "Normal Allocated"},
	} {
		l.settle(t)
		writes, events := api.writes(), len(l.events.With(step.event))
		api.edit(t, "web/dns", withCount(step.count))
		eventually(t, step.event, func() bool { return len(l.events.With(step.event)) > events })
		l.settle(t)
		if got := api.address(t, "web/dns"); got != step.want || api.writes() != writes+1 {
			t.Errorf("count %s: %s after %d writes, want %s after one", step.count, got, api.writes()-writes, step.want)
		}
	}
}

func TestPartlyServedServiceKeepsItsAddressesAndWaits(t *testing.T) {
	s, _ := surveyed(t, lb("dns", withCount("3"), given(time.Hour, "192.0.2.12", "192.0.2.13")))
	c := load(t, pool(4)) // a Node and the API server have the other two
	got := s.Allocations(c, time.Now())
	if len(got.Holders) != 2 || len(got.Waiting) != 1 || got.Waiting[0].Reason != ipam.PoolExhausted || got.Pools[0].Waiting != 1 {
		t.Errorf("%+v", got)
	}
}

func TestImpactPairsEachAddressWithItsReplacement(t *testing.T) {
	s, _ := surveyed(t, lb("dns", withCount("3"), given(time.Hour, "192.0.2.12", "192.0.2.13", "192.0.2.14")))
	before := load(t, pool(5))
	after := load(t, "pools:\n- {name: public, addresses: [192.0.2.13, 192.0.2.20-192.0.2.29], onMismatch: reassign}\n")
	for _, active := range []*config.Config{&before, nil} {
		impact := s.Impact(active, after, time.Now())
		var got []string
		for _, e := range impact.Effects {
			got = append(got, fmt.Sprintf("%s %s %s", e.Address, e.Fate, e.To))
		}
		if want := []string{"192.0.2.12 Moved 192.0.2.20", "192.0.2.14 Moved 192.0.2.21"}; impact.InUse != 3 || !slices.Equal(got, want) {
			t.Errorf("%q of %d, want %q of 3", got, impact.InUse, want)
		}
	}
}

// An address that is cut from the message would be withdrawn, and free after a restart.
func TestLongestMessageConfirmsEveryAddress(t *testing.T) {
	long, now := strings.Repeat("x", 63), time.Now()
	pools := "pools:\n- name: " + long + "\n  addresses: [198.51.100.128/25, '2001:db8:1111:2222:3333:4444:5555:6600/120']\n"
	svc := lb("dns", withCount(fmt.Sprint(config.MaxAddressCount)))
	svc.Spec.IPFamilies, svc.Spec.IPFamilyPolicy = []v1.IPFamily{v1.IPv4Protocol, v1.IPv6Protocol}, new(v1.IPFamilyPolicyRequireDualStack)
	b := restored(load(t, pools), nil)
	for _, rule := range []string{"", fmt.Sprintf("  serviceSelector: 'a=%[1]s,b=%[1]s,c=%[1]s'\n", long)} {
		b.Configure(load(t, pools+rule), ipam.Cluster{})
		answer, err := b.Decide(svc, now)
		if err != nil {
			t.Fatal(err)
		}
		message := allocatedCondition(svc, answer, now).Message
		if got := condition.Confirmed(message); len(got) != 2*config.MaxAddressCount || got[len(got)-1].Pool != long {
			t.Errorf("%d addresses are confirmed: %s", len(got), message)
		}
	}
}

func TestExternalIPsGrowAndShrinkAService(t *testing.T) {
	for name, c := range map[string]struct{ has, external, count, want string }{
		"one is added":            {"192.0.2.12", "192.0.2.11 192.0.2.12", "", "[192.0.2.12 192.0.2.11]"},
		"one is removed":          {"192.0.2.11 192.0.2.12", "192.0.2.12", "", "[192.0.2.12]"},
		"one has left the pools":  {"203.0.113.1 192.0.2.12", "203.0.113.1 192.0.2.12", "", "[203.0.113.1 192.0.2.12]"},
		"all are others":          {"192.0.2.12", "192.0.2.13", "", "[192.0.2.12]"},
		"all are others, counted": {"192.0.2.12", "192.0.2.13", "1", "[192.0.2.13]"},
	} {
		svc := lb("gateway", withCount(c.count), given(time.Hour, strings.Fields(c.has)...))
		svc.Spec.ExternalIPs = strings.Fields(c.external)
		answer, err := restored(load(t, pool(5)), []*v1.Service{svc}).Decide(svc, time.Now())
		if got := fmt.Sprint(answer.Addresses); got != c.want || err != nil {
			t.Errorf("%s: %s, %v; want %s", name, got, err, c.want)
		}
	}
}
