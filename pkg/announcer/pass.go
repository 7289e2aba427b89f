package announcer

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/takeover"
)

const (
	// resyncInterval is the longest time between two passes. It repairs changes that triggered no
	// pass.
	resyncInterval = 30 * time.Second

	// retryInterval replaces resyncInterval after a failed pass.
	retryInterval = time.Second

	// datapathTimeout limits how long the first BGP routes wait for the nftables rules.
	datapathTimeout = 2 * time.Second
)

// passiveReasons explains why an announcer is still passive although its sources have synced.
var passiveReasons = map[selfstate.Phase]error{
	selfstate.Awaiting: errors.New("waiting for the announcers of other nodes to start"),
	selfstate.Meeting:  errors.New("waiting for contact with another announcer"),
}

// pass runs one reconcile pass and reports its result. It returns when the next pass is due, unless
// a trigger comes first.
func (a *Announcer) pass(ctx context.Context) time.Time {
	p := Pass{Snapshot: a.last.Snapshot, Verdicts: a.last.Verdicts, Orders: a.last.Orders, Started: time.Now()}
	a.repeatNow = false
	p.Err = a.reconcile(ctx, &p)

	// Speakers start announcing asynchronously, so check them even after a failure.
	gained, promoted := a.takeover.Confirm(a.answering)
	p.Gained = gained
	a.repeatNow = a.repeatNow || promoted

	a.finishPass(p)
	return a.nextPass(p)
}

// reconcile reads the current state, runs the election, and updates the speakers, the gossip and
// the BGP routes. It stores the results in p. If it fails before it reaches the speakers, the
// current announcements stay in place.
func (a *Announcer) reconcile(ctx context.Context, p *Pass) error {
	// Observe: read the state of the API server, the kernel and the gossip.
	inputs, err := a.o.Source.Inputs()
	if err != nil {
		return err
	}

	// Health: determine this node's rank.
	inputs.Cluster.Links, inputs.Reclaim = a.takeover.RankLinks(p.Started, inputs.Cluster.Links)
	a.self = a.selfState.Step(p.Started, inputs)
	if a.self.Passive {
		return passiveReasons[a.self.Phase]
	}
	if boot := a.self.BootWait.Record; boot != nil {
		a.o.RememberBoot(*boot) // first, because a state file without it proves no boot
	}
	a.remember(a.self.Settled.History)
	a.log.rankChanges(a.self)
	a.log.bootWait(p.Started, a.self.BootWait)

	// Plan: elect the owner of each address.
	p.Snapshot = a.self.Snapshot
	p.Verdicts = a.planner.Decide(p.Snapshot)
	if !a.self.Resuming {
		p.Changes = plan.Changes(a.last.outcome(), p.outcome())
	}
	a.repeatNow = a.selfState.RecordDecision(p.Verdicts, a.planner.Peerings(), a.planner.Sysctls())

	// Takeover: decide which addresses this node may announce now.
	in := a.takeoverInput(*p)
	in.Changes = p.Changes
	in.Announced = inputs.Announced
	out := a.takeover.Step(p.Started, in)
	p.Orders = out.Orders
	p.Lost = out.Lost
	p.Waiting = out.Waiting
	p.Untested = out.Untested

	// Speak. Update the speakers before the gossip, because the gossip makes a stand-in stop
	// responding.
	a.o.BeforeSpeaking(*p)
	err = a.setSpeakers(ctx, out.Announcements)
	a.updateDatapathDeadline(p.Started)
	if p.Started.Before(a.datapathDeadline) {
		return err
	}
	a.publish(p.Verdicts)
	a.setRoutes(p.Waiting)
	return err
}

// updateDatapathDeadline sets how long a starting announcer delays its gossip state and BGP routes
// to wait for the nftables rules. The wait starts at the first election and lasts at most
// datapathTimeout. It ends once the rules are in place, or if there are no BGP peers.
//
// Without the rules, a node with BGP resets the connections of other nodes. Their packets arrive
// from a router once it has this node's routes, and from other nodes once gossip shows this node as
// active. No session is opened during the wait, because its End-of-RIB would make the router drop
// the routes retained through a graceful restart.
func (a *Announcer) updateDatapathDeadline(now time.Time) {
	lacksRules := a.o.DatapathStarted != nil && !a.o.DatapathStarted()
	switch {
	case !lacksRules || len(a.planner.Peerings()) == 0:
		a.datapathDeadline = now
	case a.datapathDeadline.IsZero():
		a.datapathDeadline = now.Add(datapathTimeout)
	}
}

// finishPass is the report stage. It fills in the remaining fields of p, saves and logs it, and
// passes it to Options.AfterPass.
func (a *Announcer) finishPass(p Pass) {
	p.ReadyAt = a.self.Settled.ReadyAt
	p.KubeletsToProbe = a.self.KubeletsToProbe
	p.ServicesToProbe = a.self.ServicesToProbe
	p.SysctlsOff = a.planner.Sysctls().Off
	p.OthersDue = a.takeover.OthersDue()
	p.Took = time.Since(p.Started)
	a.last = p
	a.log.pass(p)
	a.o.AfterPass(p)
}

// nextPass returns when the pass after p is due: at the earliest deadline of any stage, and at the
// latest after the resync or retry interval. It is the loop's only timer.
func (a *Announcer) nextPass(p Pass) time.Time {
	if a.repeatNow {
		return p.Started
	}
	interval := resyncInterval
	if p.Err != nil {
		interval = retryInterval
	}
	return selfstate.EarliestAfter(p.Started, time.Now().Add(interval),
		a.self.Next, a.selfState.NextOfferDeadline(), a.takeover.Next(p.Started), a.datapathDeadline)
}

// takeoverInput builds the input for package takeover from the election results in p.
func (a *Announcer) takeoverInput(p Pass) takeover.Input {
	in := takeover.Input{
		Snapshot:        p.Snapshot,
		Verdicts:        p.Verdicts,
		Repeats:         a.self.Reannouncements,
		Merged:          a.self.MergedAt,
		Restarting:      a.self.Phase == selfstate.Restarting,
		NoKubeProxyWait: a.o.Forwarded == nil,
	}
	if a.o.Forwarded != nil {
		in.Forwarded = a.o.Forwarded()
	}
	return in
}

// remember persists h, this node's history of starts and stops. A nil h means that the history is
// unchanged.
func (a *Announcer) remember(h settling.History) {
	if h != nil {
		a.o.Remember(h)
	}
}

// publish gossips this node's lifecycle phase, health, interfaces and digest of announced
// addresses.
func (a *Announcer) publish(verdicts []plan.Verdict) {
	s := &a.self.Snapshot
	a.o.Publish(detector.State{
		Passive:     a.self.Passive,
		Draining:    a.self.Draining(),
		Terminating: a.self.Phase == selfstate.Leaving,
		Restarting:  a.self.Phase == selfstate.Restarting,
		Standing:    a.self.Standing,
		Established: a.self.Established(),
		Promoting:   a.self.PromotionPendingSince,
		Minority:    s.Minority(),
		Deaths:      s.Arrival.Deaths,
		Config:      s.Config.Hash,
		Links:       s.Links,
		Digest:      a.takeover.Digest(),
		EchoAddress: plan.EchoAddress(verdicts),
		BackupFor:   plan.BackupFor(verdicts, s.Node),
	})
}

// setRoutes passes the planned BGP routes to the Router, omitting the host routes of the addresses
// in waiting, for which kube-proxy is not ready. It does nothing during shutdown, when Router.Leave
// withdraws the routes.
func (a *Announcer) setRoutes(waiting map[netip.Addr]bool) {
	if a.self.Phase != selfstate.Leaving {
		a.o.Router.Set(plan.WithoutHostRoutes(a.planner.Peerings(), waiting))
	}
}

// setSpeakers passes want to every speaker. It continues after a failure, and returns the joined
// errors.
func (a *Announcer) setSpeakers(ctx context.Context, want []plan.Announcement) error {
	var errs []error
	for _, speaker := range a.o.Speakers {
		if err := speaker.Set(ctx, want); err != nil {
			errs = append(errs, fmt.Errorf("announce: %w", err))
		}
	}
	return errors.Join(errs...)
}

// answering returns the addresses for which any speaker responds to ARP or NDP. The value is true
// if this node does so as the owner, and false during a handover or for proxy ARP.
func (a *Announcer) answering() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, speaker := range a.o.Speakers {
		for _, an := range speaker.Answering() {
			out[an.Address] = out[an.Address] || an.Owns()
		}
	}
	return out
}
