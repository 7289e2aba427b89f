// Package status reports the result of each reconcile pass to users. It has three parts, none of
// which can delay an announcement:
//
//   - Status serves /healthz, /readyz, /metrics and /debug/plan. Read status.go first. A new
//     metric goes into a collect method; see metrics.go.
//   - Conditions maintains the Announced condition of Services. condition.go computes its
//     content, and condition_queue.go queues the changes. pending.go debounces them,
//     condition_schedule.go orders them, and condition_writer.go sends them to the API server.
//     reminders.go repeats Warnings. unannounced.go derives the metrics of the critical alert from
//     the same states.
//   - Events writes Kubernetes events on Services.
//
// The condition is patched by UID and without a resourceVersion, so unrelated edits of a Service
// cause no conflict. The owner of a Service's first address writes it, and repairs writes that
// arrive out of order. The owner of any other address writes only when a conflict for that address
// starts or ends. The controller removes a late write from a Service that it has released.
//
// The debug pages are defined in package debugapi.
package status

import (
	"log/slog"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/scrapeauth"
)

// Pass is the result of one reconcile pass.
type Pass announcer.Pass

// known reports whether p contains a cluster snapshot, which is the case from the first election
// on.
func (p Pass) known() bool { return p.Snapshot.Node != "" }

// Options contains the data sources of a Status. All fields are required unless noted. The
// functions return the current state, and may be called from any goroutine.
type Options struct {
	Node    string
	Version string

	Document     func() string            // the text of the active configuration
	ConfigError  func() error             // why the newest configuration was rejected, or nil
	NeedsRestart func() []string          // the changes that take effect only after a restart
	Unreachable  func() []string          // the resources that cannot be read from the API server, sorted
	LeftOut      func() map[string]string // the interfaces that are never used for announcements, with the cause
	Answering    func() []plan.Announcement
	Unannounced  func() map[netip.Addr]Outage // see Conditions.Unannounced
	Gossip       func() Gossip
	Layer2       func() Layer2
	BGP          func() []BGPSession
	Host         func() []HostLink
	Conntrack    func() debugapi.Conntrack
	Outages      func() []debugapi.Outage
	History      http.Handler  // serves the journal
	ObserveOnly  bool          // dry run: decisions are not applied
	Reloads      func() uint64 // how often FRR was reconfigured

	// Datapath and Traffic are nil if the nftables rules are disabled. Traffic reads the counters
	// from the kernel.
	Datapath func() *debugapi.Datapath
	Traffic  func() debugapi.Traffic

	VirtualMachine bool // the node runs under a hypervisor

	Stopping <-chan struct{} // closed when the announcer begins to exit

	// ReviewToken decides whether a client outside loopback may read the metrics.
	ReviewToken scrapeauth.Reviewer

	// Routes and DebugRoutes are additional handlers for the public and the debug port, by pattern.
	Routes, DebugRoutes map[string]http.Handler

	// Moved is called when this node has lost an address, and when a speaker has started to
	// announce a newly won address. It must not block.
	Moved func(Note)

	Log *slog.Logger
}

// Note is a change of an address's owner, with the affected Services.
type Note struct {
	plan.Change
	Services []string // namespace/name of the Services that use the address
}

// Status stores the result of the last reconcile pass, and serves health checks, metrics and debug
// pages from it.
type Status struct {
	o          Options
	startedAt  time.Time
	last       atomic.Pointer[Pass]
	membership membership
	registry   *prometheus.Registry
	counters   counters
	moves      moves
}

// New returns a Status with its metrics registered. It is not ready until it has observed a
// reconcile pass.
func New(o Options) *Status {
	s := &Status{o: o, startedAt: time.Now()}
	s.last.Store(&Pass{})
	s.register()
	return s
}

// Observe records p as the latest reconcile pass, updates the counters, and reports this node's
// moves. It does not block. The caller must not modify p afterwards.
func (s *Status) Observe(p Pass) {
	s.counters.count(p)
	s.moves.note(s.last.Load(), p)
	s.publishMoves(p)
	if p.known() {
		s.membership.observe(p.Snapshot)
	}
	s.last.Store(&p)
}

// publishMoves calls Options.Moved for each address that this node has lost or started to announce
// in p, and records the duration of takeovers.
func (s *Status) publishMoves(p Pass) {
	for _, c := range p.Lost {
		s.o.Moved(Note{c, servicesOf(p.Verdicts, c.Address)})
	}
	for _, gain := range p.Gained {
		if gain.From == gain.To {
			continue // only the interfaces have changed
		}
		s.o.Moved(Note{gain.Change, servicesOf(p.Verdicts, gain.Address)})
		if gain.From != "" {
			s.counters.takeover.Observe(p.Started.Add(p.Took).Sub(gain.Since).Seconds())
		}
	}
}

// servicesOf returns the namespace/name of each Service that uses address. verdicts must be sorted
// by address.
func servicesOf(verdicts []plan.Verdict, address netip.Addr) []string {
	i, found := plan.FindVerdict(verdicts, address)
	if !found {
		return nil
	}
	return verdicts[i].Services
}
