package healthcheck

import (
	"cmp"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// NodeView is the input of a NodeCheck. It describes another node, and this node's ability to probe
// it.
type NodeView struct {
	Member  bool // the other node's announcer runs, or the node is held
	Away    bool // its announcer is down or exiting
	Stopped bool // its announcer is exiting, or has stopped cleanly
	Silent  bool // its host has stopped answering pings

	// FailureThreshold is how many consecutive probe rounds must fail before the other node counts
	// as gone. They outlast a bond failover and the host pauses that membership.detection
	// tolerates.
	FailureThreshold int

	Others    int  // how many other members there are
	Sure      bool // this node reaches most announcers, or the other node reports being cut off
	Unplugged bool // this node has no interface up, so it cannot probe
}

// NodeViews returns the NodeCheck input for every other Node that is or was a member, by name.
func NodeViews(s plan.Snapshot) map[string]NodeView {
	common := NodeView{Others: len(s.Members) - 1, Sure: s.Confidence() == plan.Sure, Unplugged: len(s.Links) > 0}
	var ownSilence time.Duration // the longest failover of a bond of this node
	for i := range s.Links {
		ownSilence = max(ownSilence, s.Links[i].Silence)
		if s.Links[i].Up {
			common.Unplugged = false
		}
	}
	cutOff := s.OthersUnplugged()
	views := make(map[string]NodeView, len(s.Members))
	for i := range s.Nodes {
		name := s.Nodes[i].Name
		m := member(s, name)
		isMember := m.Name != ""
		at, absent := slices.BinarySearchFunc(s.Absent, name, func(a plan.Absence, name string) int { return cmp.Compare(a.Name, name) })
		neverMet := !isMember && !absent
		if name == s.Node || neverMet {
			continue
		}
		view := common
		view.Member = isMember
		view.Away = !isMember || m.Away || m.Exiting() // in a shutdown, the announcer outlives the node's other pods
		view.Sure = common.Sure || slices.Contains(cutOff, name)
		view.Stopped = m.Exiting() || absent && s.Absent[at].Cause == plan.CauseAnnouncerStopped
		view.Silent = absent && s.Absent[at].Cause == plan.CauseMachineSilent

		// An unanswered probe round takes two ticks, so a quarter of the threshold lasts half as
		// long as a LinkMonitor waits. Add the bond failover time, rounded up to whole rounds.
		const roundDuration = 2 * TickInterval
		bondRounds := int((max(ownSilence, m.Silence) + roundDuration - 1) / roundDuration)
		view.FailureThreshold = missThreshold(s.Config.Membership.Detection)/4 + bondRounds
		views[name] = view
	}
	return views
}
