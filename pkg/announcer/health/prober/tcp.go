package prober

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
)

// Kind is the purpose of a TCP probe. Each Kind has its own rate limit and timeout.
type Kind uint8

// The kinds of probe. The first three and the last two are sent by TCP.Start, with targets that the
// caller chooses for each round. The others repeat for a set of targets: see TCP.Watch.
const (
	NodeBaseline     Kind = iota // Is the kubelet reachable on a node whose announcer runs?
	AwayNode                     // Do the kubelet or pods respond on a node whose announcer is down or exiting? This may end a hold.
	DeadPod                      // Does a pod respond although its node is considered dead?
	NewAddress                   // Has the local kube-proxy installed rules for a new IP?
	Forwarding                   // Does this node forward again after a reboot?
	AwaitedKubelet               // Is a node up although its announcer has not started yet?
	RequestedPod                 // Does a Service's pod respond? Requested by a user through debugapi.CheckPath.
	MissingAnnouncer             // Does an announcer run on a node that is not a member? This affects only readiness.
	kinds
)

// limit bounds the probes of one Kind.
type limit struct {
	perSecond rate.Limit
	burst     int           // connections that may start at once
	timeout   time.Duration // of one connection, from when it starts
}

// limits returns the rate limit and timeout for each Kind of TCP probe. Each Kind has its own token
// bucket, so different kinds never delay each other.
func limits() [kinds]limit {
	return [kinds]limit{
		// Eight kubelets in each healthcheck.TickInterval.
		NodeBaseline: {perSecond: 32, burst: 8, timeout: healthcheck.ProbeTimeout},
		// Eight failing nodes in each healthcheck.TickInterval, with 20 connections to each.
		AwayNode: {perSecond: 640, burst: 160, timeout: healthcheck.ProbeTimeout},
		// 64 dead nodes in each decide.DeadProbeInterval, with five connections to each.
		DeadPod: {perSecond: 800, burst: 320, timeout: healthcheck.ProbeTimeout},
		// Clients wait for the result, so the attempts are short and follow each other closely.
		NewAddress: {perSecond: 160, burst: 8, timeout: 50 * time.Millisecond},
		// Three Services, as often as kube-proxy writes its rules.
		Forwarding: {perSecond: 3, burst: 3, timeout: time.Second},
		// All nodes at once, because the announcer stays passive until they have replied.
		AwaitedKubelet: {perSecond: 200, burst: healthcheck.MaxAwaited, timeout: 500 * time.Millisecond},
		// A whole request at once. The kernel repeats a SYN after a second, which would hide a
		// loss.
		RequestedPod: {perSecond: 2000, burst: maxPodConnections, timeout: 950 * time.Millisecond},
		// Two ports of one node at a time.
		MissingAnnouncer: {perSecond: 50, burst: 4, timeout: time.Second},
	}
}

// TCP tests whether ports accept connections. All of an announcer's probe connections go through
// it, and the callers evaluate the results. It is safe for concurrent use.
type TCP struct {
	dial    Dial
	limits  [kinds]limit
	buckets [kinds]*rate.Limiter
}

// NewTCP returns a rate-limited TCP prober that opens connections with dial.
func NewTCP(dial Dial) *TCP {
	t := &TCP{dial: dial, limits: limits()}
	for kind, l := range t.limits {
		t.buckets[kind] = rate.NewLimiter(l.perSecond, l.burst)
	}
	return t
}

// Throttled reports whether the rate limit would delay the next probe of the given kind.
func (t *TCP) Throttled(kind Kind) bool { return t.buckets[kind].Tokens() < 1 }

// Start connects once to each target, and does not block. The returned function waits for the
// outcomes, which are in the order of the targets.
//
// Connections beyond the limit start later and still get their whole timeout, so the limit never
// makes a target look silent. If ctx ends first, they are healthcheck.Unsent.
func (t *TCP) Start(ctx context.Context, kind Kind, targets []netip.AddrPort) (wait func() []healthcheck.PortResult) {
	outcomes := make([]healthcheck.PortResult, len(targets))
	running := t.start(ctx, kind, targets, func(i int, outcome healthcheck.PortResult) { outcomes[i] = outcome })
	return func() []healthcheck.PortResult {
		running.Wait()
		return outcomes
	}
}

// start connects once to each target within the rate limit, and does not block. It calls report,
// from any goroutine, with each target's index and outcome. The returned WaitGroup is done once all
// outcomes are reported.
func (t *TCP) start(ctx context.Context, kind Kind, targets []netip.AddrPort, report func(int, healthcheck.PortResult)) *sync.WaitGroup {
	running := new(sync.WaitGroup)
	connect := func(i int) {
		running.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, t.limits[kind].timeout)
			defer cancel()
			report(i, t.dial.probe(ctx, targets[i]))
		})
	}

	// Take these tokens before returning, so that Throttled accounts for them.
	bucket := t.buckets[kind]
	started := 0
	for started < len(targets) && bucket.Allow() {
		connect(started)
		started++
	}

	// The remaining probes wait for tokens one at a time. Tokens reserved for all of them would not
	// return to the bucket when ctx is cancelled.
	if started < len(targets) {
		running.Go(func() {
			for i := started; i < len(targets); i++ {
				if err := bucket.Wait(ctx); err != nil {
					report(i, healthcheck.Unsent)
					continue
				}
				connect(i)
			}
		})
	}
	return running
}
