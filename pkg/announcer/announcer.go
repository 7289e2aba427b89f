// Package announcer is the announcer's loop. Facts about the cluster and this node come in from a
// Source, and the whole wanted state goes out to the speakers and the router. Read pass.go first.
//
// A pass is one reconciliation. The loop runs one when a source kicks it, or at the first time that
// a stage has asked for, and decides nothing itself. A pass has six stages, each in a directory:
//
//	observe   What do the API server and the kernel say?
//	health    Which nodes are alive, and how does this node rank (health/selfstate)?
//	plan      Who owns which address, and which routes go to which router? It uses election.
//	takeover  May this node answer for an address now?
//	speaker   What goes on the wire, by ARP and NDP (speaker/l2) or by BGP (speaker/bgp)?
//	report    What do users see in conditions, events, metrics and the journal?
//
// Package daemon builds the parts, and connects them to the interfaces of this package.
//
// Each pass computes everything from a snapshot, and Set applies the difference. Only a kick without
// data travels back, so no event can be missed. Unknown is not empty: until every source has synced,
// and whenever one fails, what is announced stays announced.
//
// # Adding a way to announce
//
// Write a package below speaker. If one elected node announces each address, implement Speaker, and
// add it to Options.Speakers in daemon/daemon.go. It then gets the same announcements as speaker/l2.
// Leave it out of a dry run, as newSpeakers in daemon/speakers.go does. The reports ask only
// speaker/l2 what is answered, so add it to daemon/status.go too.
//
// If it is another way to give routes to routers, declare a config.Backend with its capabilities
// (pkg/config/capability.go). Implement Router, and the further methods that daemon/routers.go
// asks of a backend. Then build it in newSpeakers.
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

// A Source is the stage "observe". It knows the state of the cluster, the gossip and this node's links.
type Source interface {
	// Facts returns the current state, or an error while any part of it is
	// not known: then what is announced stays announced.
	Facts() (selfstate.Facts, error)
}

// A Speaker makes the network agree with want: it announces every address in
// want and nothing else. Set is idempotent, and Set(ctx, nil) withdraws
// everything. It withdraws before it announces, and goes on past an error.
type Speaker interface {
	Set(ctx context.Context, want []plan.Announcement) error

	// Answering returns the addresses that the speaker answers for, sorted;
	// those being handed over included.
	Answering() []plan.Announcement
}

// A Router makes the BGP routers agree with want: each has a session, and gets its routes and no
// others. Set never waits for a router, not even one that is down or hangs. The state of the
// sessions is reported through the status instead.
type Router interface {
	Set(want []plan.Peering)

	// Leave ends all sessions, so that no packet is lost, and returns when that
	// is done or ctx ends. Set has no effect afterwards.
	Leave(ctx context.Context)
}

// Pass is the outcome of one pass.
type Pass struct {
	// Snapshot, Verdicts and Orders are the active decision. If the pass failed before it could
	// decide, they are those of the last pass that did, and zero before the first.
	Snapshot plan.Snapshot
	Verdicts []plan.Verdict
	Orders   []takeover.Order

	Changes []plan.Change   // since the previous pass; none at rest
	Lost    []plan.Change   // the changes by which this node lost an address that it answered for
	Gained  []takeover.Gain // the won addresses that this node began to answer for in this pass

	ReadyAt         time.Time           // when this node's settling ends: see settling.Result
	Waiting         map[netip.Addr]bool // the new addresses that kube-proxy may not know yet
	Untested        []netip.AddrPort    // where to probe those addresses: see Options.Forwarded
	KubeletsToProbe []string            // the nodes whose kubelets are to be probed
	ServicesToProbe []netip.AddrPort    // the Services to probe, to learn whether this node forwards
	SysctlsOff      []string            // the forwarding sysctls that stop an address here

	// OthersDue is when the other nodes should be back from the outage that this node's own
	// link has last recovered from. Until then their silence may be a switch's reboot.
	OthersDue time.Time

	Err     error // of the source or of speakers
	Started time.Time
	Took    time.Duration
}

func (p Pass) outcome() plan.Outcome { return plan.Outcome{Snapshot: p.Snapshot, Verdicts: p.Verdicts} }

// Options is what an Announcer is made of. Observe, Stays, Forwarded, History,
// Remember and TableStarted are optional.
type Options struct {
	Source   Source
	Speakers []Speaker
	Router   Router

	// Kicks asks for a pass soon. It should have a capacity of 1 and senders that never wait, so
	// that any number of kicks cause one pass.
	Kicks <-chan struct{}

	// Publish gossips this announcer's state. It is called in every pass that decides, and when
	// the announcer stops. It must not block.
	Publish func(detector.State)

	// Observe is called after every pass, in the loop's goroutine. It must not
	// block, nor change what it gets.
	Observe func(Pass)

	// KeepsAddresses is called when the announcer stops. It tells whether the machine is to keep its
	// addresses while other nodes stand in. If it is nil, the addresses are handed over.
	KeepsAddresses func() bool

	// Forwarded returns those addresses of the last Pass.Untested to which a connection has worked.
	// It must not block. If it is nil, no new address waits for kube-proxy.
	Forwarded func() map[netip.Addr]bool

	// TableStarted tells whether the nftables table has followed a pass that Observe got. It must not
	// block, and a kick must follow when it turns true. It is nil if there is no table.
	TableStarted func() bool

	// History has this node's earlier starts and stops, for its settling. Remember stores each
	// new version, and must not block.
	History  settling.History
	Remember func(settling.History)

	Log *slog.Logger
}

// Announcer is the loop.
type Announcer struct {
	o Options

	// The three stages that decide.
	selfState *selfstate.State
	planner   plan.Planner
	takeover  takeover.State

	self      selfstate.SelfState // this node's phase and rank, from the last step of selfState
	repeatNow bool                // the last pass has changed this node's rank, so the next one follows at once
	last      Pass
	log       passLog

	tableDeadline time.Time // when the wait for the nftables table ends; zero before the first decision
}

// New returns an Announcer that does nothing before Run.
func New(o Options) *Announcer {
	if o.Observe == nil {
		o.Observe = func(Pass) {}
	}
	if o.Remember == nil {
		o.Remember = func(settling.History) {}
	}
	return &Announcer{o: o, selfState: selfstate.New(time.Now(), o.History), log: passLog{Logger: o.Log}}
}

// Run runs a pass whenever it is kicked or the last pass has asked for one, until ctx ends. Then it
// hands its addresses over, which takes two seconds at most, withdraws what is left and returns.
// The gossip must go on until then.
func (a *Announcer) Run(ctx context.Context) error {
	// A pass is never cancelled halfway, because the hand-over starts from its result.
	uncancelled := context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		next := a.pass(uncancelled)
		select {
		case <-ctx.Done():
		case <-a.o.Kicks:
		case <-time.After(time.Until(next)):
		}
	}
	return a.leave(uncancelled)
}
