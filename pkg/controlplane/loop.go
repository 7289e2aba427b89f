package controlplane

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/apiserver"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/local"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

const (
	passInterval = 100 * time.Millisecond

	// bgpShutdownTimeout bounds the graceful shutdown of the BGP sessions when the process stops.
	bgpShutdownTimeout = 20 * time.Second

	// retryDelay is how long a host stays out of the election after it failed to announce the VIP.
	retryDelay = 5 * time.Second
)

// loop is this host's reconcile loop and its state. It is confined to one goroutine, except for the
// trigger method.
type loop struct {
	Settings
	api         *apiserver.Watcher
	gossip      *peerGossip
	absentNodes absentNodes
	links       *links.Watcher
	endpoints   []*endpoint
	speaker     *l2.Speaker
	router      *bgp.Speaker
	status      *status
	log         *slog.Logger
	triggers    chan struct{}

	self       owner.Machine
	view       owner.View
	history    owner.History
	stepDown   owner.StepDown
	handover   owner.Handover
	succession owner.Succession

	started  time.Time
	searched bool      // the startup search for the active host has finished
	stopping bool      // the process is shutting down
	tookAt   time.Time // when this host last became active
	failure  error     // why the VIP could not be served; cleared after retryDelay
	failedAt time.Time // when failure was last set
}

func (l *loop) trigger() {
	select {
	case l.triggers <- struct{}{}:
	default:
	}
}

// runWhile runs reconcile passes, at least one, until ctx is cancelled or condition returns false.
func (l *loop) runWhile(ctx context.Context, condition func() bool) {
	uncancelled := context.WithoutCancel(ctx) // never interrupt a pass
	for l.pass(uncancelled); condition(); l.pass(uncancelled) {
		select {
		case <-ctx.Done():
			return
		case <-l.triggers:
		case <-time.After(passInterval):
		}
	}
}

// pass runs one reconcile pass. It reads the current state, elects the VIP's owner, announces or
// releases the VIP accordingly, and publishes the result by gossip and on the status page.
func (l *loop) pass(ctx context.Context) {
	f := l.observe()
	l.decide(f)
	elected := owner.Elect(l.machines(), l.addresses[0]) == l.self.Name
	if err := l.serve(ctx, f, elected); err != nil {
		l.failure = err
		l.failedAt = f.now
	}
	// With layer 2, a host is active while it responds to ARP or NDP for the VIP. With BGP alone,
	// it is active while it is elected.
	isActive := l.layer2 == nil && elected || len(l.speaker.Answering()) > 0
	switch {
	case !isActive:
		l.self.Term = 0
	case l.self.Term == 0:
		l.self.Term = l.view.NextTerm()
		l.tookAt = f.now
	}
	l.resetConnectionsToDeadOwner(f)
	absent := l.gossip.absent(l.view, f.nodes)
	l.gossip.publish(f, member{Machine: l.self, links: linksOf(f.want)}, absent)
	switch {
	case !l.searched:
		l.reportWaiting("looking for the machine that has the address")
	case !f.unprobed:
		l.report(f, absent)
	}
}

// resetConnectionsToDeadOwner resets this host's idle connections to the VIP once the previous
// owner has died and been replaced. Otherwise the watches of the local kubelet and kube-proxy would
// miss all events until their next HTTP/2 ping. With BGP alone nothing is reset, because a
// connection may lead to any host.
func (l *loop) resetConnectionsToDeadOwner(f *passState) {
	led, died := l.succession.Step(f.now, l.self, l.view)
	if !died || l.layer2 == nil {
		return
	}
	l.log.Info("the owner has died, resetting this machine's connections to it")
	for _, address := range l.addresses {
		if err := local.ResetIdleClients(address, led); err != nil {
			l.log.Warn("cannot reset the connections to the dead owner", "err", err)
		}
	}
}

// decide updates whether this host stays out of the election (l.self.Passive), and advances the
// planned handover of the VIP after a shutdown signal or a cordon (l.self.Leaving).
func (l *loop) decide(f *passState) {
	if f.now.Sub(l.failedAt) >= retryDelay {
		l.failure = nil
	}
	steppedDown := l.stepDown.Step(f.now, l.self, l.view)
	if steppedDown {
		f.problem("this machine has released the address, because a machine that it cannot reach may have a ready API server")
	}
	noLink := l.layer2 != nil && len(f.want) == 0
	l.searched = l.searched || !l.view.Searches(f.now.Sub(l.started), l.maxUndetectedStall())
	l.self.Passive = l.starting(f) || noLink || steppedDown || l.failure != nil

	s := owner.HandoverInput{
		Wanted:     l.stopping || l.self.Cordoned && l.view.HasUncordonedMachine(l.self),
		Successor:  !l.stopping || l.view.HasSuccessor(l.self),
		Configured: slices.ContainsFunc(l.endpoints, func(e *endpoint) bool { return e.state == configured }),
		Answering:  len(f.answering) > 0,
	}
	if len(l.peerings) > 0 {
		s.Linger = l.peerings[0].Pause
	}
	if l.handover.Phase == owner.Serving && s.Wanted && s.Configured && s.Successor {
		l.log.Info("handing the address over", "stopping", l.stopping, "cordoned", l.self.Cordoned)
	}
	l.handover.Step(f.now, s)
	l.self.Leaving = l.handover.Leaving()
}

// starting reports whether the process is still waiting for its first API server probe, or still
// searching for the host that has the VIP.
func (l *loop) starting(f *passState) bool { return f.unprobed || !l.searched }

// maxUndetectedStall returns how long a live host that has the VIP may fail to respond to probes
// for it because its process has stalled. The kernel responds to ARP, but only the process responds
// to NDP. The result is therefore the failure detection time if an IPv6 VIP is announced on layer
// 2, and zero otherwise.
func (l *loop) maxUndetectedStall() time.Duration {
	if l.layer2 == nil || !slices.ContainsFunc(l.addresses, netip.Addr.Is6) {
		return 0
	}
	return l.detectionTime()
}

// machines returns all live hosts, including this one, sorted by name.
func (l *loop) machines() []owner.Machine {
	all := append([]owner.Machine{l.self}, l.view.Others...)
	slices.SortFunc(all, func(a, b owner.Machine) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// linksOf returns the distinct interfaces that the announcements use, sorted by index.
func linksOf(want []plan.Announcement) (links []plan.Link) {
	for _, w := range want {
		links = append(links, w.Links...)
	}
	slices.SortFunc(links, func(a, b plan.Link) int { return a.Index - b.Index })
	return slices.CompactFunc(links, func(a, b plan.Link) bool { return a.Index == b.Index })
}

// leave shuts down gracefully: it hands the VIP over, closes the BGP sessions, removes the VIP and
// leaves the gossip. If no other host can take over, it does not reset open connections, so that
// they survive a restart of this process.
func (l *loop) leave(ctx context.Context) {
	l.log.Info("stopping")
	l.stopping = true
	l.runWhile(ctx, func() bool { return l.handover.Phase != owner.Done })

	shutdown, done := context.WithTimeout(ctx, bgpShutdownTimeout)
	go func() {
		defer done()
		l.router.Leave(shutdown)
	}()
	l.runWhile(shutdown, func() bool { return true }) // keep renewing the VIP while it is routed

	l.speaker.Close()
	for _, e := range l.endpoints {
		l.release(e, l.view.HasSuccessor(l.self))
	}
	if err := l.gossip.Leave(ctx); err != nil {
		l.log.Warn("cannot notify the other machines of the shutdown", "err", err)
	}
}
