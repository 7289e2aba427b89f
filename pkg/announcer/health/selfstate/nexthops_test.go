package selfstate

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestNextHopIsEstablishedOnlyByEvidence(t *testing.T) {
	gateway, vip := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.10")
	servedFor := func(d time.Duration, message string) Condition {
		return Condition{Status: "True", Message: message, ServedSince: noon.Add(-d)}
	}
	const announcing = "announcing 192.0.2.10 from n1, eth0"
	var (
		served  = servedFor(time.Minute, announcing)
		noPods  = Condition{Status: "False", Message: "not announcing 192.0.2.10: no pod behind it is ready"}
		rival   = Condition{Status: "False", Message: "192.0.2.10 of n1: a foreign station, 02:00:00:00:00:09, claims it on eth0"}
		ownNode = Condition{Status: "False", Message: "192.0.2.10 of n1: the announcer of node n2, 02:00:00:00:00:02, claims it on eth0"}
	)
	for name, c := range map[string]struct {
		conditions   []Condition // when the route appears, and then every ten minutes
		byController bool
		established  bool
	}{
		"served for a minute":              {conditions: []Condition{served}, established: true},
		"served for less":                  {conditions: []Condition{servedFor(59*time.Second, announcing)}},
		"served by a clock that is ahead":  {conditions: []Condition{servedFor(-time.Hour, announcing)}},
		"advertised for a minute":          {conditions: []Condition{servedFor(time.Minute, "2 nodes advertise 192.0.2.10 to routers")}, established: true},
		"never served":                     {conditions: []Condition{noPods}},
		"a new address of an old Service":  {conditions: []Condition{servedFor(time.Hour, "announcing 192.0.2.11 from n1, eth0"), served}},
		"its pods go later":                {conditions: []Condition{served, noPods}, established: true},
		"two announcers dispute it later":  {conditions: []Condition{served, ownNode}, established: true},
		"a rival appears later":            {conditions: []Condition{served, rival, noPods}},
		"the process before found it so":   {conditions: []Condition{{Status: "False", Message: noPods.Message + "; " + condition.RoutedVia(vip, []string{"n0"})}}, established: true},
		"the controller keeps it":          {conditions: []Condition{{}}, byController: true, established: true},
		"the controller has yet to notice": {conditions: []Condition{rival}, byController: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, "yy", nil)
			svc := plan.Service{Namespace: "shop", Name: "vpn", Addresses: []netip.Addr{vip}, Allocated: true}
			if c.byController {
				svc.KeptNextHops = svc.Addresses
			}
			n.Cluster.Services, n.Cluster.NextHops = []plan.Service{svc}, []netip.Addr{gateway, vip}
			n.Cluster.Links = []plan.Link{{Name: "eth0"}, {Name: "eth1", Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}}
			var s plan.Snapshot
			for _, condition := range c.conditions {
				n.Announced = func(string) Condition { return condition }
				s = n.after(10 * time.Minute).Snapshot
			}
			routers, published := []netip.Addr{gateway, vip}, []netip.Addr(nil)
			if c.established {
				routers, published = []netip.Addr{gateway}, []netip.Addr{vip}
			}
			if !slices.Equal(s.NextHops, routers) || !slices.Equal(s.Links[1].RoutesVia, published) {
				t.Errorf("it takes %v for routers and tells %v, want %v and %v", s.NextHops, s.Links[1].RoutesVia, routers, published)
			}
			if n.Cluster.Links[1].RoutesVia != nil {
				t.Error("the facts were changed")
			}
		})
	}
}
