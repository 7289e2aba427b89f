// Package announcer implements the announcer's reconcile loop. It reads the observed state of the
// cluster and this node from a Source, and passes the complete desired state to the layer 2
// speakers and the BGP router. Read pass.go first.
//
// The loop runs a reconcile pass when a source triggers it, or at the earliest deadline that a
// stage has set. It makes no decisions itself. A pass has six stages, each in its own directory:
//
//	observe   reads state from the API server and the kernel
//	health    determines which nodes are alive, and how this node ranks (health/selfstate)
//	plan      elects the owner of each address, and computes the BGP routes
//	takeover  decides whether this node may announce an address yet
//	speaker   sends ARP and NDP (speaker/l2) or BGP (speaker/bgp)
//	report    writes conditions, events, metrics and the journal
//
// Package daemon builds the components, and connects them to the interfaces of this package.
//
// The loop is level-triggered: each pass computes everything from a snapshot, and Set applies the
// difference. Triggers carry no data, so no event can be missed. Until every source has synced, and
// whenever a source fails, the current announcements stay in place. Pod changes that cannot affect
// this node share a pass: see bystander.go.
//
// # Adding a way to announce
//
// Write a package below speaker. If one elected node announces each address, implement Speaker, and
// add it to Options.Speakers in daemon/daemon.go. It then gets the same announcements as
// speaker/l2. Leave it out of a dry run, as newSpeakers in daemon/speakers.go does. The reports
// read the announced addresses only from speaker/l2, so add it to daemon/status.go too.
//
// For another way to advertise routes, declare a config.Backend with its capabilities
// (pkg/config/capability.go). Implement Router and the other methods of the backend interface in
// daemon/routers.go. Then build it in newSpeakers.
//
// In both cases, list the package's imports in test/imports.
package announcer

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/takeover"
)

// A Source is the observe stage. It provides the state of the cluster, the gossip and this node's
// interfaces.
type Source interface {
	// Inputs returns the observed state, or an error while any part of it is unknown. After an
	// error, the current announcements stay in place.
	Inputs() (selfstate.Inputs, error)
}

// A Speaker announces addresses by layer 2. Set makes it announce exactly the addresses in want.
// Set is idempotent, and Set(ctx, nil) withdraws everything. It withdraws before it announces, and
// continues after an error.
type Speaker interface {
	Set(ctx context.Context, want []plan.Announcement) error

	// Answering returns the addresses for which the speaker responds to ARP or NDP, sorted. It
	// includes addresses that are being handed over.
	Answering() []plan.Announcement
}

// A Router advertises routes by BGP. Set makes it maintain a session with each peer in want, and
// advertise exactly that peer's routes. Set never blocks on a peer, even if the peer is down or
// hangs. The state of the sessions is reported through the status instead.
type Router interface {
	Set(want []plan.Peering)

	// Leave shuts down all sessions gracefully, so that no packet is lost. It returns when that is
	// done or ctx is cancelled. Set has no effect afterwards.
	Leave(ctx context.Context)
}

// Pass is the result of one reconcile pass.
type Pass struct {
	// Snapshot, Verdicts and Orders are the decision in effect. If the pass failed before the
	// election, they are carried over from the previous pass. They are zero before the first
	// election.
	Snapshot plan.Snapshot
	Verdicts []plan.Verdict
	Orders   []takeover.Order

	Changes []plan.Change   // ownership changes since the previous pass
	Lost    []plan.Change   // the changes by which this node lost an address that it announced
	Gained  []takeover.Gain // the newly won addresses that this node has started to announce

	ReadyAt         time.Time           // when this node's settling (hold-down) ends: see settling.Result
	Waiting         map[netip.Addr]bool // the new addresses for which kube-proxy may have no rules yet
	Untested        []netip.AddrPort    // TCP probe targets for those addresses: see Options.Forwarded
	KubeletsToProbe []string            // the nodes whose kubelets are to be probed
	ServicesToProbe []netip.AddrPort    // the Services to probe, to learn whether this node forwards
	SysctlsOff      []string            // the disabled forwarding sysctls that affect an address here

	// OthersDue is the time by which the other nodes should have recovered from this node's last
	// carrier loss. Until then they may be unreachable only because a switch has rebooted.
	OthersDue time.Time

	Err     error // from the source or the speakers
	Started time.Time
	Took    time.Duration
}

func (p Pass) outcome() plan.Outcome { return plan.Outcome{Snapshot: p.Snapshot, Verdicts: p.Verdicts} }

// Options contains the dependencies of an Announcer. Pods, AfterPass, KeepsAddresses, Forwarded,
// DatapathStarted, BeforeSpeaking, History, Remember, Boot and RememberBoot are optional.
type Options struct {
	Source   Source
	Speakers []Speaker
	Router   Router

	// Trigger requests a reconcile pass. It should have a capacity of 1 and non-blocking senders,
	// so that triggers are coalesced.
	Trigger <-chan struct{}

	// Pods provides the changes that may not need a pass at once.
	Pods PodChanges

	// Publish gossips this announcer's state. It is called after each election and when the
	// announcer stops. It must not block.
	Publish func(detector.State)

	// AfterPass is called after every pass, in the loop's goroutine. It must not block or modify the
	// Pass.
	AfterPass func(Pass)

	// KeepsAddresses is called when the announcer stops. It reports whether the node should keep
	// its addresses while other nodes stand in by proxy ARP. If it is nil, the addresses are handed
	// over.
	KeepsAddresses func() bool

	// Forwarded returns the addresses from the last Pass.Untested for which a TCP probe has
	// succeeded. It must not block. If it is nil, new addresses do not wait for kube-proxy.
	Forwarded func() map[netip.Addr]bool

	// DatapathStarted reports whether the nftables rules have been reconciled with a pass given to
	// AfterPass. It must not block, and a pass must be triggered when it becomes true. It is nil if
	// the nftables rules are disabled.
	DatapathStarted func() bool

	// BeforeSpeaking is called in every pass, with its Snapshot, Verdicts and Changes, before any new
	// address is announced. It may delay the pass briefly.
	BeforeSpeaking func(Pass)

	// History lists this node's earlier starts and stops, which determine its settling (hold-down)
	// time. Remember persists each new version, and must not block.
	History  settling.History
	Remember func(settling.History)

	// Boot is the stored record of this node's last boot, which determines whether it delays its BGP
	// routes. RememberBoot persists each new version, and must not block.
	Boot         settling.BootRecord
	RememberBoot func(settling.BootRecord)

	Log *slog.Logger
}

// Announcer runs the reconcile loop of one node.
type Announcer struct {
	o Options

	// The health, plan and takeover stages.
	selfState *selfstate.State
	planner   plan.Planner
	takeover  takeover.State

	self      selfstate.SelfState // this node's phase and rank, from the last step of selfState
	repeatNow bool                // the last pass changed this node's rank, so the next pass follows immediately
	last      Pass
	log       passLog

	datapathDeadline time.Time // when the wait for the nftables rules ends; zero before the first election
}

// New returns an Announcer. Call Run to start it.
func New(o Options) *Announcer {
	if o.AfterPass == nil {
		o.AfterPass = func(Pass) {}
	}
	if o.BeforeSpeaking == nil {
		o.BeforeSpeaking = func(Pass) {}
	}
	if o.Remember == nil {
		o.Remember = func(settling.History) {}
	}
	if o.RememberBoot == nil {
		o.RememberBoot = func(settling.BootRecord) {}
	}
	return &Announcer{o: o, selfState: selfstate.New(time.Now(), o.History, o.Boot), log: passLog{Logger: o.Log}}
}

// Run runs a reconcile pass on every trigger and deadline until ctx is cancelled. It then hands
// over this node's addresses, which takes at most two seconds, withdraws the remaining addresses,
// and closes the BGP sessions. The gossip must keep running until Run returns.
func (a *Announcer) Run(ctx context.Context) error {
	// A pass is never cancelled halfway, because the handover starts from its result.
	uncancelled := context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		a.awaitPass(ctx, a.pass(uncancelled))
	}
	return a.leave(uncancelled)
}

// awaitPass returns when the next pass is needed, at the latest at due, or when ctx is cancelled.
func (a *Announcer) awaitPass(ctx context.Context, due time.Time) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.o.Trigger:
			return
		case <-time.After(time.Until(due)):
			return
		case <-a.o.Pods.Trigger:
		}
		if !a.letPodChangesWait() {
			return
		}
		if deadline := a.bystanderDeadline(); deadline.Before(due) {
			due = deadline
		}
	}
}
