package decide

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A pluggedNode is n1 in a cluster of four nodes with BGP, of which n1, n3 and n4 have a pod.
type pluggedNode struct {
	t        *testing.T
	snapshot plan.Snapshot
	members  []plan.Member
	history  History
	now      time.Time
}

func newPluggedNode(t *testing.T, moreLinks ...plan.Link) *pluggedNode {
	s := cluster(t, 4, byBGP)
	s.Links = slices.Concat(s.Links, moreLinks)
	s.Services[0].Endpoints.Ready = []string{"n1", "n3", "n4"}
	n := &pluggedNode{t: t, snapshot: s, members: s.Members, now: start}
	n.relaysTo("at first", nodeAddress(3))
	return n
}

func (n *pluggedNode) setLink(up, recovering bool) {
	n.snapshot.Links[0].Up, n.snapshot.Links[0].Recovering = up, recovering
}

// lose makes the given nodes unreachable, and all others members.
func (n *pluggedNode) lose(nodes ...string) {
	n.snapshot.Members = slices.DeleteFunc(slices.Clone(n.members), func(m plan.Member) bool { return slices.Contains(nodes, m.Name) })
	n.snapshot.Absent = nil
	for _, node := range nodes {
		n.snapshot.Absent = append(n.snapshot.Absent, plan.Absence{Name: node, Cause: plan.CauseMachineSilent})
	}
}

func (n *pluggedNode) unplug() {
	n.setLink(false, false)
	n.lose("n2", "n3", "n4")
}

// relaysTo runs a step, and checks the first node of the relay chain.
func (n *pluggedNode) relaysTo(when string, want netip.Addr) {
	n.t.Helper()
	silent := map[string]bool{}
	for _, a := range n.snapshot.Absent {
		silent[a.Name] = true
	}
	p := planOf(n.snapshot)
	n.history = n.history.Step(n.now, p, silent)
	if got := Want(p, n.history).Entries[0].First; got != want {
		n.t.Errorf("%s, n1 relays to %s, want %s", when, got, want)
	}
}

func TestUnpluggedNodeKeepsItsRelayChain(t *testing.T) {
	for name, cut := range map[string]time.Duration{"a flap": 400 * time.Millisecond, "longer than linger": time.Hour} {
		t.Run(name, func(t *testing.T) {
			n := newPluggedNode(t)
			n.unplug()
			n.relaysTo("without a carrier", nodeAddress(3))
			n.now = n.now.Add(cut)
			n.relaysTo("still without a carrier", nodeAddress(3))
			n.setLink(false, true)
			n.relaysTo("before the gossip has recovered", nodeAddress(3))
			n.lose("n3")
			n.relaysTo("while the gossip recovers", nodeAddress(3))
			n.setLink(true, false)
			n.relaysTo("after n3 has stayed unreachable", nodeAddress(4))
		})
	}
}

func TestRecoveringNodeAddsToItsRelayChain(t *testing.T) {
	n := newPluggedNode(t)
	n.unplug()
	n.relaysTo("without a carrier", nodeAddress(3))
	n.setLink(false, true)
	n.lose()
	n.snapshot.Services[0].Endpoints.Ready = []string{"n1", "n2", "n3", "n4"}
	n.relaysTo("with a new pod on n2", nodeAddress(2))
}

func TestUnpluggedNodeKeepsADrainingNodeUntilItsDeadline(t *testing.T) {
	n := newPluggedNode(t)
	n.snapshot.Services[0].Endpoints.Ready = []string{"n1", "n4"}
	n.relaysTo("while n3 drains", nodeAddress(3))
	n.unplug()
	n.relaysTo("without a carrier", nodeAddress(3))
	if pinged := n.history.Unwatched(n.snapshot); len(pinged) > 0 {
		t.Errorf("n1 pings %v without a carrier", pinged)
	}
	n.now = n.now.Add(5 * time.Minute)
	n.relaysTo("after the deadline", nodeAddress(4))
}

func TestNodeWithoutItsManagementInterface(t *testing.T) {
	uplink, storage := linkIn("eth1", "10.1.0.0/24"), linkIn("eth1", "10.1.0.0/24")
	uplink.Default = true
	unpluggedUplink := uplink
	unpluggedUplink.Up = false
	for name, c := range map[string]struct {
		second                     plan.Link
		withoutCarrier, recovering netip.Addr
	}{
		"clients arrive on an uplink":   {uplink, netip.Addr{}, nodeAddress(3)},
		"the uplink is unplugged too":   {unpluggedUplink, nodeAddress(3), nodeAddress(3)},
		"a network without clients":     {storage, nodeAddress(3), nodeAddress(3)},
		"a second port in the same LAN": {linkIn("eth1", "192.0.2.0/24"), netip.Addr{}, netip.Addr{}}, // so the others are really dead
	} {
		t.Run(name, func(t *testing.T) {
			n := newPluggedNode(t, c.second)
			n.unplug()
			n.relaysTo("without a carrier", c.withoutCarrier)
			n.setLink(false, true)
			n.relaysTo("with a carrier", c.recovering)
		})
	}
}

func TestUnpluggedNodeMayListAnExternalIPFirst(t *testing.T) {
	n := newPluggedNode(t, linkIn("eth1", "198.51.100.0/24"))
	n.snapshot.Nodes[0].Addresses = []netip.Addr{netip.MustParseAddr("198.51.100.1"), nodeAddress(1)}
	n.snapshot.Links[0].NodeIP, n.snapshot.Links[0].Address = true, nodeAddress(1)
	n.unplug()
	n.relaysTo("without a carrier", nodeAddress(3))
}

// Clients may have reused their ports through other nodes during the cut.
func TestRepluggedNodeFlushesClosedConnections(t *testing.T) {
	n := newPluggedNode(t)
	n.now = n.now.Add(time.Hour)
	n.unplug()
	n.relaysTo("without a carrier", nodeAddress(3))
	before := n.history
	n.setLink(false, true)
	n.lose()
	n.relaysTo("with a carrier", nodeAddress(3))
	if !n.history.ClosedToFlush("n1", before)[web] {
		t.Error("n1 keeps its closed connections")
	}
}
