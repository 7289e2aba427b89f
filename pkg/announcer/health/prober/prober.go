// Package prober sends the announcer's probes. It owns the sockets, timers and rate limits, and
// leaves the evaluation to pure packages such as healthcheck. It needs only the NET_RAW capability.
// Read prober.go first.
//
// Prober runs the checks of package healthcheck, which also defines the terms. It takes the result
// of each reconcile pass, produces findings about this node's interfaces and about unresponsive
// nodes, and ends holds. It probes as a client would: with ARP or NDP, with SYNs sent to a node's
// MAC, and with TCP connections.
//
// TCP opens every connection that tests a port of a kubelet, a pod or a Service. tcp.go defines all
// rates and timeouts. A Watch repeats such probes for a set of targets. The pings of package
// detector use their own socket, and are not limited here. The controller does not use this
// package, because its probe is meant as an independent second opinion.
package prober

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
)

// Options configures a Prober. All fields are required, and the functions must be safe for
// concurrent use.
type Options struct {
	Sockets l2.Sockets // interface index 0 means all interfaces
	TCP     *TCP

	Links       func() (*links.Table, error)
	ReversePath func(link string) int              // the effective rp_filter; negative if unknown
	Kubelet     func(node string) netip.AddrPort   // the kubelet's address; invalid if unknown
	Pods        func(node string) []netip.AddrPort // the TCP endpoints of the node's pods
	Answering   func() []plan.Announcement         // this node's current layer 2 announcements

	ForwardingOff func(link string) plan.Sysctls // see plan.Link

	// ReadyPods returns the ready endpoints of a Service's TCP port, in the same order on every
	// node.
	ReadyPods func(service string, port uint16) []plan.Endpoint

	Release     func(node string, why detector.ReleaseReason) // ends a node's hold, so that its IPs fail over
	Notify      func()                                        // called when the findings change; must not block
	GoneChanged func()                                        // called when the result of Gone changes; must not block
	Log         *slog.Logger
}

// decision is the input and result of one reconcile pass of the announcer.
type decision struct {
	plan.Snapshot
	verdicts []plan.Verdict
}

// ownAddresses returns the addresses of the local Node.
func (d *decision) ownAddresses() []netip.Addr { return d.addressesOf(d.Node) }

// addressesOf returns the addresses of the named Node, or nil if it does not exist.
func (d *decision) addressesOf(node string) []netip.Addr {
	if i := slices.IndexFunc(d.Nodes, func(n plan.Node) bool { return n.Name == node }); i >= 0 {
		return d.Nodes[i].Addresses
	}
	return nil
}

// A Prober runs the health checks of other nodes and of this node's interfaces. It is safe for
// concurrent use.
type Prober struct {
	o        Options
	last     atomic.Pointer[decision] // the newest decision; nil before the first
	unread   atomic.Bool              // Run has not applied last yet
	checking chan struct{}            // has one element for each request that ServeHTTP is serving

	mu       sync.Mutex
	conns    map[int]*linkConn                  // by interface index
	findings map[int]plan.Findings              // by interface index
	gone     map[string]healthcheck.GoneFinding // by node
	standIns map[standInKey]bool                // the IPs for which this node does proxy ARP

	forwardingOff map[int]plan.Sysctls // by interface index
}

// standInKey identifies an IP on an interface, in the short form that hellos use.
type standInKey struct {
	link    int // the interface index
	address note
}

// New returns a Prober. It sends nothing until both Run and Observe have been called.
func New(o Options) *Prober {
	return &Prober{o: o, checking: make(chan struct{}, maxRequests), conns: map[int]*linkConn{}, findings: map[int]plan.Findings{}}
}

// Observe stores the snapshot and election results of a reconcile pass, from which Run chooses its
// probes. It does not block.
func (p *Prober) Observe(s plan.Snapshot, verdicts []plan.Verdict) {
	if s.Node != "" {
		p.last.Store(&decision{s, verdicts})
		p.unread.Store(true)
	}
}

// Annotate returns a copy of s with the probe findings and forwarding sysctls added to this node's
// interfaces. Before the first Observe, the findings come from other members' reports. Otherwise a
// restart would move IPs back to a dead interface.
func (p *Prober) Annotate(s plan.Snapshot) plan.Snapshot {
	starting := p.last.Load() == nil
	if starting {
		p.readSysctls(s.Links)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.Links = slices.Clone(s.Links)
	for i, l := range s.Links {
		if starting {
			lan := healthcheck.DescribeLAN(s, l)
			p.findings[l.Index] = plan.Findings{Unheard: lan.Reported && !healthcheck.FailureReportRefuted(s, l), NoStandIn: lan.NoStandIn}
		}
		s.Links[i].Findings = p.findings[l.Index]
		s.Links[i].ForwardingOff = p.forwardingOff[l.Index]
	}
	return s
}

// Run sends probes until ctx is done. It always returns nil.
func (p *Prober) Run(ctx context.Context) error {
	r := &runState{Prober: p, links: map[int]*link{}, unplugged: map[int]*healthcheck.LinkMonitor{}, checks: newCheckSet()}
	defer r.updateLinks(nil)
	defer r.checks.running.Wait()
	tick := time.NewTicker(healthcheck.TickInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case finish := <-r.checks.done:
			r.applyDecision(time.Now()) // the node may have rejoined during the probe round
			finish()
			r.actOnGone()
		case <-tick.C:
			r.tick(ctx)
		}
	}
}

// runState is the state that only the goroutine of Run uses.
type runState struct {
	*Prober
	decision *decision // without its verdicts, which take megabytes in a big cluster

	links     map[int]*link                    // the interfaces that could carry a Service IP, by index
	unplugged map[int]*healthcheck.LinkMonitor // the monitors of interfaces without a carrier, by index
	checks    *checkSet

	sysctlsRead time.Time // when refreshSysctls last read them
}

// applyDecision updates the monitored interfaces and the checks if Observe has stored a new
// reconcile result. In any case it advances the node checks to now.
func (r *runState) applyDecision(now time.Time) {
	if r.unread.Swap(false) {
		d := r.last.Load()
		r.decision = &decision{Snapshot: d.Snapshot}
		r.updateLinks(plan.UsedLinks(d.verdicts))
		r.checks.update(d)
	}
	for _, v := range r.checks.nodeChecks {
		v.Update(now, v.view)
	}
}

// tick does the prober's periodic work: it probes the neighbours on every interface, publishes the
// findings, and starts the probe rounds that are due.
func (r *runState) tick(ctx context.Context) {
	now := time.Now()
	findings := map[int]plan.Findings{}
	r.applyDecision(now)
	for index, l := range r.links {
		r.stepLink(now, l)
		findings[index] = l.findings
	}
	if r.decision != nil {
		r.publish(findings)
		r.refreshSysctls(now)
		r.startNodeRounds(ctx, now)
		r.actOnGone()
		r.startRounds(ctx, now)
		r.startPeerRound(ctx, now)
	}
}

// publish makes the findings, keyed by interface index, and this node's stand-in IPs visible to
// other goroutines. It triggers a reconcile pass if a finding has changed.
func (r *runState) publish(findings map[int]plan.Findings) {
	standsIn := r.standsInFor()
	r.mu.Lock()
	before := r.findings
	r.findings = findings
	r.standIns = standsIn
	r.mu.Unlock()
	differs := func(index int) bool { return !reflect.DeepEqual(before[index], findings[index]) }
	indexes := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(findings))
	if slices.ContainsFunc(indexes, differs) {
		r.o.Notify()
	}
}

// standsInFor returns the set of IPs, per interface, for which this node responds to ARP or NDP
// with another node's MAC.
func (r *runState) standsInFor() map[standInKey]bool {
	if !r.checks.standsIn {
		return nil
	}
	out := map[standInKey]bool{}
	for _, a := range r.o.Answering() {
		for _, l := range a.Links {
			out[standInKey{l.Index, noteOf(a.Address)}] = a.OwnerMACs != nil && a.Action != plan.Yield
		}
	}
	return out
}

// connOf returns the packet sockets of an interface, or nil if they are not open.
func (p *Prober) connOf(l plan.Link) *linkConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conns[l.Index]
}
