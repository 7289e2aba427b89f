package healthcheck

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// ProbeTimeout is how long a probe round waits for replies. After a timeout, the next round starts
// on the following tick, so an unanswered round takes two ticks.
const ProbeTimeout = 400 * time.Millisecond

const (
	// The baseline is renewed every baselineInterval, because a NetworkPolicy or a firewall may
	// invalidate it at any time. A failed baseline is retried after minBaselineRetry, backing off
	// to maxBaselineInterval.
	baselineInterval    = 10 * time.Second
	minBaselineRetry    = 2 * time.Second
	maxBaselineInterval = 10 * time.Minute

	heldInterval    = time.Second     // between probe rounds while a held node replies
	standInInterval = 5 * time.Second // between probe rounds while a stand-in replies

	// A hold ends after noSignThreshold consecutive probe rounds without a sign of life. That takes
	// 2.5 s, so the IPs move within 3 s. Every round after the first sends synsPerRetry SYNs: with
	// 5 % loss on each of four hops, all fail by chance once in 10^15 times.
	noSignThreshold = 5
	synsPerRetry    = 5

	// restartThreshold replaces noSignThreshold if the announcer stopped cleanly and no check
	// has ever worked. It gives the new announcer 10 s to start.
	restartThreshold = 20

	// failureThreshold is the number of consecutive failed probe rounds after which the other
	// checks fail. That takes 3 s.
	failureThreshold = 6

	// droppedThreshold is the number of probe rounds without a reply after which the network is
	// assumed to drop a stand-in's replies.
	droppedThreshold = 3

	// ProbesPerRound is how many ARP requests or neighbour solicitations one probe round sends.
	ProbesPerRound = 3
)

// A ForwardingCheck tests whether one owner still forwards traffic to its Services. While the
// owner's announcer runs, the check takes the baseline. While it is down, the check ends the
// owner's hold if there is no sign of life. The zero value is ready to use.
//
// An accepted SYN is a sign of life. A reply from the kubelet or a pod counts only if no SYN probe
// is known to work, because both may outlive kube-proxy's rules.
type ForwardingCheck struct {
	syn         baselineCheck
	lastTarget  netip.AddrPort // the target that last replied, included in every round; invalid: none
	firstTarget netip.AddrPort // the owner's first target; a change shows that the targets have changed
	cursor      int            // the next target to try, in round-robin order
	noSigns     int            // consecutive probe rounds without a sign of life during the hold

	// suspicion is ReportSuspected or ReportUnanswered from the second consecutive failed baseline
	// until a probe succeeds or a hold begins. Otherwise it is empty.
	suspicion plan.ReportKind

	// lackedEvidence is true if Owner.Evidence was zero at some point during the suspicion.
	lackedEvidence bool
}

// Next reports whether a probe round for o is due, and returns its SYN targets. The caller sends
// all SYNs at once, and calls Record before it calls Next again.
func (c *ForwardingCheck) Next(now time.Time, o Owner) (syns []Target, due bool) {
	c.update(o)
	// A held owner gets a probe round even without targets, because its kubelet or a pod may
	// respond.
	nothingToProbe := !o.Away && len(o.Targets) == 0
	if now.Before(c.syn.due) || nothingToProbe {
		return nil, false
	}
	count := 1
	if c.noSigns > 0 {
		count = synsPerRetry
	}
	if i := c.lastTargetIndex(o); i >= 0 {
		syns = append(syns, o.Targets[i])
	}
	for ; len(syns) < count && len(o.Targets) > 0; c.cursor++ {
		syns = append(syns, o.Targets[c.cursor%len(o.Targets)])
	}
	// A single failed baseline has no effect, so the cluster IP is not needed yet.
	if !o.Away && c.syn.failures == 0 {
		syns[0].ClusterIP = netip.AddrPort{}
	}
	return syns, true
}

// Controls returns the controls to send together with the targets from Next. Only a held owner that
// has last responded at a node port needs them.
func (c *ForwardingCheck) Controls(o Owner) []Control {
	return slices.DeleteFunc(slices.Clone(o.Controls), func(control Control) bool { return control.To != c.lastTarget })
}

// lastTargetIndex returns the index of lastTarget among the owner's targets, or -1.
func (c *ForwardingCheck) lastTargetIndex(o Owner) int {
	return slices.IndexFunc(o.Targets, func(t Target) bool { return t.To == c.lastTarget })
}

// update adapts the check to o's current state. It restarts the counts when o's announcer stops or
// returns, and discards a baseline that changed targets have invalidated.
func (c *ForwardingCheck) update(o Owner) {
	var first netip.AddrPort
	if len(o.Targets) > 0 {
		first = o.Targets[0].To
	}
	lastTargetGone := c.lastTarget.IsValid() && c.lastTargetIndex(o) < 0
	// New targets may work where the old ones did not, so they do not wait for the backoff.
	worthRetrying := first != c.firstTarget && c.syn.state == unproven
	if lastTargetGone || worthRetrying {
		c.lastTarget = netip.AddrPort{}
		c.syn.reset()
	}
	c.syn.setHeld(o.Away)
	if o.Away {
		c.suspicion = ""
	} else {
		c.noSigns = 0
	}
	c.lackedEvidence = c.suspicion != "" && (c.lackedEvidence || !o.Evidence.To.IsValid())
	c.firstTarget = first
}

// ForwardingResult is the result of one probe round of a ForwardingCheck.
type ForwardingResult struct {
	Forwarded  netip.AddrPort // a target that answered its SYN; invalid: none did
	Kubernetes PortResult     // see NodeCheck.LastResult

	ClusterIPAnswered bool // a target has reached a pod, but only at its cluster IP
	ControlAnswered   bool // a node port has accepted a SYN through another node
}

// ForwardingResult summarizes the round's outcomes, which are in the order of t.SYNs. It leaves
// Kubernetes unset.
func (t PeerRound) ForwardingResult(outcomes []PortResult) ForwardingResult {
	targets, controls := outcomes[:len(t.Targets)], outcomes[len(t.Targets):]
	s := ForwardingResult{ClusterIPAnswered: slices.Contains(targets, OnlyClusterIP), ControlAnswered: slices.Contains(controls, Open)}
	if i := slices.Index(targets, Open); i >= 0 {
		s.Forwarded = t.Targets[i].To
	}
	return s
}

// synsCount reports whether a probe round without an accepted SYN counts against the held owner o.
// That needs a baseline. If the baseline is a node port, it also needs the conditions in nodeport.go.
func (c *ForwardingCheck) synsCount(o Owner, s ForwardingResult) bool {
	hasBaseline := c.syn.state == heldProven || c.syn.state == failed
	i := c.lastTargetIndex(o)
	atNodePort := i >= 0 && o.Targets[i].NodePort.IsValid()
	onlyOthersAnswer := s.ControlAnswered && !s.ClusterIPAnswered
	return hasBaseline && (!atNodePort || onlyOthersAnswer)
}

// Record applies the result of the last probe round, and schedules the next round. ends is true if
// o's announcer is down and o has failed so many rounds that its IPs must fail over. why then gives
// the reason.
func (c *ForwardingCheck) Record(now time.Time, o Owner, s ForwardingResult) (why detector.ReleaseReason, ends bool) {
	forwards := s.Forwarded.IsValid()
	c.syn.record(forwards)
	if forwards {
		c.lastTarget = s.Forwarded
		c.suspicion = ""
	}
	state := c.syn.state
	kubernetesIsSign := !c.synsCount(o, s) && s.Kubernetes == Open
	switch {
	case state == proven && forwards:
		c.syn.due = now.Add(baselineInterval)
	case state == proven:
		c.syn.due = now.Add(c.syn.retryDelay())
	case state == unproven && s.ClusterIPAnswered: // the owner forwards, and its node port may be closed
		c.suspicion = ""
		c.lastTarget = netip.AddrPort{}
		c.syn.due = now.Add(baselineInterval)
	case state == unproven:
		c.suspect()
		c.lastTarget = netip.AddrPort{}
		delay := c.syn.retryDelay()
		if c.suspicion == plan.ReportSuspected {
			delay = min(delay, baselineInterval) // restore the baseline soon after the fault is over
		}
		c.syn.due = now.Add(delay)
	case forwards, kubernetesIsSign: // the owner is held, and responded
		c.noSigns = 0
		c.syn.due = now.Add(heldInterval)
	default: // the owner is held, and did not respond
		c.noSigns++
		if len(o.Targets) == 0 && s.Kubernetes == Silent {
			// This round sent nothing and finished at once. Wait as long as a NodeCheck round
			// takes.
			c.syn.due = now.Add(ProbeTimeout)
		}
		return c.verdict(o, s)
	}
	return "", false
}

// suspect marks the owner as suspected after two consecutive failed baseline probes: as
// ReportSuspected if a target used to reply, and otherwise as ReportUnanswered. It keeps an
// existing suspicion.
func (c *ForwardingCheck) suspect() {
	switch {
	case c.suspicion != "" || c.syn.failures < 2:
	case c.lastTarget.IsValid():
		c.suspicion = plan.ReportSuspected
	default:
		c.suspicion = plan.ReportUnanswered
	}
}

// Report returns the suspicion to gossip if o's announcer runs but SYN probes through o fail. A
// PeerCheck on another node then locates the fault. Report returns false if o is not suspected,
// or if that node would have no Service to compare.
func (c *ForwardingCheck) Report(o Owner) (plan.ForwardingReport, bool) {
	if c.suspicion == "" || !o.Evidence.To.IsValid() {
		return plan.ForwardingReport{}, false
	}
	kind := c.suspicion
	// A new Service or pod made a comparison possible only after the probes began to fail. The
	// owner's kube-proxy may not have synced it yet, so the probing peer must allow more time.
	if c.lackedEvidence {
		kind = plan.ReportUnanswered
	}
	return plan.ForwardingReport{Kind: kind, Node: o.Name, Target: o.Evidence.To}, true
}

// verdict decides whether an owner whose announcer is down has failed enough consecutive probe
// rounds to lose its IPs, and returns the reason. The owner gets more rounds if its announcer
// stopped cleanly and no probe has worked.
func (c *ForwardingCheck) verdict(o Owner, s ForwardingResult) (why detector.ReleaseReason, ends bool) {
	switch {
	case c.synsCount(o, s):
		return detector.NotForwarding, c.noSigns >= noSignThreshold
	case o.Stopped && s.Kubernetes == Silent:
		return detector.NoSign, c.noSigns >= restartThreshold
	}
	return detector.NoSign, c.noSigns >= noSignThreshold
}

// Reply is a node's response to a hello that queries whether it stands in for an IP.
type Reply uint8

// The values of Reply.
const (
	NoReply  Reply = iota // as with isolated switch ports
	Confirms              // the node stands in for the address
	Denies                // the node's view differs, and it does not stand in
)

// A StandInCheck tests whether one stand-in's proxy ARP or NDP replies arrive. A third node runs
// it, and resolves the IP as a client would. The zero value is ready to use.
type StandInCheck struct {
	// Both count probe rounds since the last reply for the IP.
	silences int // no answer arrived, although the stand-in confirmed its role
	denials  int // no answer arrived, and the stand-in denied its role

	due time.Time // when the next probe round is due; zero: at once
}

// Due reports whether it is time for the next probe round.
func (c *StandInCheck) Due(now time.Time) bool { return !now.Before(c.due) }

// Record applies the result of a probe round: whether an ARP or NDP reply for the IP arrived, and
// the stand-in's reply to a hello on the same interface. A round with neither proves nothing. ends
// is true if the stand-in does not work, so that the owner's IPs must fail over. dropped is true if
// the cause is that the network drops the replies of stand-ins.
func (c *StandInCheck) Record(now time.Time, replied bool, reply Reply) (ends, dropped bool) {
	switch {
	case replied && reply == Denies: // another node has answered, such as an owner that is about to stop
		*c = StandInCheck{due: now.Add(heldInterval)}
	case replied:
		*c = StandInCheck{due: now.Add(standInInterval)}
	case reply == Confirms:
		c.silences++
	case reply == Denies:
		c.denials++
	default:
		c.due = now.Add(ProbeTimeout)
	}
	dropped = c.silences >= droppedThreshold
	return dropped || c.denials >= failureThreshold, dropped
}

// ForwardsVia reports whether a SYN sent through the MAC and interface in s was accepted in the
// last probe round. That overrides a failed MACCheck, because the owner may only have begun to
// ignore its ARP requests, as with strictARP.
func (c *ForwardingCheck) ForwardsVia(o Owner, s OwnerMAC) bool {
	i := c.lastTargetIndex(o)
	if c.syn.failures != 0 || i < 0 {
		return false
	}
	return o.Targets[i].MAC == s.MAC && o.Targets[i].Link.Index == s.Link.Index
}
