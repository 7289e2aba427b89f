package healthcheck

import "time"

const (
	// accusationGrace is how long other members must keep reporting an interface before it counts
	// as unreachable. A report may have been in flight when the interface recovered.
	accusationGrace = 2 * RoundInterval

	// recoveryPeriod is how long an unreachable interface must work before it counts as reachable
	// again. This hold-down prevents flapping.
	recoveryPeriod = 30 * time.Second
)

// linkState tracks whether other nodes can reach one of this node's interfaces.
type linkState uint8

const (
	heard      linkState = iota
	accused              // other members report the interface, and nothing shows that it works
	unheard              // this node gossips the interface as Unheard, and ranks last on it
	recovering           // the interface works again, but is still gossiped as Unheard
)

// linkFacts are the inputs to linkTable for one tick.
type linkFacts struct {
	accused bool // see LAN.Accused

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

var linkTable = table[linkState, linkFacts]{
	{[]linkState{heard}, func(f linkFacts) bool { return f.accused && !f.works }, accused},
	{[]linkState{accused}, func(f linkFacts) bool { return !f.accused || f.works }, heard},
	{[]linkState{accused}, func(f linkFacts) bool { return f.inState >= accusationGrace }, unheard},
	{[]linkState{unheard}, func(f linkFacts) bool { return f.works }, recovering},
	{[]linkState{recovering}, func(f linkFacts) bool { return f.alone }, heard},
	{[]linkState{recovering}, func(f linkFacts) bool { return !f.works }, unheard},
	{[]linkState{recovering}, func(f linkFacts) bool { return f.inState >= recoveryPeriod || f.needed }, heard},
}

// ownLink is the reachability state of one of this node's interfaces.
type ownLink struct {
	state linkState
	since time.Time // when the state began; zero for the first state
}

func newOwnLink(isUnheard bool) ownLink {
	if isUnheard {
		return ownLink{state: unheard}
	}
	return ownLink{state: heard}
}

// step advances the interface's state by the first matching row of linkTable.
func (l *ownLink) step(now time.Time, f linkFacts) {
	f.inState = now.Sub(l.since)
	next := linkTable.next(l.state, f)
	if next != l.state {
		l.state = next
		l.since = now
	}
}

// unheard reports whether this node gossips that other nodes cannot reach the interface. That
// includes the hold-down after a recovery.
func (l *ownLink) unheard() bool { return l.state == unheard || l.state == recovering }
