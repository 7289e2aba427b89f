package selfstate

import (
	"fmt"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A node learns in two ways that it does not forward: from its own sysctls, and from a witness.

const (
	// sysctlGrace lets the other nodes read their sysctls and gossip the result. Without it, a
	// change on all nodes would move the addresses to the one that notices last.
	sysctlGrace = 5 * time.Second

	// accusationHoldDown is how long an accusation lasts at least. An overloaded node answers again
	// as soon as its addresses have left. No other node is accused meanwhile, so they stay there.
	accusationHoldDown = 10 * time.Minute
)

// updateSysctls tracks since when the sysctls are a reason to rank lower.
func (s *step) updateSysctls() {
	if held, isHeld := s.heldSelf(); isHeld && !s.decided {
		// Their effect follows from a decision. Until then the previous process is right.
		s.sysctls.Everywhere = held.SysctlsOff
	}
	isReason := s.sysctlsOff() && s.sysctls.Needed && s.sysctls.Replaceable
	s.sysctlsOffSince = holdsSince(s.sysctlsOffSince, isReason, s.now)
}

// sysctlsOff returns plan.Standing.SysctlsOff.
func (s *step) sysctlsOff() bool {
	return s.sysctls.Everywhere && s.World.Config.DataPathCheck != config.DataPathOff
}

func (s *step) longForwardingOff() bool { return s.lasted(s.sysctlsOffSince, sysctlGrace) }

// forwardingStillOff keeps the rank when other nodes or pods change, so that no address comes back.
func (s *step) forwardingStillOff() bool {
	held, _ := s.heldSelf()
	rankedLower := s.foundBefore.has(hasForwardingOff) || held.Unfit == plan.ForwardingOff
	return rankedLower && s.sysctlsOff()
}

// accusation is the report of a witness that this node has accepted.
type accusation struct {
	since time.Time // when this process accepted it
	seen  string    // what the witness saw, for people
}

func (s *step) accused() bool { return !s.accusation.since.IsZero() }

// updateAccusation accepts an accusation, or ends it.
func (s *step) updateAccusation() {
	w := &s.World
	held, _ := s.heldSelf()
	switch {
	case w.Config.SYNCheck == config.DataPathOff:
		s.accusation = accusation{}
	case s.accused():
		if s.lasted(s.accusation.since, accusationHoldDown) && s.cleared() {
			s.accusation = accusation{}
		}
	case held.Unfit == plan.NotForwarding:
		s.accusation = accusation{s.now, "other nodes got no answer from Services through it before its announcer restarted"}
	case !healthcheck.AnyNotForwarding(w.Members) && !s.sysctlsOff():
		if witness, r := s.report(plan.ReportAccused); witness != "" {
			s.accusation = accusation{s.now, fmt.Sprintf("%s got no answer from %s through %s, but got one through %s", witness, r.Target, w.Node, r.Control)}
		}
	}
}

// cleared tells whether this node forwards again, or nobody can find that out.
func (s *step) cleared() bool {
	witness, _ := s.report(plan.ReportCleared)
	return witness != "" || !healthcheck.CanClear(s.before.Snapshot, s.verdicts)
}

// report returns the first report of a kind about this node. The witness is empty if there is none.
func (s *step) report(kind plan.ReportKind) (witness string, r plan.ForwardingReport) {
	for witness, r := range healthcheck.Reports(s.World.Members, kind) {
		if r.Node == s.World.Node {
			return witness, r
		}
	}
	return "", plan.ForwardingReport{}
}

// forwardingFault returns plan.Standing.ForwardingFault.
func (s *step) forwardingFault() string {
	var parts []string
	for _, sysctl := range s.sysctls.Off {
		parts = append(parts, sysctl+" is 0")
	}
	if s.accused() {
		parts = append(parts, s.accusation.seen)
	}
	return strings.Join(parts, "; ")
}
