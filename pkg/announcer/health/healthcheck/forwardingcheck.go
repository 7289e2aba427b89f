package healthcheck

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// TrialTimeout is how long a trial waits for its answers. If it fails, the next trial starts with
// the next round, so an unanswered trial takes two rounds.
const TrialTimeout = 400 * time.Millisecond

const (
	// A baseline is taken every baselineInterval, because a NetworkPolicy or a firewall may outdate
	// it at any time. One that fails is repeated after minBaselineRetry, and with backoff up to
	// maxBaselineInterval.
	baselineInterval    = 10 * time.Second
	minBaselineRetry    = 2 * time.Second
	maxBaselineInterval = 10 * time.Minute

	heldInterval    = time.Second     // between trials, while a held machine answers
	standInInterval = 5 * time.Second // between trials, while a stand-in is heard

	// A hold ends after noSignThreshold trials in a row without a sign. That takes 2.5 s, so the
	// addresses have moved within 3 s. All but the first have synsPerRetry SYNs: with 5 % loss on
	// each of four hops, they fail by chance once in 10^15 times.
	noSignThreshold = 5
	synsPerRetry    = 5

	// restartThreshold replaces noSignThreshold if the announcer stopped cleanly and no check
	// has ever worked. It gives the new announcer 10 s to start.
	restartThreshold = 20

	// failureThreshold is after how many failed trials in a row the other checks fail. That takes 3 s.
	failureThreshold = 6

	// unheardThreshold is after how many trials without its answer a stand-in counts as unheard.
	unheardThreshold = 3

	// ProbesPerTrial is how many ARP requests or neighbour solicitations one trial sends.
	ProbesPerTrial = 3
)

// ForwardingCheck looks for signs that one owner forwards, and ends its hold if there are none.
// While the owner has its announcer, the check takes the baseline. The zero value is ready.
//
// An answered SYN is a sign. The kubelet or a pod is one only while no SYN is known to work:
// they may outlive kube-proxy's rules.
type ForwardingCheck struct {
	syn         baselineCheck
	lastTarget  netip.AddrPort // the target that answered last, which each trial includes; invalid: none
	firstTarget netip.AddrPort // the owner's first target; a change shows that the targets have changed
	cursor      int            // the next target to try, in round-robin order
	noSigns     int            // trials in a row, during the hold, without any sign

	// suspicion is ReportSuspected or ReportUnanswered from the second unanswered baseline in a row
	// until an answer or a hold. Otherwise it is empty.
	suspicion plan.ReportKind

	// unwitnessed is true if no Service has given evidence at some time during the suspicion.
	unwitnessed bool
}

// Next returns the SYNs of the trial that is due, if one is. The caller sends them all at once,
// and reports the outcome before it asks again.
func (c *ForwardingCheck) Next(now time.Time, o Owner) (syns []Target, due bool) {
	c.update(o)
	// A held owner gets a trial even without targets, because its kubelet or a pod may give a sign.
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
	return syns, true
}

// lastTargetIndex returns the index of lastTarget among the owner's targets, or -1.
func (c *ForwardingCheck) lastTargetIndex(o Owner) int {
	return slices.IndexFunc(o.Targets, func(t Target) bool { return t.To == c.lastTarget })
}

// update follows the owner: it starts anew when a hold begins, and drops a baseline that is outdated.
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
	c.unwitnessed = c.suspicion != "" && (c.unwitnessed || !o.Evidence.To.IsValid())
	c.firstTarget = first
}

// ForwardingResult has the signs that one trial of a ForwardingCheck has found.
type ForwardingResult struct {
	Forwarded  netip.AddrPort // a target that answered its SYN; invalid: none did
	Kubernetes PortResult     // see NodeCheck.LastResult
}

// Record takes in the result of the last trial, and schedules the next one. It tells whether the
// hold is to end, and why.
func (c *ForwardingCheck) Record(now time.Time, o Owner, s ForwardingResult) (why detector.ReleaseReason, ends bool) {
	forwards := s.Forwarded.IsValid()
	c.syn.record(forwards)
	if forwards {
		c.lastTarget = s.Forwarded
		c.suspicion = ""
	}
	state := c.syn.state
	kubernetesIsSign := state == heldUnproven && s.Kubernetes == Open
	switch {
	case state == proven && forwards:
		c.syn.due = now.Add(baselineInterval)
	case state == proven:
		c.syn.due = now.Add(c.syn.retryDelay())
	case state == unproven:
		c.suspect()
		c.lastTarget = netip.AddrPort{}
		delay := c.syn.retryDelay()
		if c.suspicion == plan.ReportSuspected {
			delay = min(delay, baselineInterval) // the baseline must return soon after the fault has ended
		}
		c.syn.due = now.Add(delay)
	case forwards, kubernetesIsSign: // the owner is held, and gave a sign
		c.noSigns = 0
		c.syn.due = now.Add(heldInterval)
	default: // the owner is held, and gave no sign
		c.noSigns++
		if len(o.Targets) == 0 && s.Kubernetes == Silent {
			// This trial sent nothing and ended at once. Wait as long as a trial of NodeCheck does.
			c.syn.due = now.Add(TrialTimeout)
		}
		return c.verdict(o, s)
	}
	return "", false
}

// suspect begins a suspicion, if a baseline has failed and was not the first to do so.
func (c *ForwardingCheck) suspect() {
	switch {
	case c.suspicion != "" || c.syn.failures < 2:
	case c.lastTarget.IsValid():
		c.suspicion = plan.ReportSuspected
	default:
		c.suspicion = plan.ReportUnanswered
	}
}

// Report returns what to tell the other members of an owner that has its announcer and does not
// answer. A WitnessCheck on another node then finds out whose fault that is, so there is no report
// if it would have nothing to compare.
func (c *ForwardingCheck) Report(o Owner) (plan.ForwardingReport, bool) {
	if c.suspicion == "" || !o.Evidence.To.IsValid() {
		return plan.ForwardingReport{}, false
	}
	kind := c.suspicion
	// The evidence came after the silence began, with a new Service or a new pod. The owner's
	// kube-proxy may not know of that yet, so the witness must give it time.
	if c.unwitnessed {
		kind = plan.ReportUnanswered
	}
	return plan.ForwardingReport{Kind: kind, Node: o.Name, Target: o.Evidence.To}, true
}

// verdict judges a held owner that gave no sign in the last trial.
func (c *ForwardingCheck) verdict(o Owner, s ForwardingResult) (why detector.ReleaseReason, ends bool) {
	switch {
	case c.syn.state != heldUnproven:
		return detector.NotForwarding, c.noSigns >= noSignThreshold
	case o.Stopped && s.Kubernetes == Silent:
		return detector.NoSign, c.noSigns >= restartThreshold
	}
	return detector.NoSign, c.noSigns >= noSignThreshold
}

// Reply is what a stand-in says to a hello that asks whether it answers for an address.
type Reply uint8

// The replies.
const (
	NoReply  Reply = iota // as with isolated switch ports
	Confirms              // the node stands in for the address
	Denies                // the node has another view, and does not stand in
)

// StandInCheck tests whether the answers of one stand-in arrive. A third node runs it, and asks
// for the address as a client does. The zero value is ready.
type StandInCheck struct {
	// Both count the trials since the stand-in was last heard.
	silences int // no answer arrived, although the stand-in confirmed its role
	denials  int // no answer arrived, and the stand-in denied its role

	due time.Time // when the next trial is due; zero: at once
}

// Due tells whether it is time for a trial.
func (c *StandInCheck) Due(now time.Time) bool { return !now.Before(c.due) }

// Record takes in whether an answer for the address arrived, and the stand-in's reply on the same
// link. Silence proves nothing without a reply. Record tells whether the hold is to end, and whether
// that is because the network drops the answers of stand-ins.
func (c *StandInCheck) Record(now time.Time, heard bool, reply Reply) (ends, dropped bool) {
	switch {
	case heard && reply == Denies: // another node has answered, such as an owner that is about to stop
		*c = StandInCheck{due: now.Add(heldInterval)}
	case heard:
		*c = StandInCheck{due: now.Add(standInInterval)}
	case reply == Confirms:
		c.silences++
	case reply == Denies:
		c.denials++
	default:
		c.due = now.Add(TrialTimeout)
	}
	dropped = c.silences >= unheardThreshold
	return dropped || c.denials >= failureThreshold, dropped
}

// ForwardsVia tells whether the last trial got an answer to a SYN through a MAC. That outweighs a
// failed MACCheck: the owner may have begun to ignore its requests, as with strictARP.
func (c *ForwardingCheck) ForwardsVia(o Owner, s OwnerMAC) bool {
	i := c.lastTargetIndex(o)
	if c.syn.failures != 0 || i < 0 {
		return false
	}
	return o.Targets[i].MAC == s.MAC && o.Targets[i].Link.Index == s.Link.Index
}
