package l2

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A frame with a node's MAC may come from another program on that node, such as kube-vip. That is a
// conflict, and not a split brain: the program follows no election, so this node keeps the address.

// correctionInterval is the minimum time between two announcements that override another program's.
// It is shorter than defendInterval, because kube-vip repeats its announcement every 3 s.
const correctionInterval = time.Second

// unclaimedAnnouncements records the announcements from a node whose announcer does not claim the
// address.
type unclaimedAnnouncements struct {
	node        string
	first, last time.Time
}

// hasOnInterface reports whether node has the claim's IP configured on an interface.
func (c *claim) hasOnInterface(node string) bool { return slices.Contains(c.want.ConfiguredOn, node) }

// unclaimedBy reports whether the gossip shows that node's announcer does not claim this IP, so
// that frames for it must come from something else on that node.
func (c *claim) unclaimedBy(node string) bool {
	return c.hasOnInterface(node) || c.want.Agreement.Includes(node)
}

// noteNodeFrame records a frame in which node uses the claim's IP, and reports whether it came from
// a program other than node's announcer. announced is true for an unsolicited announcement.
//
// If the IP is configured on an interface of node, that is proof enough. Otherwise the
// announcements must continue for handoverGrace, because an announcer's frames arrive before its
// gossip.
func (c *claim) noteNodeFrame(now time.Time, node string, announced bool) (otherProgram bool) {
	switch {
	case c.want.Action == plan.Yield:
		return false
	case c.hasOnInterface(node):
		return true
	case !announced || !c.want.Agreement.Includes(node):
		return false
	}
	u := &c.unclaimed
	if u.node != node || now.Sub(u.last) > splitBrainTimeout {
		*u = unclaimedAnnouncements{node: node, first: now}
	}
	u.last = now
	return now.Sub(u.first) >= handoverGrace
}

// gaveWayInError reports whether this node gave the IP up to node in an apparent split brain,
// although node's announcer does not claim the IP. That can happen while the gossip is ambiguous,
// for example while that announcer restarts.
//
// Only the node that won counts. With kube-proxy in IPVS mode, the kernel of any node may respond
// to probes.
func (c *claim) gaveWayInError(now time.Time, node string) bool {
	gaveWayToNode := c.probeState.gaveWay && c.probeState.winner == node
	return gaveWayToNode && c.unclaimedBy(node) && now.Sub(c.probeState.gaveWayAt) >= handoverGrace
}

// handleOtherProgram reacts to a frame in which a program such as kube-vip on another node uses one
// of our IPs. This node keeps the IP: it probes again if it had deferred to that MAC. If it is
// announcing, it overrides the program's announcement and records a conflict.
func (s *Speaker) handleOtherProgram(now time.Time, by remoteHost, seen sighting) {
	c := seen.claim
	if c.probeState.holder.mac == by.mac {
		c.step(now, holderChanged)
	}
	if !c.in(announcing) {
		return
	}
	if seen.announced {
		c.repeatRound(now, roundDuration, correctionInterval)
	}
	if c.detectsConflicts() {
		s.recordConflict(now, by, seen)
	}
}
