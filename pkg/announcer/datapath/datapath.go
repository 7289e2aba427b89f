// Package datapath maintains the announcer's nftables rules. They provide these features:
//
//   - Connections survive a planned move of their Service IP: the former owner lingers (connection
//     draining), and the new owner relays their packets to it.
//   - Source ranges hold at every port of a Service.
//   - New connections avoid pods on dead nodes.
//   - A Service IP responds to ping, and rejects connections to closed ports.
//   - Replies leave through the gateway of the interface on which the request arrived.
//   - A pod's outgoing traffic is SNATed to its Service's IP (egress).
//   - The traffic to each Service IP is counted.
//
// With Cilium, package tcx brings packets to the rules for the first two features. With Calico in
// eBPF mode, it does so for source ranges.
//
// A Reconciler takes the snapshot and the verdicts of each reconcile pass, computes the desired
// table with package decide, and has a Kernel write the table and its routes. Read datapath.go
// first, then rules.go, which lists the parts.
//
// The Reconciler has its own goroutine, because an nftables transaction may wait for one of
// kube-proxy's. Every node has entries for every address, so no move waits for nftables. The
// exceptions are a process's first BGP routes, and a planned move with Cilium: see Started and
// AwaitProgram. Nothing is gossiped: a new process reads the
// lingering nodes back from the kernel.
//
// A move writes only the set elements of its address, and amend.go also computes only those. Rules
// check that a packet is the first of its connection before any set lookup, so later packets cause
// no lookup, except for counting and on a gateway's interface.
//
// Each feature is an independent part, with its own sets and chains. If a write fails,
// nft.Table.Try tests each part separately, and the parts that the kernel rejects are omitted and
// reported. A new part needs one function, and one line in rules.parts. docs/reference/nftables.nft
// shows the result.
package datapath

import (
	"context"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

const (
	maintainInterval = 2 * time.Second

	// A lingering node that is not a gossip member is pinged every pingInterval. It counts as
	// unreachable after missing missedPingThreshold pings in a row.
	pingInterval        = 100 * time.Millisecond
	missedPingThreshold = 5
)

// Host gives access to a node's nftables rules, routes and conntrack table. Kernel implements it,
// and documents the methods.
type Host interface {
	Inherit(now time.Time) ([]decide.Entry, error)
	Set(now time.Time, want decide.Table) error
	Amend(now time.Time, want decide.Table, changed []decide.Entry) error
	Maintain(now time.Time) error
	Limits() Limits
	Deletions() int
	Connections(ctx context.Context, addresses []netip.Addr, links []string) (map[netip.Addr]int, error)
	FlushFlows(ctx context.Context, targets []decide.Target) error
	FlushClosed(ctx context.Context, addresses map[netip.Addr]bool) error
	Traffic() (debugapi.Traffic, error)
}

// Pinger sends pings. Replies returns the addresses that have replied since its last call.
type Pinger interface {
	Request(to netip.Addr)
	Replies() []netip.Addr
}

// Options contains the dependencies of a Reconciler. Pinger, Stopping and LastStop are optional.
type Options struct {
	Host   Host
	Pinger Pinger // if nil, a node lingers only while it is a gossip member
	Dead   DeadOptions
	Notify func() // called when Started or EgressWorks changes; must not block
	Log    *slog.Logger

	// Stopping is closed at SIGTERM. Run continues until the addresses have been handed over.
	Stopping <-chan struct{}

	// LastStop is when the node's previous announcer stopped cleanly. It is zero after a crash.
	LastStop time.Time
}

// Reconciler keeps the nftables rules in sync with the announcer's plan.
type Reconciler struct {
	o       Options
	dead    *deadWatcher
	counter *connectionCounter

	wake    chan struct{} // notifies Run of a new pass
	written chan struct{} // notifies flushDeadFlows of a write
	stepped chan struct{} // notifies AwaitProgram of the end of a step
	moved   chan struct{} // notifies flushClosedFlows of additions to toFlush

	// Only Run's goroutine uses these.
	plan      decide.Plan
	snapshot  plan.Snapshot
	history   decide.History        // nil before the first plan
	unwatched map[string]netip.Addr // lingering nodes that are not members, with the IP to ping
	misses    map[string]int        // their consecutive missed pings, including the one in flight
	deletions int                   // Host.Deletions after the last write

	nextStep     time.Time // when the next step is due; zero if none is
	wholeStepDue time.Time // zero unless the last step was partial

	mu        sync.Mutex
	pending   *pass               // the newest pass, until Run takes it
	amendment *pass               // the newest partial election since that pass, until Run takes it
	applying  bool                // Run has taken either, and has not written its table yet
	verdicts  []plan.Verdict      // from the last pass; see isReused
	table     decide.Table        // the last table passed to Host.Set
	node      string              // this node's name; empty before the first write
	err       error               // error of the last write
	limits    Limits              // after the last write
	toFlush   map[netip.Addr]bool // the addresses whose closed connections are still to be deleted
}

type pass struct {
	snapshot plan.Snapshot
	verdicts []plan.Verdict
}

// New returns a Reconciler that does nothing before Run.
func New(o Options) *Reconciler {
	return &Reconciler{
		o: o, dead: newDeadWatcher(o.Dead, o.Log), counter: newConnectionCounter(o.Host, o.Log),
		wake: newSignal(), written: newSignal(), stepped: newSignal(), moved: newSignal(),
		misses: map[string]int{}, toFlush: map[netip.Addr]bool{},
	}
}

// Observe hands the snapshot and the verdicts of a reconcile pass to Run, which updates the
// nftables rules. It does not block. Until the first non-empty snapshot, the rules of a previous
// process stay unchanged.
func (rec *Reconciler) Observe(s plan.Snapshot, verdicts []plan.Verdict) {
	if s.Node == "" {
		return
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.dead.observe(s)
	if !isReused(verdicts, rec.verdicts) {
		rec.pending = &pass{s, verdicts}
		rec.amendment = nil
		rec.verdicts = verdicts
		signal(rec.wake)
	}
}

// isReused reports whether verdicts is the very slice of the last pass. plan.Planner returns that
// slice again only while its input is unchanged. An empty slice proves nothing.
func isReused(verdicts, last []plan.Verdict) bool {
	return len(verdicts) > 0 && len(last) > 0 && &verdicts[0] == &last[0]
}

// newSignal returns a channel for signal, which coalesces the notifications that nobody has received.
func newSignal() chan struct{} { return make(chan struct{}, 1) }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run updates the nftables rules after each observed reconcile pass, until ctx is cancelled. It
// applies a pending pass before it returns, and leaves the rules in place.
func (rec *Reconciler) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for _, task := range []func(context.Context){rec.counter.run, rec.dead.run, rec.flushDeadFlows, rec.flushClosedFlows} {
		tasks.Go(func() { task(ctx) })
	}
	maintain := time.NewTicker(maintainInterval)
	defer maintain.Stop()
	var deadline, nextPing <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			rec.applyPending()
			return nil
		case <-rec.wake:
			rec.applyPending()
		case <-rec.dead.changed:
			rec.takePending() // there may be no plan yet
			rec.step()
		case <-deadline:
			rec.stepAtDeadline()
		case <-nextPing:
			nextPing = nil
			if rec.pingUnwatched() {
				rec.step()
			}
		case <-maintain.C:
			rec.recordWrite(rec.o.Host.Maintain(time.Now()))
		}
		if runs := rec.programDrains(); runs != rec.plan.ProgramRuns() { // starts the notes, or records their gap
			rec.plan = rec.plan.WithProgram(runs)
			rec.step()
		}
		deadline = nil
		if !rec.nextStep.IsZero() {
			deadline = time.After(time.Until(rec.nextStep))
		}
		if nextPing == nil && len(rec.unwatched) > 0 {
			nextPing = time.After(pingInterval)
		}
	}
}

// applyPending updates the nftables rules from the queued pass and amendment, if there are any.
func (rec *Reconciler) applyPending() {
	passed, replaced := rec.takePending()
	switch {
	case passed:
		rec.step()
	case replaced != nil:
		rec.stepSubset(*replaced)
	}
}

// stepAtDeadline runs the step that is due at rec.nextStep.
func (rec *Reconciler) stepAtDeadline() {
	now := time.Now()
	if !rec.wholeStepDue.IsZero() && !now.Before(rec.wholeStepDue) {
		rec.step()
		return
	}
	rec.stepSubset(rec.plan.Only(rec.history.Due(now)))
}

// takePending updates rec.plan from the latest pass queued by Observe, and from the latest amendment
// since then. passed reports whether a pass was queued. replaced is the subset of the plan that the
// amendment has replaced, or nil if none was queued.
func (rec *Reconciler) takePending() (passed bool, replaced *decide.Plan) {
	rec.mu.Lock()
	p, amendment := rec.pending, rec.amendment
	rec.pending, rec.amendment = nil, nil
	rec.applying = p != nil || amendment != nil
	rec.mu.Unlock()
	if p != nil {
		rec.usePass(p)
	}
	if amendment != nil {
		subset := decide.NewPlan(amendment.snapshot, amendment.verdicts)
		replaced = new(rec.plan.Only(subset.Addresses()))
		rec.plan.Amend(subset)
	}
	return p != nil, replaced
}

// usePass computes rec.plan from a reconcile pass. The first time, it also restores the connection
// draining history from the nftables table of a previous process.
func (rec *Reconciler) usePass(p *pass) {
	rec.snapshot = p.snapshot
	rec.plan = rec.plan.Next(p.snapshot, p.verdicts)
	if rec.history == nil {
		left, err := rec.o.Host.Inherit(time.Now())
		if err != nil {
			rec.o.Log.Warn("cannot restore the previous announcer's state, so its draining connections are reset", "err", err)
		}
		rec.history = decide.Restore(p.snapshot, left).WithKeptRoutes(time.Now(), rec.plan, rec.o.LastStop)
	}
}

// step advances the connection draining history, and writes the resulting nftables table unless it
// is already in the kernel. After a partial step it always writes, to correct any mistake.
func (rec *Reconciler) step() {
	now, before := time.Now(), rec.history
	rec.history = before.Step(now, rec.plan, rec.silentNodes())
	writtenWhole := rec.node != "" && rec.err == nil && rec.wholeStepDue.IsZero()
	rec.wholeStepDue = time.Time{}
	table := decide.Want(rec.plan, rec.history)
	table.Dead = rec.dead.result().Targets
	if !writtenWhole || !reflect.DeepEqual(&table, &rec.table) {
		rec.recordWrite(rec.o.Host.Set(now, table)) // first, so that Report never sees the new table with old limits
	}
	rec.finishStep(table, rec.history.ClosedToFlush(rec.snapshot.Node, before))
}

// silentNodes returns, for each node in rec.unwatched that has been pinged, whether it counts as
// unreachable.
func (rec *Reconciler) silentNodes() map[string]bool {
	silent := map[string]bool{}
	for node, misses := range rec.misses {
		silent[node] = misses > missedPingThreshold
	}
	return silent
}

// finishStep publishes the table that a whole or partial step has written, and starts the work that
// follows from it. toFlush contains the addresses whose closed connections are to be deleted.
func (rec *Reconciler) finishStep(table decide.Table, toFlush map[netip.Addr]bool) {
	rec.nextStep = decide.Earliest(rec.history.Next(), rec.wholeStepDue)
	rec.unwatched = rec.history.Unwatched(rec.snapshot)
	for node := range rec.misses {
		if _, still := rec.unwatched[node]; !still {
			delete(rec.misses, node)
		}
	}
	rec.mu.Lock()
	first := rec.node != rec.snapshot.Node
	rec.table = table
	rec.node = rec.snapshot.Node
	rec.applying = false
	rec.counter.set(rec.countableDrains(), table.Links)
	rec.mu.Unlock()
	if first {
		rec.o.Notify()
	}
	signal(rec.written)
	signal(rec.stepped)
	rec.flushClosedSoon(toFlush)
}

// Started reports whether the first write of the nftables rules has finished, successfully or not.
func (rec *Reconciler) Started() bool {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.node != ""
}

// pingUnwatched pings the nodes that are draining connections but are no longer gossip members. It
// reports whether any of them has missed enough pings to count as unreachable.
func (rec *Reconciler) pingUnwatched() (silent bool) {
	replied := map[netip.Addr]bool{}
	if rec.o.Pinger != nil {
		for _, address := range rec.o.Pinger.Replies() {
			replied[address] = true
		}
	}
	for node, address := range rec.unwatched {
		if replied[address] {
			rec.misses[node] = 0
		}
		if rec.o.Pinger != nil && address.IsValid() {
			rec.o.Pinger.Request(address)
		}
		rec.misses[node]++ // this round's ping counts as missed until its reply arrives
		if rec.misses[node] > missedPingThreshold {
			rec.o.Log.Info("former owner does not reply to pings, so its draining connections are reset", "node", node)
			silent = true
		}
	}
	return silent
}

// recordWrite stores the error and the host's limitations after an nftables write, and logs any
// changes. It notifies the announcer if the result of EgressWorks has changed.
func (rec *Reconciler) recordWrite(err error) {
	limits, worked := rec.o.Host.Limits(), rec.EgressWorks()
	rec.mu.Lock()
	was, known := rec.err, rec.limits
	rec.err = err
	rec.limits = limits
	rec.mu.Unlock()
	if deletions := rec.o.Host.Deletions(); deletions > rec.deletions {
		rec.deletions = deletions
		rec.o.Log.Warn("another program deleted the nftables table, restoring it; if a firewall reload flushed all rules, restart kube-proxy", "table", TableName)
	}
	switch {
	case err != nil && (was == nil || was.Error() != err.Error()):
		rec.o.Log.Warn("cannot update the nftables table or its routes, will retry", "err", err)
	case err == nil && was != nil:
		rec.o.Log.Info("nftables table and routes updated again")
	}
	rec.logLimits(known, limits)
	if rec.EgressWorks() != worked {
		rec.o.Notify()
	}
}

// logLimits logs the limitations that were not known before.
func (rec *Reconciler) logLimits(known, limits Limits) {
	for _, l := range limits.LeftOut {
		if !slices.Contains(known.LeftOut, l) {
			rec.o.Log.Warn("the kernel rejects the nftables rules of one feature, the other features work", "part", l.Part, "cause", l.Cause)
		}
	}
	for _, cause := range limits.Resets {
		if !slices.Contains(known.Resets, cause) {
			rec.o.Log.Warn("some draining connections end early", "cause", cause.String())
		}
	}
	switch {
	case limits.ProgramRuns && !known.ProgramRuns:
		rec.o.Log.Info("the eBPF program runs ahead of the network plugin's")
	case limits.ProgramError != "" && limits.ProgramError != known.ProgramError: // no warning, since kube-proxy may be in use
		rec.o.Log.Info("the eBPF program does not run; without kube-proxy, node ports ignore source ranges, and with Cilium, moves reset connections",
			"cause", limits.ProgramError)
	}
}
