package healthcheck

import "time"

const (
	// reportGrace is how long other members must keep reporting an interface before it counts
	// as unreachable. A report may have been in flight when the interface recovered.
	reportGrace = 2 * TickInterval

	// recoveryPeriod is how long an unreachable interface must work before it counts as reachable
	// again. This hold-down prevents flapping.
	recoveryPeriod = 30 * time.Second
)

// linkState tracks whether other nodes can reach one of this node's interfaces.
type linkState uint8

const (
	reachable   linkState = iota
	reported              // other members report the interface, and nothing shows that it works
	unreachable           // this node gossips the interface as Unheard, and ranks last on it
	recovering            // the interface works again, but is still gossiped as Unheard
)

// linkInputs are the inputs to linkTable for one tick.
type linkInputs struct {
	reported bool // see LAN.Reported

	// works is true if the gateway or most neighbours reply. An interface that reaches its gateway
	// works whatever the neighbours report, because their switch ports may be isolated from it.
	works bool

	// alone is true if no other announcer is active to reply, or to take over.
	alone bool

	// needed is true if another member's interface has become unreachable, and would otherwise rank
	// no lower than this interface.
	needed bool

	inState time.Duration // the time spent in the current state
}

var linkTable = table[linkState, linkInputs]{
	{[]linkState{reachable}, func(f linkInputs) bool { return f.reported && !f.works }, reported},
	{[]linkState{reported}, func(f linkInputs) bool { return !f.reported || f.works }, reachable},
	{[]linkState{reported}, func(f linkInputs) bool { return f.inState >= reportGrace }, unreachable},
	{[]linkState{unreachable}, func(f linkInputs) bool { return f.works }, recovering},
	{[]linkState{recovering}, func(f linkInputs) bool { return f.alone }, reachable},
	{[]linkState{recovering}, func(f linkInputs) bool { return !f.works }, unreachable},
	{[]linkState{recovering}, func(f linkInputs) bool { return f.inState >= recoveryPeriod || f.needed }, reachable},
}

// ownLink is the reachability state of one of this node's interfaces.
type ownLink struct {
	state linkState
	since time.Time // when the state began; zero for the first state
}

func newOwnLink(isUnreachable bool) ownLink {
	if isUnreachable {
		return ownLink{state: unreachable}
	}
	return ownLink{state: reachable}
}

// step advances the interface's state by the first matching row of linkTable.
func (l *ownLink) step(now time.Time, f linkInputs) {
	f.inState = now.Sub(l.since)
	next := linkTable.next(l.state, f)
	if next != l.state {
		l.state = next
		l.since = now
	}
}

// unreachable reports whether this node gossips that other nodes cannot reach the interface. That
// includes the hold-down after a recovery.
func (l *ownLink) unreachable() bool { return l.state == unreachable || l.state == recovering }
