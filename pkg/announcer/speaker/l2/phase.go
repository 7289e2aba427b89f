package l2

import (
	"slices"
	"time"
)

// phase is the state of a claim. It determines whether the node responds to requests for the IP,
// and which unsolicited frames it sends.
type phase uint32

const (
	pending    phase = iota // the socket is not open yet
	probing                 // checks whether another host uses the IP
	deferred                // does not respond, because another host has replied to a probe
	reprobing               // does not respond, and checks whether that host still replies
	announcing              // responds to requests, and sends announcements
	yielding                // responds until the new owner announces
	released                // does not respond, because the new owner has announced
	dropped                 // removed from its interface
)

// event is an input to a claim's state machine.
type event uint8

const (
	started          event = iota // the socket is open, or the MAC to reply with has changed
	answered                      // a host that takes precedence has replied to a probe
	unanswered                    // the probes have timed out
	probeInvalidated              // the interface came up, a reply was lost or a proxy check is running
	reprobeDue                    // it is time to probe the holder again
	holderChanged                 // the holder's conflict has expired, or it turns out to be a member or a proxy
	probingUnneeded               // the reason to probe or to defer is gone
	splitBrainLost                // another member announces the IP too, and this node gives it up
	lost                          // the plan names another owner
	successorSeen                 // a member has announced the IP, or replied to a probe for it
	regained                      // the plan names this node again
	removed                       // the IP is no longer desired, or its handover is finished
)

// transition is one row of the state table.
type transition struct {
	from        []phase
	on          event
	ifMustProbe bool // the row applies only if the claim must probe
	to          phase
	then        func(*claim, time.Time) // runs in the new phase; may be nil
}

var (
	anyPhase    = []phase{pending, probing, deferred, reprobing, announcing, yielding, released}
	probePhases = []phase{probing, reprobing}
)

// transitions is the state table of a claim, which README.md shows. The first matching row applies.
// An event without a row changes nothing.
var transitions = []transition{
	{from: anyPhase, on: started, ifMustProbe: true, to: probing, then: (*claim).startProbes},
	{from: anyPhase, on: started, to: announcing, then: (*claim).startAnnouncing},
	{from: probePhases, on: unanswered, to: announcing, then: (*claim).takeUnanswered},
	{from: probePhases, on: answered, to: deferred, then: (*claim).awaitReprobe},
	{from: probePhases, on: probeInvalidated, to: probing, then: (*claim).startProbes},
	{from: []phase{deferred}, on: reprobeDue, to: reprobing, then: (*claim).startReprobes},
	{from: []phase{deferred, reprobing}, on: holderChanged, to: probing, then: (*claim).startProbes},
	{from: []phase{probing, deferred, reprobing}, on: probingUnneeded, to: announcing, then: (*claim).takeBack},
	{from: []phase{announcing}, on: splitBrainLost, to: probing, then: (*claim).giveWay},
	{from: []phase{announcing, probing}, on: lost, to: yielding, then: (*claim).stopSending},
	{from: []phase{yielding}, on: successorSeen, to: released},
	{from: []phase{released}, on: regained, ifMustProbe: true, to: probing, then: (*claim).startProbes},
	{from: []phase{yielding, released}, on: regained, to: announcing, then: (*claim).takeBack},
	{from: anyPhase, on: removed, to: dropped, then: (*claim).stopSending},
}

// step applies an event to the claim's state machine, and reports whether a transition matched.
// Only the loop calls it. The only other function that changes a phase is release, which readers
// call.
func (c *claim) step(now time.Time, e event) bool {
	from := c.phase()
	for i := range transitions {
		t := &transitions[i]
		if t.on != e || !slices.Contains(t.from, from) {
			continue
		}
		if t.ifMustProbe && !c.mustProbe() {
			continue
		}
		c.state.Store(uint32(t.to))
		if t.to != probing {
			c.formerMAC.Store(nil)
		}
		if t.then != nil {
			t.then(c, now)
		}
		return true
	}
	return false
}

// release ends the claim's handover after an announcement from the MAC by, and reports whether it
// did. Readers call it directly, so that replies stop immediately. The MAC must belong to a member:
// if any host could end a handover, no node might be left to respond.
func (c *claim) release(by mac) bool {
	if c.phase() != yielding {
		return false
	}
	want := c.yieldingWant.Load()
	isMember := want != nil && want.Peers[by.String()] != ""
	if !isMember {
		return false
	}
	// The loop may have changed the phase meanwhile.
	return c.state.CompareAndSwap(uint32(yielding), uint32(released))
}

func (c *claim) phase() phase { return phase(c.state.Load()) }

// in reports whether the claim is in one of the phases.
func (c *claim) in(phases ...phase) bool { return slices.Contains(phases, c.phase()) }

// answers reports whether this node replies to ARP or NDP requests for the claim's IP. It is false
// for a nil claim.
func (c *claim) answers() bool {
	if c == nil {
		return false
	}
	switch c.phase() {
	case announcing, yielding:
		return true
	case probing:
		return c.formerMAC.Load() != nil
	default:
		return false
	}
}

// answersProbe reports whether this node replies to an ARP or NDP probe from the given MAC. It does
// while it announces the IP. During a handover it ignores probes, or a new owner that probes first
// would not take the IP. The exception is a probe from a former member, which was cut off and must
// not take the IP.
func (c *claim) answersProbe(from mac) bool {
	if want := c.yieldingWant.Load(); want != nil && c.in(yielding) {
		return slices.Contains(want.Departed, want.Peers[from.String()])
	}
	return c.in(announcing)
}

// withheld reports whether the IP is not announced because another host uses it, or probes are
// still checking for one.
func (c *claim) withheld() bool { return c.in(probing, deferred, reprobing) }
