package selfstate

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// promotionTimeout is how long an improved rank waits for the reply to a gossip ping. No reply ever
// arrives on networks that only allow TCP.
const promotionTimeout = 15 * time.Second

// findings is a bit set of the conditions that a node has detected about itself.
type findings uint16

const (
	hasNoAPI findings = 1 << iota
	isNotReady
	hasProxyDown
	hasProxyEnded
	hasNoNetwork
	hasForwardingOff
	hasNoQuorum
	isNotForwarding
	isStale
	isSettling
	isKeeping
	hasNoSession
	isStranded
	isBooted

	// These leave the rank in the election as it is, or raise it.
	harmless = hasNoAPI | isKeeping | hasNoSession | isStranded | isBooted
)

func (f findings) has(any findings) bool { return f&any != 0 }

// A rule is one row of the table of ranks.
type rule struct {
	finds findings
	when  string // for README.md and the log
	guard func(*step) bool
}

// rules lists all conditions that a node can report about itself. Every matching row applies. A
// guard may read the findings of earlier rows and of the previous step.
var rules = []rule{
	{hasNoAPI, "it has had no API server for 5 s", (*step).lacksAPI},
	{isNotReady, "its Node has been NotReady for a minute", (*step).longNotReady},
	{hasProxyDown, "kube-proxy has been unhealthy for 15 s", (*step).proxyFails},
	{hasProxyDown, "kube-proxy was down, and has not been healthy for a minute yet", (*step).proxyRecovers},
	{hasProxyEnded, "kube-proxy exited 2 minutes ago, but runs on a node that could take over", (*step).proxyLongEnded},
	{hasProxyEnded, "it ranked lower because kube-proxy had exited, and that has not been resolved for a minute yet", (*step).proxyStillEnded},
	{hasNoNetwork, "its pod network has been down for a minute", (*step).longWithoutNetwork},
	{hasNoNetwork, "its pod network is down, and it has no connections to lose", (*step).idleWithoutNetwork},
	{hasForwardingOff, "sysctls have turned all its forwarding off for 5 s, a Service needs it, and another node has it on", (*step).longForwardingOff},
	{hasForwardingOff, "it ranked lower for its sysctls, and they have not changed", (*step).forwardingStillOff},
	{hasNoQuorum, "it is in a minority, and the configuration requires a majority", (*step).lacksQuorum},
	{isNotForwarding, "another node has reported that it does not forward; this lasts for at least 10 minutes, and until it is cleared", (*step).reportedFailing},
	{isStale, "most members have had an API server for 30 s, and it has not", (*step).longStale},
	{isStale, "it was cut off, and has rejoined without the API server that the others have", (*step).rejoinedStale},
	{isStale, "it was stale, and still has no API server", (*step).stillStale},
	{isSettling, "it has returned, and its hold-down is not over", (*step).waits},
	{isSettling, "it has found none of the expected announcers", (*step).alone},
	{isSettling, "it was settling, and lacks an API server that half of the members have", (*step).missesChanges},
	{isKeeping, "it is settling, and already serves all addresses whose home it is", (*step).keeps},
	{isBooted, "it has booted or is new, and joined established members less than `settle` ago", (*step).waitsAfterBoot},
	{hasNoSession, "it has BGP peers, and no session with any", func(s *step) bool { return s.NoSession }},
	{isStranded, "it has neither a gateway nor an API server, or had neither in the last 10 s", (*step).stranded},
}

// standing converts the findings to their published form. Unfit has room for one reason, so the
// first that applies is used.
func (f findings) standing() plan.Standing {
	s := plan.Standing{
		Settling:  f.has(isSettling),
		Keeping:   f.has(isKeeping),
		Booted:    f.has(isBooted),
		Stale:     f.has(isStale),
		NoAPI:     f.has(hasNoAPI),
		NoSession: f.has(hasNoSession),
		Stranded:  f.has(isStranded),
	}
	switch {
	case f.has(isNotReady):
		s.Unfit = plan.NodeNotReady
	case f.has(hasProxyDown | hasProxyEnded):
		s.Unfit = plan.DataPathDown
	case f.has(hasNoNetwork):
		s.Unfit = plan.NetworkUnavailable
	case f.has(hasForwardingOff):
		s.Unfit = plan.ForwardingOff
	case f.has(hasNoQuorum):
		s.Unfit = plan.NoQuorum
	case f.has(isNotForwarding):
		s.Unfit = plan.NotForwarding
	}
	return s
}

// rank updates the health timers, evaluates all rules, and stores this node's resulting Standing,
// which determines its rank in the election.
func (s *step) rank() {
	s.updateHealth()
	s.updateProxyWatch()
	s.updateSysctls()
	s.updateFailureReport()
	s.updateAPITimes()
	s.self.Settled = s.settling.Step(s.now, s.settlingInputs())
	s.self.BootWait = s.bootWait.Step(s.now, s.bootInputs())
	s.found = 0
	s.self.Reason = ""
	for _, r := range rules {
		if !r.guard(s) {
			continue
		}
		s.found |= r.finds
		// The first row that lowers the rank gives the reason.
		if s.self.Reason == "" && !harmless.has(r.finds) {
			s.self.Reason = r.when
		}
	}
	s.self.Standing = s.found.standing()
	s.self.SysctlsOff = s.sysctlsOff()
	s.self.Proxy = s.proxyWatch.state
	s.self.LostSessions = s.LostSessions
	s.self.ForwardingFault = s.forwardingFault()
	s.deferPromotion()
}

// deferPromotion delays an improvement of this node's rank until a member has answered a gossip
// ping, or promotionTimeout expires. If no member received the new rank, this node would take IPs
// that their owners still announce.
func (s *step) deferPromotion() {
	published := s.before.Standing // the standing that was last published
	next := &s.self.Standing
	if s.Cluster.Arrival.Deaths > s.before.Snapshot.Arrival.Deaths {
		// The detector has already published this in response to the death notice.
		published.Settling = true
		published.Keeping = false
	}
	settlingEnds := published.Settling && !next.Settling
	staleEnds := published.Stale && !next.Stale
	keepingBegins := !published.Keeping && next.Keeping
	promoted := settlingEnds || staleEnds || keepingBegins
	hasOthers := len(s.Cluster.Members) > 1 || len(s.Cluster.Absent) > 0
	othersKnowRank := hasOthers && !s.before.Passive

	// Without a promotion began is zero, which counts as answered.
	began := trueSince(s.before.PromotionPendingSince, promoted && othersKnowRank, s.now)
	answered := !s.LastPingAnswered.Before(began)
	if answered || s.lasted(began, promotionTimeout) {
		s.self.PromotionPendingSince = time.Time{}
		return
	}
	s.self.PromotionPendingSince = began

	// Keeping cannot begin during the wait, but it continues while the end of Settling is delayed.
	mayGoOnKeeping := next.Keeping || !next.Settling
	next.Keeping = published.Keeping && mayGoOnKeeping
	next.Settling = next.Settling || published.Settling
	next.Stale = next.Stale || published.Stale
	if s.self.Reason == "" {
		s.self.Reason = "no member has answered a ping yet"
	}
}

// settlingInputs builds the input for the hold-down state machine of package settling.
func (s *step) settlingInputs() settling.Inputs {
	w := &s.Cluster
	f := settling.Inputs{
		Settle:   w.Config.Membership.Settle,
		Members:  len(w.Members),
		Fit:      s.fitToServe(),
		Preceded: w.Arrival.Preceded,
		Resumed:  s.resumed(),
		Covered:  w.Arrival.Covered,
		Deaths:   w.Arrival.Deaths,
	}
	if since := s.rejoin.connectedSince; !since.IsZero() {
		f.InMajority = s.now.Sub(since)
	}
	for i := range w.Members {
		if w.Members[i].Settling {
			f.Settling++
		}
	}
	return f
}

func (s *step) waits() bool { return s.self.Settled.Settling }

// alone reports whether this node expects other announcers but has never seen one. They may already
// be serving, so this node must be in hold-down (settling) when they first see it. It is false if
// settling is disabled.
func (s *step) alone() bool {
	w := &s.Cluster
	metNobody := len(w.Members) == 1 && len(s.rejoin.departed) == 0
	if w.Config.Membership.Settle <= 0 || !metNobody {
		return false
	}
	return len(w.Missing()) > 0
}

// lacksQuorum reports whether this node is in a minority, and the configuration forbids a minority
// to announce. The result is gossiped, so that members that count differently do not leave IPs to a
// node that announces nothing.
func (s *step) lacksQuorum() bool { return s.withDeparted().LacksQuorum() }

// keeps reports whether this node, although in hold-down (settling), keeps the IPs assigned to it
// because it already serves them all. That lasts until the hold-down ends or starts again, and
// survives a restart of the announcer.
func (s *step) keeps() bool {
	if !s.found.has(isSettling) {
		return false
	}
	earned := s.foundBefore.has(isKeeping) || s.mayKeep
	if earned && !s.self.Settled.Began {
		return true
	}
	held, isHeld := s.heldSelf()
	return isHeld && held.Keeping
}

// heldSelf returns this node's member entry from the previous announcer process, if the other
// members kept its IPs in place during the restart. It returns false otherwise, and once this
// process has become active.
func (s *step) heldSelf() (plan.Member, bool) {
	w := &s.Cluster
	if i := slices.IndexFunc(w.Members, func(m plan.Member) bool { return m.Name == w.Node && m.Away }); i >= 0 {
		return w.Members[i], true
	}
	return plan.Member{}, false
}
