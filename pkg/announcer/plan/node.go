package plan

import (
	"cmp"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// osLabel names the operating system of a Node.
const osLabel = "kubernetes.io/os"

// outOfServiceTaints say that the machine is out of service or shut down. A cordon is not among them.
var outOfServiceTaints = [...]string{
	"node.kubernetes.io/out-of-service",
	"node.cloudprovider.kubernetes.io/shutdown",
}

// autoscalerTaint says that the cluster autoscaler is about to remove the Node. It serves until then.
const autoscalerTaint = "ToBeDeletedByClusterAutoscaler"

// node joins the Node object and the announcer of one name. At least one of them exists.
type node struct {
	name   string
	object *Node   // nil: there is no such Node
	member *Member // nil: its announcer is no member

	// drainRequested: its Node is drained, whether or not its announcer gossips that yet.
	drainRequested bool

	// presumed: it is one of Snapshot.Awaited, so only one of its links is known.
	presumed bool

	// excluded is the result of filter: why the node can announce no address, by layer 2 or by BGP.
	// It is empty if the node passes.
	excluded Reason

	// layer2Excluded is excluded, or else a reason that excludes the node from layer 2 only.
	layer2Excluded Reason

	// lastResortReason is why the node is a candidate only when no better one is left: it is leaving
	// or unfit. It is empty for any other node.
	lastResortReason Reason

	// tier is the node's tier for all addresses. Its links may lower it for some.
	tier tier

	// lastResortTier replaces tier when nodes that are leaving or unfit are admitted.
	lastResortTier tier
}

// labels returns the labels of the Node object, nil without one.
func (n *node) labels() map[string]string {
	if n.object == nil {
		return nil
	}
	return n.object.Labels
}

// bgpTier returns the node's tier for BGP, and whether it may advertise at all. A node that is
// unfit, cordoned or about to be removed advertises only what no better node does. A node that
// drains for another reason advertises nothing. BGP has no election, so the version of the rules
// does not matter.
func (n *node) bgpTier() (t tier, ok bool) {
	switch {
	case n.excluded != "", n.object.Drain, n.away():
		return 0, false
	case n.leaveReason() != "":
		return max(draining, bgpUnfitTier(n.member.Unfit)), true
	case n.member.Draining:
		return 0, false
	}
	return bgpUnfitTier(n.member.Unfit), true
}

// removalReason returns how the Node object says that the node is going to be removed,
// empty if it does not.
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

// leaveReason returns why the node gives up its routes, except those that no other node
// can advertise. After a cordon its pods serve until they are evicted.
func (n *node) leaveReason() Reason {
	if n.drainRequested && !n.object.Drain {
		return cmp.Or(n.removalReason(), Draining)
	}
	return n.removalReason()
}

// linksKnown tells whether the node's announcer has gossiped its links.
func (n *node) linksKnown() bool { return n.member != nil && n.member.Links != nil }

// newNodes joins the Nodes and the members, and returns them classified and sorted by name.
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
			// This node's links are newer than what it has gossiped. They are never nil, which
			// would mean unknown.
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
	rules := rulesOf(s.Members)
	for i := range nodes {
		nodes[i].classify(s.Config.ExcludeLabel, rules)
	}
	return nodes
}

// classify fills in the exclusions and tiers that depend on no address.
func (n *node) classify(label config.ExcludeLabel, rules int) {
	n.excluded = n.filter(label, rules)
	n.layer2Excluded = n.excluded
	if rules < removalRules {
		// The oldest rules exclude a node that is about to be removed. Later ones rank it low.
		n.layer2Excluded = cmp.Or(n.excluded, n.removalReason())
	}
	if n.member == nil {
		return
	}
	m := *n.member
	m.Draining = m.Draining || n.removalReason() != ""
	n.tier = m.tier()
	n.lastResortTier = m.lastResortTier()
	if rules >= quorumRankRules && m.Unfit == NoQuorum {
		n.lastResortTier = noQuorum
	}
	switch {
	case m.Unfit != "":
		n.lastResortReason = m.Unfit
	case m.Draining:
		n.lastResortReason = cmp.Or(n.removalReason(), Draining)
	}
}

// filter returns the first reason that excludes the node for every address, even as a last resort.
// It is empty if there is none.
func (n *node) filter(label config.ExcludeLabel, rules int) Reason {
	switch {
	case n.member == nil:
		return NoAnnouncer
	case n.member.Passive:
		return Passive
	case n.object == nil:
		return NodeMissing
	case n.object.NetworkUnavailable && rules < podNetworkRules:
		return NetworkUnavailable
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

// LacksNetwork tells whether the Node says that its pod network is down.
func (n Node) LacksNetwork() bool {
	return n.NetworkUnavailable || slices.Contains(n.Taints, TaintCiliumNotReady)
}

// Drains tells whether somebody has asked the Node to give its addresses away: by the
// annotation, or by a cordon if the configuration counts that.
func (n Node) Drains(c config.Config) bool { return n.Drain || (n.Cordoned && c.DrainOnCordon) }

// Own returns the Node that this announcer runs on, the zero Node if there is none.
func (s Snapshot) Own() Node {
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == s.Node }); i >= 0 {
		return s.Nodes[i]
	}
	return Node{}
}

// Leaving tells whether the Node object of s.Node asks it to give its addresses away. Its announcer
// then gossips that it drains. Gossip reaches all other nodes at once, and their watches do not.
func Leaving(s Snapshot) bool {
	n := s.Own()
	return n.Drains(s.Config) || s.Config.ExcludeLabel.Excludes(n.Labels) || slices.ContainsFunc(n.Taints, IsAway)
}

// IsAway tells whether a taint, by its key, says that its Node is away or is
// going to be.
func IsAway(taint string) bool { return isOutOfService(taint) || taint == autoscalerTaint }

// isOutOfService tells whether a taint, by its key, says that its Node serves nobody.
func isOutOfService(taint string) bool { return slices.Contains(outOfServiceTaints[:], taint) }
