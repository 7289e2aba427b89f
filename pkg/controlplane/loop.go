package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/l2"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/apiserver"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/nat"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

const (
	passEvery = 250 * time.Millisecond

	// meetWithin is how long a new process looks for the others before it acts alone.
	meetWithin = 500 * time.Millisecond

	// pauseFor is the time for running requests to finish before a hand-over. It
	// is well below the second after which a paused client repeats its SYN.
	pauseFor = 500 * time.Millisecond

	handOverWithin = 2 * time.Second
	routersWithin  = 20 * time.Second

	// retryAfter is how long a machine stays passive after it could not announce.
	retryAfter = 5 * time.Second
)

// loop is the state of this machine. One goroutine owns it; any may call kick.
type loop struct {
	Settings
	api     *apiserver.Watcher
	gossip  *gossip
	links   *links.Watcher
	table   *nat.Table
	speaker *l2.Speaker
	router  *bgp.Speaker
	status  status
	log     *slog.Logger
	kicks   chan struct{}

	forgetting sync.WaitGroup

	started   time.Time
	self      owner.Machine
	view      owner.View
	paused    bool         // new connections wait for the next owner
	forwarded []netip.Addr // after the last pass
	failure   error        // why the address could not be served
	failed    time.Time
}

func (l *loop) kick() {
	select {
	case l.kicks <- struct{}{}:
	default:
	}
}

// runWhile passes until ctx ends or the condition is false.
func (l *loop) runWhile(ctx context.Context, condition func() bool) {
	lasting := context.WithoutCancel(ctx) // no pass is cut short
	for l.pass(lasting); condition(); l.pass(lasting) {
		select {
		case <-ctx.Done():
			return
		case <-l.kicks:
		case <-time.After(passEvery):
		}
	}
}

// pass elects, makes the network agree, and tells the other machines.
func (l *loop) pass(ctx context.Context) {
	var macs map[string]string
	l.view, macs = l.gossip.view()
	want, noLink := l.announcements(macs)
	unready := l.api.Ready()
	if time.Since(l.failed) >= retryAfter {
		l.failure = nil
	}
	starting := len(l.view.Others) == 0 && time.Since(l.started) < meetWithin
	l.self.Ready = unready == nil
	l.self.Passive = starting || l.layer2 != nil && len(want) == 0 || l.failure != nil

	elected := owner.Elect(l.machines(), l.addresses[0]) == l.self.Name
	targets, noTarget := l.targets()
	if err := l.apply(ctx, elected, want, targets); err != nil {
		l.failure, l.failed = err, time.Now()
	}
	if l.layer2 == nil && elected || len(l.speaker.Answering()) > 0 {
		l.self.Term = cmp.Or(l.self.Term, l.view.NextTerm())
	} else {
		l.self.Term = 0
	}
	l.gossip.publish(l.self, linksOf(want))
	if unready != nil {
		unready = fmt.Errorf("the API server is not ready: %w", unready)
	}
	if !starting {
		l.report(unready, noLink, noTarget, l.failure)
	}
}

// machines returns the live machines, this one included, by name.
func (l *loop) machines() []owner.Machine {
	all := append([]owner.Machine{l.self}, l.view.Others...)
	slices.SortFunc(all, func(a, b owner.Machine) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// announcements returns what this machine would announce by layer 2, and what it cannot.
func (l *loop) announcements(macs map[string]string) (want []plan.Announcement, err error) {
	if l.layer2 == nil {
		return nil, nil
	}
	all, err := l.links.List()
	if err != nil {
		return nil, fmt.Errorf("waiting for %w", err)
	}
	for _, a := range l.addresses {
		links := plan.FixedLinks(all, a, *l.layer2)
		if len(links) == 0 || !links[0].Up {
			err = fmt.Errorf("no link for %s is up: check the cable and --interface", a)
			continue
		}
		want = append(want, plan.Announcement{Address: a, Links: links, Layer2: *l.layer2, Peers: macs, Returns: l.gossip.disturbances()})
	}
	return want, err
}

func linksOf(want []plan.Announcement) (links []plan.Link) {
	for _, w := range want {
		links = append(links, w.Links...)
	}
	slices.SortFunc(links, func(a, b plan.Link) int { return a.Index - b.Index })
	return slices.CompactFunc(links, func(a, b plan.Link) bool { return a.Index == b.Index })
}

// apply sets the rules before it attracts traffic. An address that is being
// probed for gets none: it may be a stranger's.
func (l *loop) apply(ctx context.Context, elected bool, want []plan.Announcement, targets map[netip.Addr]netip.Addr) error {
	var forward []netip.Addr
	answering := l.speaker.Answering()
	for i := range want {
		w := &want[i]
		holds := slices.ContainsFunc(answering, func(a plan.Announcement) bool { return a.Address == w.Address })
		w.Yield, w.Ask = !elected, elected && l.view.MustProbe(holds)
		if holds || elected && !w.Ask {
			forward = append(forward, w.Address)
		}
	}
	routed := len(l.peerings) > 0 && (l.self.Ready || elected)
	if routed {
		forward = l.addresses
	}
	if err := l.table.Set(l.rules(forward, targets)); err != nil {
		l.route(false)
		return errors.Join(err, l.speaker.Set(ctx, nil))
	}
	l.route(routed)
	err := l.speaker.Set(ctx, want)
	l.forgetBypassed(forward)
	return err
}

// route keeps the sessions up, with or without the routes.
func (l *loop) route(advertise bool) {
	peerings := slices.Clone(l.peerings)
	if !advertise {
		for i := range peerings {
			peerings[i].Routes = nil
		}
	}
	l.router.Set(peerings)
}

// leave hands the address over. A TCP connection cannot move with it, and the
// rules end with this process. So new connections wait while running requests
// finish, and then find the new owner.
func (l *loop) leave(ctx context.Context) {
	l.log.Info("leaving")
	hasSuccessor := func() bool { return l.view.HasSuccessor() } // of the latest view
	handingOver := func() bool { return l.self.Term > 0 && hasSuccessor() }
	if l.paused = len(l.forwarded) > 0 && hasSuccessor(); l.paused {
		within(ctx, pauseFor, func(ctx context.Context) { l.runWhile(ctx, hasSuccessor) })
	}
	l.self.Leaving = true
	within(ctx, handOverWithin, func(ctx context.Context) { l.runWhile(ctx, handingOver) })
	within(ctx, routersWithin, l.router.Leave)
	l.speaker.Close()
	if err := l.gossip.Leave(ctx); err != nil {
		l.log.Warn("the other machines may not know that this one has left", "err", err)
	}
}

func within(ctx context.Context, limit time.Duration, do func(context.Context)) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	do(ctx)
}
