package plan

import (
	"cmp"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// osLabel is the label with a Node's operating system.
const osLabel = "kubernetes.io/os"

// outOfServiceTaints mark a node that is out of service or shut down. The cordon taint is not among
// them.
var outOfServiceTaints = [...]string{
	"node.kubernetes.io/out-of-service",
	"node.cloudprovider.kubernetes.io/shutdown",
}

// autoscalerTaint marks a Node that the cluster autoscaler is about to remove. The node can serve
// until then.
const autoscalerTaint = "ToBeDeletedByClusterAutoscaler"

// node combines the Node object and the gossip member with the same name. At least one of them
// exists.
type node struct {
	name   string
	object *Node   // nil if there is no such Node
	member *Member // nil if the node is not a gossip member

	peers []*config.Peer // the BGP peers that select the node, in configuration order

	// drainRequested is true if the Node object requests a drain, even if the announcer has not
	// gossiped that yet.
	drainRequested bool

	// presumed is true for a node from Snapshot.Awaited. Only one of its interfaces is known.
	presumed bool

	// excluded is the result of filter: the reason why the node cannot announce any address, by
	// layer 2 or by BGP. It is empty if the node is eligible.
	excluded Reason

	// keepsLocalRoutes is true if the node remains a last resort for Services with policy Local
	// while it drains its BGP routes. A stopping announcer does not.
	keepsLocalRoutes bool

	// lastResortReason is set if the node is leaving or unfit, and is therefore a candidate only
	// when no better node is left.
	lastResortReason Reason

	// tier is the node's base health tier. The state of its interfaces may lower it for some
	// addresses.
	tier tier

	// lastResortTier replaces tier when nodes that are leaving or unfit are admitted.
	lastResortTier tier
}

// labels returns the labels of the Node object, or nil if the object does not exist.
func (n *node) labels() map[string]string {
	if n.object == nil {
		return nil
	}
	return n.object.Labels
}

// bgpTier returns the node's health tier for BGP, or false if it must not advertise at all. A node
// that is unfit, drained, cordoned or about to be removed gets a low tier, so it advertises only
// addresses that no better node does.
func (n *node) bgpTier() (t tier, ok bool) {
	switch {
	case n.excluded != "", n.away():
		return 0, false
	case n.drainsRoutes():
		return drainedTier(n.member.Unfit), n.keepsLocalRoutes
	case n.leaveReason() != "":
		return max(draining, bgpUnfitTier(n.member.Unfit)), true
	}
	return bgpUnfitTier(n.member.Unfit), true
}

// removalReason returns NodeDeleting if the Node is being deleted, Tainted if the cluster
// autoscaler is about to remove it, and "" otherwise.
func (n *node) removalReason() Reason {
	switch {
	case n.object == nil:
		return ""
	case n.object.Deleting:
		return NodeDeleting
	case slices.Contains(n.object.Taints, autoscalerTaint):
		return Tainted
	}
	return ""
}

// leaveReason returns the Reason for a node that is about to be removed or is drained by a cordon,
// and "" for any other node. Such a node withdraws its BGP routes, except for routes that no other
// node can advertise, because its pods serve until they are evicted.
func (n *node) leaveReason() Reason {
	if n.drainRequested && !n.object.Drain {
		return cmp.Or(n.removalReason(), Draining)
	}
	return n.removalReason()
}

// linksKnown reports whether the node's announcer has gossiped its interfaces.
func (n *node) linksKnown() bool { return n.member != nil && n.member.Links != nil }

// newNodes merges the Node objects and gossip members of s into one list, sorted by name, with each
// node's exclusion reason and health tier filled in.
func newNodes(s Snapshot) []node {
	nodes := make([]node, len(s.Nodes))
	indices := make(map[string]int, len(s.Nodes))
	for i := range s.Nodes {
		object := &s.Nodes[i]
		nodes[i] = node{name: object.Name, object: object, drainRequested: object.Drains(s.Config)}
		indices[object.Name] = i
	}
	members := slices.Concat(s.Members, s.presumedMembers())
	for i := range members {
		m := &members[i]
		if m.Name == s.Node {
			// The local interfaces are more recent than the gossiped copy. Avoid nil, which would
			// mean unknown.
			m.Links = append([]Link{}, s.Links...)
		}
		index, known := indices[m.Name]
		if !known {
			index = len(nodes)
			indices[m.Name] = index
			nodes = append(nodes, node{name: m.Name})
		}
		nodes[index].member = m
		nodes[index].presumed = i >= len(s.Members)
	}
	slices.SortFunc(nodes, func(a, b node) int { return cmp.Compare(a.name, b.name) })
	for i := range nodes {
		nodes[i].classify(s.Config.ExcludeLabel)
		nodes[i].keepsLocalRoutes = !s.WithoutKeptRoutes && !nodes[i].isStopping()
	}
	return nodes
}

// classify sets the node's address-independent exclusion reason and health tiers.
func (n *node) classify(label config.ExcludeLabel) {
	n.excluded = n.filter(label)
	if n.member == nil {
		return
	}
	m := *n.member
	m.Draining = m.Draining || n.removalReason() != ""
	n.tier = m.tier()
	n.lastResortTier = m.lastResortTier()
	switch {
	case m.Unfit != "":
		n.lastResortReason = m.Unfit
	case m.Draining:
		n.lastResortReason = cmp.Or(n.removalReason(), Draining)
	}
}

// filter returns the first reason why the node cannot announce any address, even as a last resort,
// or "" if there is none.
func (n *node) filter(label config.ExcludeLabel) Reason {
	switch {
	case n.member == nil:
		return NoAnnouncer
	case n.member.Passive:
		return Passive
	case n.object == nil:
		return NodeMissing
	}
	return n.filterByObject(label)
}

// filterByObject is like filter, but considers only the Node object, which must exist.
func (n *node) filterByObject(label config.ExcludeLabel) Reason {
	switch {
	case label.Excludes(n.object.Labels):
		return ExcludeLabel
	case slices.ContainsFunc(n.object.Taints, isOutOfService):
		return Tainted
	case n.object.Labels[osLabel] == "windows":
		return Windows
	}
	return ""
}

// TaintCiliumNotReady is on a Node while its Cilium agent is down. Cilium sets no condition.
const TaintCiliumNotReady = "node.cilium.io/agent-not-ready"

// LacksNetwork reports whether the Node's pod network is down, according to the NetworkUnavailable
// condition or Cilium's taint.
func (n Node) LacksNetwork() bool {
	return n.NetworkUnavailable || slices.Contains(n.Taints, TaintCiliumNotReady)
}

// Drains reports whether the Node's addresses should move to other nodes, because it has the drain
// annotation or because it is cordoned and c.DrainOnCordon is set.
func (n Node) Drains(c config.Config) bool { return n.Drain || (n.Cordoned && c.DrainOnCordon) }

// Own returns the Node that this announcer runs on, or the zero Node if s does not contain it.
func (s Snapshot) Own() Node {
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == s.Node }); i >= 0 {
		return s.Nodes[i]
	}
	return Node{}
}

// Leaving reports whether the local Node object requires this node to give up its addresses, by a
// drain, the exclude label or a taint. The announcer then gossips that it is draining, because
// gossip reaches all other nodes at the same time and watch events do not.
func Leaving(s Snapshot) bool {
	n := s.Own()
	return n.Drains(s.Config) || s.Config.ExcludeLabel.Excludes(n.Labels) || slices.ContainsFunc(n.Taints, IsAway)
}

// IsAway reports whether the taint key marks a Node as out of service, shut down, or about to be
// removed by the cluster autoscaler.
func IsAway(taint string) bool { return isOutOfService(taint) || taint == autoscalerTaint }

// isOutOfService reports whether the taint key marks a Node as out of service or shut down.
func isOutOfService(taint string) bool { return slices.Contains(outOfServiceTaints[:], taint) }
