package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// flaw is a defect that excludes or demotes a node, and the reason that it should produce.
type flaw struct {
	reason Reason
	apply  func(*flawed)
}

// flawed is a node to which flaws are applied.
type flawed struct {
	Node
	Member
	absent, noAnnouncer bool // no Node object, no announcer
	ready               bool // the node has a ready endpoint
}

// flaws is sorted by precedence. An earlier flaw excludes the node regardless of later flaws, and
// the last flaws only lower its rank.
var flaws = []flaw{
	{NoAnnouncer, func(n *flawed) { n.noAnnouncer = true }},
	{Passive, func(n *flawed) { n.Passive = true }},
	{NodeMissing, func(n *flawed) { n.absent = true }},
	{ExcludeLabel, func(n *flawed) { n.Labels[config.LabelExclude] = "" }},
	{Tainted, func(n *flawed) { n.Taints = append(n.Taints, "node.kubernetes.io/out-of-service") }},
	{Windows, func(n *flawed) { n.Labels[osLabel] = "windows" }},
	{NotSelected, func(n *flawed) { delete(n.Labels, "rack") }},
	{NoInterface, func(n *flawed) { n.Links = []Link{} }},
	{NotInSubnet, func(n *flawed) {
		if len(n.Links) > 0 {
			n.Links = []Link{{Name: "eth0", Up: true, Default: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")}}}
		}
	}},
	{NoLocalEndpoint, func(n *flawed) { n.ready = false }},
	{DataPathDown, func(n *flawed) { n.Unfit = DataPathDown }},
	{NetworkUnavailable, func(n *flawed) { n.Unfit = cmp.Or(n.Unfit, NetworkUnavailable) }},
	{NodeDeleting, func(n *flawed) { n.Deleting = true }},
	{Tainted, func(n *flawed) { n.Taints = append(n.Taints, autoscalerTaint) }},
	{Draining, func(n *flawed) { n.Draining = true }},
}

func TestNoWeakerReasonHidesAStrongerOne(t *testing.T) {
	for i, stronger := range flaws {
		for _, weaker := range flaws[i:] {
			if stronger.reason == NoAnnouncer && weaker.reason == NodeMissing {
				continue // such a node is not in the snapshot at all
			}
			s := flawedCluster(t, stronger, weaker)
			v := Decide(s)[0]
			if v.Owner != "fine" || len(v.Excluded) != 1 || v.Excluded[0].Reason != stronger.reason {
				t.Errorf("%s and %s: announced by %q, left out %v", stronger.reason, weaker.reason, v.Owner, v.Excluded)
			}
			if !maps.Equal(v.LeftOut, map[Reason]int{stronger.reason: 1}) {
				t.Errorf("%s and %s: counted as %v", stronger.reason, weaker.reason, v.LeftOut)
			}
			if i > slices.IndexFunc(flaws, func(f flaw) bool { return f.reason == NoLocalEndpoint }) {
				continue // for BGP, a draining node advertises nothing, and the others are a last resort
			}
			for _, h := range Advertisers(s, v.Address) {
				ofLinks := stronger.reason == NoInterface || stronger.reason == NotInSubnet
				if h.Node == "bad" && h.Reason != stronger.reason && !ofLinks {
					t.Errorf("%s and %s: tells no router because of %s", stronger.reason, weaker.reason, h.Reason)
				}
			}
		}
	}
}

// flawedCluster returns a snapshot with one node that has the given flaws, and one healthy node.
func flawedCluster(t *testing.T, flaws ...flaw) Snapshot {
	t.Helper()
	c, err := config.Load([]byte(documentHead + defaultPools + `
bgp: {localASN: 64500, peers: [{name: r1, address: 203.0.113.1, asn: 64501}]}
advertisements: [{name: lan, nodeSelector: rack=a, layer2: {}}, {name: tor, nodeSelector: rack=a, bgp: {}}]
`))
	if err != nil {
		t.Fatal(err)
	}
	address := netip.MustParseAddr("192.0.2.10")
	s := Snapshot{Node: "fine", Config: c}
	ready := []string{"fine"}
	for _, name := range []string{"bad", "fine"} {
		n := &flawed{
			Node:   Node{Name: name, Labels: map[string]string{"rack": "a"}},
			Member: Member{Name: name, Links: nodeDoc{}.links()},
			ready:  true,
		}
		if name == "bad" {
			for _, f := range flaws {
				f.apply(n)
			}
			if n.ready {
				ready = []string{"bad", "fine"}
			}
		} else {
			s.Links = n.Links
		}
		if !n.absent {
			s.Nodes = append(s.Nodes, n.Node)
		}
		if !n.noAnnouncer {
			s.Members = append(s.Members, n.Member)
		}
	}
	s.Services = []Service{{
		Namespace: "shop", Name: "web", Addresses: []netip.Addr{address}, Allocated: true, Local: true,
		Endpoints: Endpoints{Ready: ready},
	}}
	return s
}
