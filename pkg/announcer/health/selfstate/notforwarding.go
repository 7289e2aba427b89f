package selfstate

import (
	"fmt"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A node detects that it does not forward traffic in two ways: from its own sysctls, and from a
// probing peer's failure report.

const (
	// sysctlGrace lets the other nodes read their sysctls and gossip the result. Without it, a
	// change on all nodes would move the addresses to the one that notices last.
	sysctlGrace = 5 * time.Second

	// failureReportHoldDown is the minimum time for which a failure report lowers the rank. It is
	// needed because an overloaded node recovers as soon as its IPs have moved. No other node
	// accepts a failure report during that time, so the IPs do not move on.
	failureReportHoldDown = 10 * time.Minute
)

// updateSysctls records when disabled forwarding sysctls became a reason to rank lower, which
// requires that a Service needs forwarding and that another node could take over.
func (s *step) updateSysctls() {
	if held, isHeld := s.heldSelf(); isHeld && !s.decided {
		// The effect of the sysctls depends on the election. Until the first election, use the
		// previous process's value.
		s.sysctls.Everywhere = held.SysctlsOff
	}
	isReason := s.sysctlsOff() && s.sysctls.Needed && s.sysctls.Replaceable
	s.sysctlsOffSince = trueSince(s.sysctlsOffSince, isReason, s.now)
}

// sysctlsOff reports whether sysctls disable forwarding on every interface on which this node would
// serve. It is false if dataPathCheck is off.
func (s *step) sysctlsOff() bool {
	return s.sysctls.Everywhere && s.Cluster.Config.DataPathCheck != config.DataPathOff
}

func (s *step) longForwardingOff() bool { return s.lasted(s.sysctlsOffSince, sysctlGrace) }

// forwardingStillOff reports whether this node already ranks lower because sysctls disable
// forwarding, and they still do. That keeps the rank low when other nodes or pods change, so that
// no IP moves back.
func (s *step) forwardingStillOff() bool {
	held, _ := s.heldSelf()
	rankedLower := s.foundBefore.has(hasForwardingOff) || held.Unfit == plan.ForwardingOff
	return rankedLower && s.sysctlsOff()
}

// failureReport is a peer's report, accepted by this node, that Services do not respond through
// this node.
type failureReport struct {
	since time.Time // when this process accepted it
	seen  string    // the peer's observation, as shown to users
}

func (s *step) reportedFailing() bool { return !s.failureReport.since.IsZero() }

// updateFailureReport accepts a peer's report that this node does not forward, or drops the current
// report once its hold-down has passed and the node is cleared. A report carries over from the
// previous announcer process.
func (s *step) updateFailureReport() {
	w := &s.Cluster
	held, _ := s.heldSelf()
	s.updateOthersReported()
	switch {
	case w.Config.SYNCheck == config.DataPathOff:
		s.failureReport = failureReport{}
	case s.reportedFailing():
		if s.lasted(s.failureReport.since, failureReportHoldDown) && s.cleared() {
			s.failureReport = failureReport{}
		}
	case held.Unfit == plan.NotForwarding:
		s.failureReport = failureReport{s.now, "other nodes got no answer from Services through it before its announcer restarted"}
	case !s.otherJustReported() && !s.sysctlsOff():
		s.acceptFailureReport()
	}
}

// updateOthersReported records when this process first saw each other member rank as NotForwarding,
// and forgets members that have recovered.
func (s *step) updateOthersReported() {
	before := s.othersReported
	s.othersReported = map[string]time.Time{}
	for i := range s.Cluster.Members {
		if m := &s.Cluster.Members[i]; m.Unfit == plan.NotForwarding && m.Name != s.Cluster.Node {
			s.othersReported[m.Name] = trueSince(before[m.Name], true, s.now)
		}
	}
}

// lastOtherReported returns the most recent time at which another member became NotForwarding, or
// zero if none is now.
func (s *step) lastOtherReported() (last time.Time) {
	for _, since := range s.othersReported {
		if since.After(last) {
			last = since
		}
	}
	return last
}

func (s *step) otherJustReported() bool {
	return len(s.othersReported) > 0 && !s.lasted(s.lastOtherReported(), failureReportHoldDown)
}

// acceptFailureReport stores the first gossiped report that this node does not forward, if any. It
// skips reports about Services whose failure does not prove a fault of this node.
func (s *step) acceptFailureReport() {
	node := s.Cluster.Node
	for peer, r := range healthcheck.Reports(s.Cluster.Members, plan.ReportAccused) {
		if r.Node != node {
			continue
		}
		svc, isEvidence := healthcheck.Evidence(s.before.Snapshot, s.verdicts, r.Target)
		if !isEvidence {
			continue
		}
		seen := fmt.Sprintf("%s got no answer from %s through %s, but got one through %s", peer, r.Target, node, r.Control)
		switch {
		case svc.Restricted:
			seen += fmt.Sprintf(" (%s/%s has source ranges, so the probes went to its node port and cluster IP)", svc.Namespace, svc.Name)
		case svc.Local:
			seen += fmt.Sprintf(" (with the policy Local, the fault may be in the pods of %s/%s on %s)", svc.Namespace, svc.Name, node)
		}
		s.failureReport = failureReport{s.now, seen}
		return
	}
}

// cleared reports whether a peer has confirmed that this node forwards again, or no peer is able to
// test that.
func (s *step) cleared() bool {
	for _, r := range healthcheck.Reports(s.Cluster.Members, plan.ReportCleared) {
		if r.Node == s.Cluster.Node {
			return true
		}
	}
	return !healthcheck.CanClear(s.before.Snapshot, s.verdicts)
}

// forwardingFault describes for users why this node does not forward: the sysctls that are 0, and a
// peer's failure report. It returns "" if there is neither. Plugins of other releases search the
// text for a sysctl's name (observed.BlockedBySysctl), so keep the names in it.
func (s *step) forwardingFault() string {
	var parts []string
	for _, sysctl := range s.sysctls.Off {
		parts = append(parts, sysctl+" is 0")
	}
	if s.reportedFailing() {
		parts = append(parts, s.failureReport.seen)
	}
	return strings.Join(parts, "; ")
}
