package status

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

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
