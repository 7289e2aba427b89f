package owner

import "time"

// Phase is a step of a planned handover. TCP connections cannot move with the VIP, so new
// connections are delayed while requests in flight finish.
type Phase uint8

// The phases, in order.
const (
	Serving   Phase = iota
	Pausing         // SYNs are dropped; clients retransmit them after a second
	Yielding        // the successor announces, or routers learn of the withdrawal
	Lingering       // slow routers are still served (connection draining)
	Closing         // SYNs, by now only from local clients, are dropped again
	Done
)

const (
	// PausePeriod is the duration of Pausing and Closing. It is well below the one second after
	// which a client retransmits its SYN.
	PausePeriod = 500 * time.Millisecond

	withdrawDelay = 300 * time.Millisecond
	yieldTimeout  = 2 * time.Second
)

// HandoverInput is the input to Handover.Step.
type HandoverInput struct {
	Wanted     bool // the process is stopping, or the host is cordoned and has a successor
	Successor  bool
	Configured bool          // the VIP is configured on this host
	Answering  bool          // this host responds to ARP or NDP for the VIP
	Linger     time.Duration // how long routers may still use a withdrawn route
}

// Handover is the state machine for a planned move of the VIP to another host. The zero value is in
// phase Serving.
type Handover struct {
	Phase Phase
	since time.Time // when Phase began
}

// Step advances the handover to its next phase if a transition is due.
func (h *Handover) Step(now time.Time, s HandoverInput) {
	if next := h.next(now.Sub(h.since), s); next != h.Phase {
		h.Phase = next
		h.since = now
	}
}

// next returns the phase that the handover should be in after spending elapsed in the current
// phase, which it returns if no transition is due. README.md lists the transitions.
func (h *Handover) next(elapsed time.Duration, s HandoverInput) Phase {
	yielded := !s.Answering || elapsed >= yieldTimeout
	switch {
	case !s.Wanted:
		return Serving
	case !s.Configured || !s.Successor:
		return Done
	case h.Phase == Serving:
		return Pausing
	case h.Phase == Pausing && elapsed >= PausePeriod:
		return Yielding
	case h.Phase == Yielding && yielded && s.Linger > 0 && elapsed >= withdrawDelay:
		return Lingering
	case h.Phase == Lingering && elapsed >= s.Linger:
		return Closing
	case h.Phase == Yielding && yielded && s.Linger == 0, h.Phase == Closing && elapsed >= PausePeriod:
		return Done
	}
	return h.Phase
}

// Leaving reports whether the handover has reached the point where another host should take the
// VIP.
func (h Handover) Leaving() bool { return h.Phase >= Yielding }

// Lingers reports whether the VIP should stay configured although its BGP route is withdrawn, so
// that traffic from slow routers is still served (connection draining).
func (h Handover) Lingers() bool { return h.Leaving() && h.Phase != Done }

// Paused reports whether SYNs to the VIP should be dropped in this phase, so that their
// retransmissions reach the next owner.
func (h Handover) Paused() bool {
	return h.Phase == Pausing || h.Phase == Yielding || h.Phase == Closing
}
