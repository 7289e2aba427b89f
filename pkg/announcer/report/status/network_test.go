package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// oneService returns a snapshot with only the Service web/s101, whose address 192.0.2.101 is owned
// by n1.
func oneService(t *testing.T) plan.Snapshot {
	s := testSnapshot(t)
	s.Services = slices.Clone(s.Services[:1])
	return s
}

func TestNextHopIsReportedOnce(t *testing.T) {
	for name, nodes := range map[string][]string{"by all": {"n1", "n2"}, "by a node that is not the reporter": {"n2"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, b := oneService(t), newFakeStore()
				s.NextHops = s.Services[0].Addresses
				withConditions(t, b, func(first *writer) {
					withConditions(t, b, func(second *writer) {
						for i, node := range nodes {
							[]*writer{first, second}[i].passes(asSeenBy(s, node))
						}
						time.Sleep(time.Minute)
						first.wantWritten(t, "web/s101 False NextHop: not announcing 192.0.2.101: a node uses it as a next hop, so exclude it from its pool")
					})
				})
				if got := condition.NextHopsIn(b.observed("web/s101").Message); !slices.Equal(got, s.NextHops) {
					t.Errorf("the controller reads %v", got)
				}
			})
		})
	}
}

func TestAddressesOfOthersAreReportedOnlyBesideOurs(t *testing.T) {
	c, err := config.Load([]byte(config.Smallest + "- {name: calico, addresses: [198.51.100.1], announcedByOthers: true}\n" +
		"advertisements: [{pools: [default], layer2: {}}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s, theirs := oneService(t), netip.MustParseAddr("198.51.100.1")
		s.Config, s.Members = c, s.Members[:1]
		ours := s.Services[0].Addresses[0]
		withConditions(t, newFakeStore(), func(w *writer) {
			s.Services[0].Addresses = []netip.Addr{theirs}
			w.passes(s)
			time.Sleep(time.Minute)
			w.wantWritten(t)
			s.Services[0].Addresses = []netip.Addr{theirs, ours}
			w.passes(s)
			time.Sleep(time.Minute)
			w.wantWritten(t, "web/s101 True Layer2: others announce 198.51.100.1 (not checked); announcing 192.0.2.101 from n1, eth0")
		})
	})
}

func TestSubnetBoundaryIsWarnedOfByLayer2Only(t *testing.T) {
	for _, c := range []struct {
		address, subnet, advertisement string
		want                           int
	}{
		{"192.0.2.104", "192.0.2.104/29", "{layer2: {}}", 1},
		{"192.0.2.103", "192.0.2.96/29", "{layer2: {}}", 1},
		{"192.0.2.103", "192.0.2.0/24", "{layer2: {}}", 0},
		{"192.0.2.103", "192.0.2.102/31", "{layer2: {}}", 0},
		{"192.0.2.103", "192.0.2.96/29", "{bgp: {}}", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := oneService(t)
			s.Config, s.Members = routed(t, c.advertisement), s.Members[:1]
			s.Services[0].Addresses, s.OwnSubnets = []netip.Addr{netip.MustParseAddr(c.address)}, []netip.Prefix{netip.MustParsePrefix(c.subnet)}
			withConditions(t, newFakeStore(), func(w *writer) {
				for range 4 {
					w.passes(s)
					time.Sleep(30 * time.Second)
				}
				if !slices.Equal(w.warnings, slices.Repeat([]string{"web/s101 SubnetBoundary"}, c.want)) {
					t.Errorf("%+v: the warnings are %q", c, w.warnings)
				}
			})
		})
	}
}

func TestSubnetBoundaryFailsOnlyIfItWasNeverAnnounced(t *testing.T) {
	const report = "192.0.2.103 of n1: withheld: the subnet with this broadcast address, 192.0.2.96/29, claims it on n1"
	address := netip.MustParseAddr("192.0.2.103")
	advertise := func(advertisement string) func(*plan.Snapshot) {
		return func(s *plan.Snapshot) { s.Config = routed(t, advertisement) }
	}
	share := func(s *plan.Snapshot) {
		s.Services = append(s.Services, s.Services[0])
		s.Services[1].Name, s.Services[1].Unannounced = "second", nil
	}
	const replaced, stays = "it is replaced", "recreate the Service"
	for name, c := range map[string]struct {
		change         func(*plan.Snapshot)
		observed       string
		reason, remedy string
	}{
		"new":              {reason: "SubnetBoundary", remedy: replaced},
		"reported already": {observed: report, reason: "SubnetBoundary", remedy: replaced},
		"the second address": {reason: PartlyAnnounced, remedy: replaced, change: func(s *plan.Snapshot) {
			s.Services[0].Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.101"), address}
		}},
		"not marked":                  {change: func(s *plan.Snapshot) { s.Services[0].Unannounced = nil }},
		"announced, but still marked": {observed: "announcing 192.0.2.103 from n1, eth0"},
		"inside the subnet":           {change: func(s *plan.Snapshot) { s.OwnSubnets[0] = netip.MustParsePrefix("192.0.2.0/24") }},
		"conflictDetection: refuse":   {reason: "SubnetBoundary", remedy: stays, change: advertise("{layer2: {conflictDetection: refuse}}")},
		"several interfaces":          {reason: "SubnetBoundary", remedy: stays, change: advertise("{layer2: {interfaces: [eth0, eth1]}}")},
		"also by BGP":                 {change: advertise("{layer2: {}, bgp: {}}")},
		"BGP without a session": {reason: "SubnetBoundary", remedy: stays, change: func(s *plan.Snapshot) {
			advertise("{layer2: {}, bgp: {}}")(s)
			s.Members[0].NoSession = true
		}},
		"shared": {reason: "SubnetBoundary", remedy: stays, change: share},
		"shared after it was announced": {change: func(s *plan.Snapshot) {
			share(s)
			s.Services[0].Unannounced = nil
		}},
		"a shared network address": {change: func(s *plan.Snapshot) {
			first := []netip.Addr{s.OwnSubnets[0].Addr()}
			s.Services[0].Addresses, s.Services[0].Unannounced = first, first
			share(s)
		}},
	} {
		s := oneService(t)
		s.Config, s.Members = routed(t, "{layer2: {}}"), s.Members[:1]
		s.OwnSubnets = []netip.Prefix{netip.MustParsePrefix("192.0.2.96/29")}
		s.Services[0].Addresses, s.Services[0].Unannounced = []netip.Addr{address}, []netip.Addr{address}
		if c.change != nil {
			c.change(&s)
		}
		var answering []plan.Announcement
		for _, a := range s.Services[0].Addresses {
			answering = append(answering, plan.Announcement{Address: a})
		}
		in := newConditionInputs(Pass{Snapshot: s, Verdicts: plan.Decide(s)}, answering, nil)
		for i := range s.Services {
			got, writes := in.condition(&s.Services[i], Condition{Message: c.observed})
			explains := strings.Contains(got.Message, report) && strings.Contains(got.Message, c.remedy) && !strings.Contains(got.Message, "machine")
			switch {
			case !writes, c.reason == "" && got.Status != metav1.ConditionTrue:
				t.Errorf("%s: %s has %+v, want True", name, s.Services[i].Name, got)
			case c.reason != "" && (got.Reason != c.reason || !explains):
				t.Errorf("%s: %s has %+v, want %s", name, s.Services[i].Name, got, c.reason)
			}
		}
	}
}
