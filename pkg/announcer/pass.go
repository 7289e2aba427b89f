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
	// resyncInterval is the longest time between two passes. It repairs what no kick told of.
	resyncInterval = 30 * time.Second

	// retryInterval replaces it after a pass that has failed.
	retryInterval = time.Second

	// tableTimeout is how long the first routes wait for the nftables table at most.
	tableTimeout = 2 * time.Second
)

// passiveReasons says why an announcer that has read everything is still passive.
var passiveReasons = map[selfstate.Phase]error{
	selfstate.Awaiting: errors.New("waiting for the announcers of other nodes to start"),
	selfstate.Meeting:  errors.New("waiting for contact with another announcer"),
}

// pass makes the network agree with the cluster once, reports on that, and returns when the next
// pass is due if no kick comes.
func (a *Announcer) pass(ctx context.Context) time.Time {
	p := Pass{Snapshot: a.last.Snapshot, Verdicts: a.last.Verdicts, Orders: a.last.Orders, Started: time.Now()}
	a.repeatNow = false
	p.Err = a.reconcile(ctx, &p)

	// A speaker begins to answer in its own time, so it is asked after a failure too.
	gained, promoted := a.takeover.Confirm(a.answering)
	p.Gained = gained
	a.repeatNow = a.repeatNow || promoted

	a.finishPass(p)
	return a.nextPass(p)
}

// reconcile runs the stages of a pass. If it fails before it speaks, what is announced stays.
func (a *Announcer) reconcile(ctx context.Context, p *Pass) error {
	// Observe: what do the API server, the kernel and the gossip say?
	facts, err := a.o.Source.Facts()
	if err != nil {
		return err
	}

	// Judge health: how does this node rank?
	facts.World.Links, facts.Reclaim = a.takeover.RankLinks(p.Started, facts.World.Links)
	a.self = a.selfState.Step(p.Started, facts)
	if a.self.Passive {
		return passiveReasons[a.self.Phase]
	}
	a.remember(a.self.Settled.History)
	a.log.rankChanges(a.self)

	// Plan: who owns which address?
	p.Snapshot = a.self.Snapshot
	p.Verdicts = a.planner.Decide(p.Snapshot)
	if !a.self.Resuming {
		p.Changes = plan.Changes(a.last.outcome(), p.outcome())
	}
	a.repeatNow = a.selfState.RecordDecision(p.Verdicts, a.planner.Peerings(), a.planner.Sysctls())

	// Takeover: may this node answer now?
	in := a.takeoverInput(*p)
	in.Changes = p.Changes
	in.Announced = facts.Announced
	out := a.takeover.Step(p.Started, in)
	p.Orders = out.Orders
	p.Lost = out.Lost
	p.Waiting = out.Waiting
	p.Untested = out.Untested

	// Speak. The gossip comes after the speakers, because it lets a stand-in fall silent.
	err = a.setSpeakers(ctx, out.Announcements)
	a.updateTableDeadline(p.Started)
	if p.Started.Before(a.tableDeadline) {
		return err
	}
	a.publish(p.Verdicts)
	a.setRoutes(p.Waiting)
	return err
}

// updateTableDeadline begins the wait for the nftables table at the first decision, and ends it.
//
// Without its table, a node with BGP resets the connections of other nodes. Their packets come from
// a router once it has the node's routes, and from other tables once the gossip shows the node as
// active. So both wait. No session opens meanwhile: its End-of-RIB would make the router drop the
// routes that it has kept through a graceful restart.
func (a *Announcer) updateTableDeadline(now time.Time) {
	lacksTable := a.o.TableStarted != nil && !a.o.TableStarted()
	switch {
	case !lacksTable || len(a.planner.Peerings()) == 0:
		a.tableDeadline = now
	case a.tableDeadline.IsZero():
		a.tableDeadline = now.Add(tableTimeout)
	}
}

// finishPass completes a pass, and gives it to the log and to Options.Observe: the stage "report".
func (a *Announcer) finishPass(p Pass) {
	p.ReadyAt = a.self.Settled.ReadyAt
	p.KubeletsToProbe = a.self.KubeletsToProbe
	p.ServicesToProbe = a.self.ServicesToProbe
	p.SysctlsOff = a.planner.Sysctls().Off
	p.OthersDue = a.takeover.OthersDue()
	p.Took = time.Since(p.Started)
	a.last = p
	a.log.pass(p)
	a.o.Observe(p)
}

// nextPass is the loop's only timer. It returns the first time that a stage asks for.
func (a *Announcer) nextPass(p Pass) time.Time {
	if a.repeatNow {
		return p.Started
	}
	interval := resyncInterval
	if p.Err != nil {
		interval = retryInterval
	}
	return selfstate.EarliestAfter(p.Started, time.Now().Add(interval),
		a.self.Next, a.selfState.NextOfferDeadline(), a.takeover.Next(p.Started), a.tableDeadline)
}

// takeoverInput converts the decision of a pass into the input of package takeover.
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

// remember stores the settling's history. h is nil if it has not changed.
func (a *Announcer) remember(h settling.History) {
	if h != nil {
		a.o.Remember(h)
	}
}

// publish gossips this node's phase, rank, links and digest.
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

// setRoutes gives the router the planned routes, without those of addresses that wait for kube-proxy.
// When the announcer stops, Router.Leave withdraws the routes instead.
func (a *Announcer) setRoutes(waiting map[netip.Addr]bool) {
	if a.self.Phase != selfstate.Leaving {
		a.o.Router.Set(plan.WithoutHostRoutes(a.planner.Peerings(), waiting))
	}
}

// setSpeakers gives every speaker what it is to announce. One that fails stops no other.
func (a *Announcer) setSpeakers(ctx context.Context, want []plan.Announcement) error {
	var errs []error
	for _, speaker := range a.o.Speakers {
		if err := speaker.Set(ctx, want); err != nil {
			errs = append(errs, fmt.Errorf("announce: %w", err))
		}
	}
	return errors.Join(errs...)
}

// answering returns the addresses that any speaker answers for, and whether as their owner.
func (a *Announcer) answering() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, speaker := range a.o.Speakers {
		for _, an := range speaker.Answering() {
			out[an.Address] = out[an.Address] || an.Owns()
		}
	}
	return out
}
