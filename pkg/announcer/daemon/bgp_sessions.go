package daemon

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/journal"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

// sessionPollInterval is the interval for polling the state of the BGP sessions.
const sessionPollInterval = time.Second

// sessionWatch detects when this node has lost BGP sessions, and passes the state of each session to
// the journal. It wraps the loop's Router to see which sessions should exist.
type sessionWatch struct {
	routers
	journal *journal.Journal
	notify  func()
	log     *slog.Logger

	want      atomic.Pointer[[]plan.Peering] // nil before the first Set
	noSession atomic.Bool
	lost      atomic.Value // a plan.PeerFamilies; see lostSessions
}

// Set passes the desired sessions to the BGP backends, and saves them for Run.
func (w *sessionWatch) Set(want []plan.Peering) {
	w.routers.Set(want)
	w.want.Store(&want)
}

// Run polls the BGP sessions until ctx is cancelled. It records their state in the journal, and
// notifies the loop when a session starts or stops counting as lost.
func (w *sessionWatch) Run(ctx context.Context) error {
	tick := time.NewTicker(sessionPollInterval)
	defer tick.Stop()
	var outage bgp.Outage
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			if want := w.want.Load(); want != nil {
				now, sessions := time.Now(), w.Sessions()
				w.report(outage.Step(now, *want, sessions), outage.Lost(now))
				w.journal.ObserveSessions(now, journalSessions(*want, sessions))
			}
		}
	}
}

// lostSessions returns the peers and families for which this node has had no session for a while.
func (w *sessionWatch) lostSessions() plan.PeerFamilies {
	lost, _ := w.lost.Load().(plan.PeerFamilies)
	return lost
}

// report records whether this node is without any BGP session, and which sessions it has lost. If
// either has changed, it logs the change and triggers a reconcile pass.
func (w *sessionWatch) report(noSession bool, lost []plan.PeerFamily) {
	set := plan.NewPeerFamilies(lost...)
	hadNoSession := w.noSession.Load()
	if noSession == hadNoSession && set == w.lostSessions() {
		return
	}
	w.noSession.Store(noSession)
	w.lost.Store(set)
	switch {
	case noSession && !hadNoSession:
		w.log.Warn("no BGP session is up that can carry the routes, so this node no longer counts as advertising")
	case hadNoSession && !noSession:
		w.log.Info("no longer reporting that all BGP sessions are down", "down", lost)
	default:
		w.log.Info("the BGP sessions that are reported as down have changed", "down", lost)
	}
	w.notify()
}
