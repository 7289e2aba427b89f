package announcer

import (
	"context"
	"fmt"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/takeover"
)

const (
	// handoverTimeout limits the handover at shutdown. A node that has not taken over by then does
	// so when it detects that this announcer has exited.
	handoverTimeout = 2 * time.Second

	// standInGrace is how long a restarting announcer keeps responding alongside its stand-ins. It
	// is a fixed time, because stand-ins send no gratuitous ARP that it could wait for.
	standInGrace = time.Second

	// routerLeaveTimeout bounds closing the BGP sessions. It covers the longest pause that the
	// configuration allows, and the two reloads that FRR needs.
	routerLeaveTimeout = 22 * time.Second

	// handoverPollInterval is the interval for checking whether the speakers have handed over all
	// addresses.
	handoverPollInterval = 20 * time.Millisecond
)

// leave shuts the announcer down gracefully, and closes its BGP sessions. It gossips that it is
// draining, and keeps responding to ARP and NDP until the new owners have announced its addresses.
// An address that no other node can take is served until the end, but does not delay the shutdown.
// If the node keeps its addresses, leave gossips a restart instead, and other nodes stand in by
// proxy ARP.
func (a *Announcer) leave(ctx context.Context) error {
	began := time.Now()
	keepsAddresses := a.o.KeepsAddresses != nil && a.o.KeepsAddresses()
	a.self = a.selfState.Stop(began, keepsAddresses)
	a.o.Log.Info("leaving", "addresses", len(a.answering()))
	a.publish(a.last.Verdicts)

	// BGP sessions close gracefully in parallel, which takes longer.
	sessionsClosed := make(chan struct{})
	go func() {
		defer close(sessionsClosed)
		ctx, cancel := context.WithTimeout(ctx, routerLeaveTimeout)
		defer cancel()
		a.o.Router.Leave(ctx)
	}()
	defer func() { <-sessionsClosed }()

	switch {
	case a.self.Phase == selfstate.Restarting:
		a.awaitStandIns(ctx)
	case !a.self.Passive:
		a.handOver(ctx, time.After(handoverTimeout))
	}
	a.remember(a.selfState.End(time.Now()))

	// Withdraw whatever no other node has taken.
	left := len(a.answering())
	err := a.setSpeakers(ctx, nil)
	a.o.Log.Info("left", "withdrawn", left, "took", time.Since(began))
	if err != nil {
		return fmt.Errorf("withdraw everything: %w", err)
	}
	return nil
}

// awaitStandIns switches the speakers to Yield before a restart, and sleeps for standInGrace. The
// speakers keep responding meanwhile, so that other nodes have time to start proxy ARP.
func (a *Announcer) awaitStandIns(ctx context.Context) {
	a.o.Log.Info("this node keeps its addresses, other nodes stand in")
	out := a.takeover.Step(time.Now(), a.takeoverInput(a.last))
	a.log.outcome(a.setSpeakers(ctx, out.Announcements), true)
	time.Sleep(standInGrace)
}

// handOver keeps reconciling until this node announces no address that another node could take, or
// until deadline fires.
func (a *Announcer) handOver(ctx context.Context, deadline <-chan time.Time) {
	a.pass(ctx)
	for takeover.HandoverPending(a.last.outcome(), a.answering()) {
		select {
		case <-deadline:
			return
		case <-a.o.Trigger:
			a.pass(ctx)
		case <-a.o.Pods.Trigger:
			a.pass(ctx)
		case <-time.After(handoverPollInterval):
		}
	}
}
