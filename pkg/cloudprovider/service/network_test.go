package service

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// withAnnounced returns an edit that sets the Announced condition, as an announcer does.
func withAnnounced(status metav1.ConditionStatus, reason, message string) func(*v1.Service) {
	return func(svc *v1.Service) {
		meta.SetStatusCondition(&svc.Status.Conditions, metav1.Condition{Type: config.ConditionAnnounced, Status: status, Reason: reason, Message: message})
	}
}

func TestNoServiceKeepsARoutersAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		lead(t, api, pool(5)+"bgp: {localASN: 64500, peers: [{address: 192.0.2.10, asn: 64501}]}\n")
		api.create(lb("first"))
		time.Sleep(time.Second)
		api.wantAddress(t, "web/first", "192.0.2.11")
		api.edit(t, "web/first", withAnnounced(metav1.ConditionFalse, "NextHop", condition.NextHopReport(netip.MustParseAddr("192.0.2.11"))))
		api.wantAddress(t, "web/first", "192.0.2.12")
		time.Sleep(time.Hour)
		api.create(lb("second"))
		api.wantAddress(t, "web/second", "192.0.2.13")
	})
}

const leftToOthers = "pools: [{name: public, addresses: [192.0.2.10-192.0.2.19], announcedByOthers: true}]\n" +
	"advertisements: [{nodeSelector: '" + config.NoNode + "', layer2: {}}]\n"

func TestConditionAnnouncedFollowsTheSwitchToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(10))
		api.create(lb("s"))
		api.awaitAddress(t, "web/s")
		wantAnnounced := func(want string) {
			t.Helper()
			synctest.Wait()
			got := ""
			if svc, _ := api.get("web/s"); balancer.Announced(svc) != nil {
				got = string(balancer.Announced(svc).Status) + " " + balancer.Announced(svc).Reason + ": " + balancer.Announced(svc).Message
			}
			if got != want {
				t.Fatalf("Announced is %q, want %q", got, want)
			}
		}
		api.edit(t, "web/s", withAnnounced(metav1.ConditionTrue, "Layer2", "announcing 192.0.2.10 from n1, eth0"))
		wantAnnounced("True Layer2: announcing 192.0.2.10 from n1, eth0")

		l.Apply(load(t, leftToOthers))
		wantAnnounced("Unknown AnnouncedByOthers: others announce 192.0.2.10 (not checked)")
		writes := api.writes()
		time.Sleep(time.Hour)
		if n, warnings, watched := api.writes()-writes, l.events.With("Warning"), l.Confirmed(); n+len(warnings)+len(watched) > 0 {
			t.Errorf("at rest: %d writes, the warnings %q, and %d Services for the watchdog", n, warnings, len(watched))
		}

		l.Apply(load(t, pool(10)))
		wantAnnounced("")
	})
}

func TestImpactCountsTheSwitchToOthersOnce(t *testing.T) {
	services, nodes := []*v1.Service{lb("s", given(time.Hour, "192.0.2.10"))}, []*v1.Node{machine("n1")}
	ours, others := load(t, pool(10)), load(t, leftToOthers)
	impact := impactOf(ours, others, services, nodes)
	const want = "web/s keeps 192.0.2.10, and we stop announcing it: its pool has announcedByOthers"
	if got := impact.Addresses(); len(got) != 1 || got[0] != want || len(impact.NotAnnounced) > 0 {
		t.Errorf("the switch: %+v", impact)
	}
	for _, next := range []config.Config{others, ours} {
		if impact := impactOf(others, next, services, nodes); len(impact.Effects)+len(impact.NotAnnounced) > 0 {
			t.Errorf("after the switch: %+v", impact)
		}
	}
}

func TestUnenforcedSourceRangesAreReported(t *testing.T) {
	ranges, annotation := []string{"203.0.113.0/24"}, map[string]string{v1.AnnotationLoadBalancerSourceRangesKey: "203.0.113.0/24"}
	for name, c := range map[string]struct {
		annotations         map[string]string
		ranges, externalIPs []string
		warnings            int
	}{
		"the field":                      {ranges: ranges},
		"the field and annotation":       {ranges: ranges, annotations: annotation},
		"the annotation alone":           {annotations: annotation, warnings: 1},
		"an external IP":                 {externalIPs: []string{"192.0.2.10"}},
		"ranges and an external IP":      {ranges: ranges, externalIPs: []string{"192.0.2.10"}, warnings: 1},
		"ranges and another external IP": {ranges: ranges, externalIPs: []string{"198.51.100.1"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				l := lead(t, api, pool(1))
				api.create(lb("s", showing("192.0.2.10")))
				api.awaitAddress(t, "web/s")
				api.edit(t, "web/s", func(svc *v1.Service) {
					svc.Annotations, svc.Spec.LoadBalancerSourceRanges, svc.Spec.ExternalIPs = c.annotations, c.ranges, c.externalIPs
				})
				time.Sleep(time.Minute)
				api.wantAddress(t, "web/s", "192.0.2.10")
				svc, _ := api.get("web/s")
				notes := condition.Parts(balancer.Allocated(svc).Message)[1:]
				if got := l.events.With("Warning SourceRangesIgnored web/s"); len(got) != c.warnings || len(notes) != c.warnings {
					t.Errorf("warnings %q and remarks %q, want %d of each", got, notes, c.warnings)
				}
			})
		})
	}
}
