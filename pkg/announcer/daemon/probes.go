package daemon

import (
	"context"
	"net/http"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/prober"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
)

// probes connects package prober to the reconcile loop. Each pass sets the probe targets, and the
// next pass reads the results.
type probes struct {
	*prober.Prober
	tcp          *prober.TCP
	newAddresses *prober.Watch
	kubelets     *kubeletProbes
	forwarding   *prober.Watch
	forwards     atomic.Bool // a forwarding probe has succeeded; never reset
	observeOnly  bool        // a dry run probes neither other nodes nor new addresses
}

// probeDial returns the dial function for checking whether a TCP port is open: h.Dial if it is set,
// and otherwise prober.HalfOpen.
func (h Host) probeDial() prober.Dial {
	if h.Dial != nil {
		return h.Dial
	}
	return prober.HalfOpen
}

// newProbes creates the probers for other nodes, kubelets, new addresses and local forwarding. It
// completes the prober options with the sockets of h.
func newProbes(o Options, h Host, with prober.Options) *probes {
	with.TCP = prober.NewTCP(h.probeDial())
	with.Log = o.Log
	with.ForwardingOff = h.ForwardingOff
	with.Sockets = h.Sockets
	if with.Sockets == nil {
		with.Sockets = l2.KernelSockets()
	}
	p := &probes{
		Prober:      prober.New(with),
		tcp:         with.TCP,
		kubelets:    newKubeletProbes(with.TCP, h, with.Kubelet, with.Notify),
		observeOnly: o.ObserveOnly,
	}
	// A node cannot send to its own MAC, so it tests a new address through its own data path. Each
	// attempt uses a new source port, so that it does not match an earlier attempt's conntrack
	// entry.
	p.newAddresses = p.tcp.Watch(prober.WatchOptions{Kind: prober.NewAddress, UntilOpen: true, Notify: with.Notify})
	p.forwarding = p.tcp.Watch(prober.WatchOptions{Kind: prober.Forwarding, UntilOpen: true, Notify: func() {
		p.forwards.Store(true)
		with.Notify()
	}})
	return p
}

// run runs all probers until ctx is cancelled or one of them fails.
func (p *probes) run(ctx context.Context) error {
	tasks, ctx := errgroup.WithContext(ctx)
	for _, run := range []func(context.Context) error{p.Run, p.newAddresses.Run, p.kubelets.watch.Run, p.forwarding.Run} {
		tasks.Go(func() error { return run(ctx) })
	}
	return tasks.Wait()
}

func (p *probes) observe(pass announcer.Pass) {
	p.kubelets.setNodes(pass.KubeletsToProbe)
	p.forwarding.Set(pass.ServicesToProbe)
	if !p.observeOnly {
		p.Observe(pass.Snapshot, pass.Verdicts)
		p.newAddresses.Set(pass.Untested)
	}
}

// forwarded returns the function for announcer.Options.Forwarded, which lists the new addresses
// whose TCP probe has succeeded. It returns nil in a dry run, so that new addresses do not wait for
// kube-proxy.
func (p *probes) forwarded() func() map[netip.Addr]bool {
	if p.observeOnly {
		return nil
	}
	return func() map[netip.Addr]bool {
		addresses := map[netip.Addr]bool{}
		for to := range p.newAddresses.Open() {
			addresses[to.Addr()] = true
		}
		return addresses
	}
}

func (p *probes) routes() map[string]http.Handler {
	return map[string]http.Handler{"GET " + debugapi.CheckPath: p.Prober}
}

// holdLimits returns how long each Node may keep its addresses through proxy ARP while its
// announcer is down. The limit is zero for a node whose network drops proxy ARP replies.
func (g *gossipRunner) holdLimits() map[string]detector.HoldLimit {
	limits := g.o.cluster.HoldLimits()
	if m, _ := g.started(); m != nil {
		for _, name := range healthcheck.WithoutStandIn(m.Members()) {
			if _, exists := limits[name]; exists {
				limits[name] = detector.HoldLimit{Refused: detector.AnswersDropped}
			}
		}
	}
	return limits
}

// release stops treating node, whose announcer is down, as a member, so that its addresses fail
// over. It does nothing before the gossip has started.
func (g *gossipRunner) release(node string, why detector.ReleaseReason) {
	if m, _ := g.started(); m != nil {
		m.Release(node, why)
	}
}
