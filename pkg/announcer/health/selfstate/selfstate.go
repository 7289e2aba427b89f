// Package selfstate computes the state that a node publishes about itself: its lifecycle phase and
// its rank in the election. The package is pure: State.Step takes the observed state, and returns
// one SelfState for both the election and gossip.
//
// Read selfstate.go first. phase.go contains the table of phases, and rank.go the conditions that
// lower the rank; README.md shows both. snapshot.go builds the plan.Snapshot, which is immutable
// afterwards. Each other file covers one topic, with its timers and guards.
package selfstate

import (
	"net/netip"
	"reflect"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Inputs contains an announcer's raw observations at one moment.
type Inputs struct {
	// Cluster describes the cluster, the members and the local interfaces. Its Self, Departed and
	// Awaited are empty, and its Returns counts only the returns that gossip has seen.
	Cluster plan.Snapshot

	NotReady         bool      // the local Node's Ready condition is False (not Unknown)
	APILostAt        time.Time // when the API server became unreachable; zero while it is reachable
	Proxy            Proxy     // the health of kube-proxy
	NoSession        bool      // see plan.Standing
	Forwards         bool      // a connection to one of SelfState.ServicesToProbe has worked
	LastPingAnswered time.Time // the send time of the last gossip ping that any member answered
	Reclaim          Reclaim   // what became of this node's addresses after it lost its carrier

	LostSessions plan.PeerFamilies // see plan.Standing
	Boot         settling.Boot     // as the local Node reports it

	// Announced returns a Service's Announced condition, given its namespace/name. If it is nil,
	// this node waits for no other node at startup.
	Announced func(service string) Condition

	// Kubelets contains the interface of each node in SelfState.KubeletsToProbe whose kubelet
	// accepts connections. It is nil until all have been probed once.
	Kubelets map[string][]plan.Link
}

// SelfState is a node's assessment of itself, and the result of Step.
type SelfState struct {
	Phase   Phase
	Passive bool // this process has never taken part in the election

	// Resuming is true while the other members still stand in for this node's previous announcer
	// process. No IP has moved meanwhile, so this process's election result is not a change.
	Resuming bool

	plan.Standing
	Reason string // why the node ranks lower than other nodes; empty if it does not

	// Snapshot is the input of the election. It is zero while the node is Passive.
	Snapshot plan.Snapshot

	// Settled is the hold-down (settling) result of this step. The caller must store its History.
	Settled settling.Result

	// BootWait is this step's result of the wait after a boot. The caller must store its Record.
	BootWait settling.BootResult

	// Reannouncements is incremented whenever the node must announce its IPs again.
	Reannouncements int

	// MergedAt is the last time that a member rejoined which may have elected different owners, or
	// zero.
	MergedAt time.Time

	// PromotionPendingSince is when an improved rank began to wait for the reply to a gossip ping,
	// or zero if none is waiting.
	PromotionPendingSince time.Time

	KubeletsToProbe []string         // the nodes whose probes determine the input Kubelets
	ServicesToProbe []netip.AddrPort // the Services whose probes determine the input Forwards
	Next            time.Time        // when the next timer expires; zero: never
}

// Draining reports whether the node is handing its IPs over to other nodes.
func (s SelfState) Draining() bool { return s.Phase == Drained || s.Phase == Leaving }

// Established reports whether this node is past its startup period and not in hold-down. A node
// that joins it is not starting a new cluster, and has to settle.
func (s SelfState) Established() bool { return s.Settled.Phase == settling.Established }

// State is the state that a node keeps about itself between steps. It is not safe for concurrent
// use.
type State struct {
	self       SelfState // the result of the last step
	found      findings  // by the last step; self lags behind them while a promotion is pending
	phaseBegan time.Time // when self.Phase began

	lastStep   time.Time // when Step was last called
	heldInVain bool      // plan.HeldInVain at the moment when this process began to take part

	settling        *settling.State
	bootWait        *settling.BootWait
	startup         startupGrace
	rejoin          rejoinState
	api             apiTimes
	rehoming        rehoming
	offers          offers
	establishedHops map[netip.Addr]bool // next hops that are also Service IPs; true if the IP belongs to the Service

	notReadySince  time.Time // when the local Node became NotReady; zero: it is not
	noNetworkSince time.Time // when the local Node's pod network went down; zero: it is up
	proxyWatch     proxyWatch

	sysctlsOffSince time.Time            // when the sysctls became a reason to rank lower; zero: they are not
	failureReport   failureReport        // zero unless a peer has reported this node as failing
	othersReported  map[string]time.Time // when each other member became NotForwarding

	// The last decision, from RecordDecision.
	decided  bool // RecordDecision has been called
	verdicts []plan.Verdict
	peerings []plan.Peering
	mayKeep  bool // see plan.MayKeep
	sysctls  plan.SysctlEffect
}

// New returns the state of a starting announcer, in the Syncing phase. h is the node's stored
// history of starts, stops and failures, and boot is its stored record of the last boot.
func New(now time.Time, h settling.History, boot settling.BootRecord) *State {
	return &State{
		self: SelfState{Passive: true}, settling: settling.New(now, h), bootWait: settling.NewBootWait(boot),
		startup: startupGrace{newNode: len(h) == 0}, offers: offers{},
	}
}

// step is the context of one call of Step or Stop. The guards and actions of both tables are its
// methods.
type step struct {
	*State
	Inputs
	now time.Time

	before      SelfState // the result of the previous step
	foundBefore findings  // the findings of the previous step
	stopping    bool      // the process is shutting down
	holdable    bool      // while stopping: other members can stand in for this node
}

// Step updates the node's phase and rank from the observed state, and returns them with the
// snapshot for the election. Call it only when all inputs are available.
func (s *State) Step(now time.Time, f Inputs) SelfState {
	st := &step{State: s, Inputs: f, now: now, before: s.self, foundBefore: s.found}
	s.lastStep = now
	st.updateStartupGrace()
	st.advance()
	s.self.KubeletsToProbe = st.kubeletsToProbe()
	if s.self.Phase.takesPart() {
		if s.self.Passive {
			s.self.Passive = false
			s.heldInVain = plan.HeldInVain(f.Cluster)
		}
		s.self.Resuming = f.Cluster.Presence(f.Cluster.Node) == plan.Held
		st.updateRejoin()
		st.rank()
		st.classifyNextHops()
		s.self.Snapshot = st.snapshot()
		s.self.ServicesToProbe = st.servicesToProbe()
	}
	s.self.Next = st.nextDeadline()
	return s.self
}

// RecordDecision stores the election result for the last Snapshot. It reports whether Step must run
// again at once, because the node can now publish Keeping, or the effect of its sysctls has
// changed.
func (s *State) RecordDecision(verdicts []plan.Verdict, peerings []plan.Peering, sysctls plan.SysctlEffect) (due bool) {
	if !s.decided {
		s.verdicts = verdicts // no owner has changed
	}
	s.offers.update(s.lastStep, s.self.Snapshot, s.verdicts, verdicts)
	s.verdicts = verdicts
	s.peerings = peerings
	s.decided = true
	onlySettling := s.found.has(isSettling) && !s.found.has(isKeeping)
	s.mayKeep = onlySettling && plan.MayKeep(s.self.Snapshot, verdicts)
	changed := !reflect.DeepEqual(s.sysctls, sysctls)
	s.sysctls = sysctls
	return s.mayKeep || changed
}

// Stop begins the shutdown, and returns the new state. If the node is Serving and holdable is true,
// meaning that other nodes can stand in for it, the phase becomes Restarting and the node keeps its
// IPs. Otherwise the phase becomes Leaving, and the caller keeps calling Step during the handover.
func (s *State) Stop(now time.Time, holdable bool) SelfState {
	st := &step{State: s, Inputs: Inputs{Cluster: s.self.Snapshot}, now: now, stopping: true, holdable: holdable}
	st.advance()
	return s.self
}

// End records that the process has stopped cleanly. It returns the history to store, or nil if that
// is unchanged.
func (s *State) End(now time.Time) settling.History {
	return s.settling.Step(now, settling.Inputs{Stopping: true}).History
}

// nextDeadline returns when the next timer expires that can change the phase or rank, or zero if
// none is running.
func (s *step) nextDeadline() time.Time {
	return EarliestAfter(s.now,
		s.self.Settled.Next,                                      // settling changes its phase
		s.self.BootWait.Until,                                    // Booted ends
		s.contactDeadline(),                                      // Meeting ends
		s.startup.deadline(),                                     // the wait for other announcers to start ends
		s.api.staleAt(),                                          // the node becomes Stale
		s.nextRehomePoll(),                                       // a drained node counts its homes again
		s.rejoin.reannounceAt,                                    // the node announces again
		deadline(s.APILostAt, plan.NoAPIAfter),                   // NoAPI begins
		deadline(s.notReadySince, notReadyGrace),                 // NodeNotReady begins
		deadline(s.proxyWatch.behindSince, proxyEndedGrace),      // DataPathDown begins
		s.proxyRankEnds(),                                        // DataPathDown ends
		deadline(s.noNetworkSince, podNetworkGrace),              // NetworkUnavailable begins
		deadline(s.sysctlsOffSince, sysctlGrace),                 // ForwardingOff begins
		deadline(s.failureReport.since, failureReportHoldDown),   // NotForwarding may end
		deadline(s.lastOtherReported(), failureReportHoldDown),   // NotForwarding may begin
		deadline(s.self.PromotionPendingSince, promotionTimeout), // a promotion stops waiting for its gossip ping
		deadline(s.api.uplinkReturned, rejoinPeriod),             // Stranded ends
	)
}

// EarliestAfter returns the earliest of times that is after now, or zero if there is none.
func EarliestAfter(now time.Time, times ...time.Time) (first time.Time) {
	for _, t := range times {
		isEarliest := first.IsZero() || t.Before(first)
		if t.After(now) && isEarliest {
			first = t
		}
	}
	return first
}

// trueSince returns the time at which a condition became true, given the previous result before
// and the condition's current value. That is before if the condition is still true, now if it has
// just become true, and zero if it is false.
func trueSince(before time.Time, isTrue bool, now time.Time) time.Time {
	switch {
	case !isTrue:
		return time.Time{}
	case before.IsZero():
		return now
	}
	return before
}

// deadline returns began plus d, or zero if began is zero.
func deadline(began time.Time, d time.Duration) time.Time {
	if began.IsZero() {
		return began
	}
	return began.Add(d)
}

// lasted reports whether began is non-zero and at least d ago.
func (s *step) lasted(began time.Time, d time.Duration) bool {
	return !began.IsZero() && s.now.Sub(began) >= d
}
