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

// sessionWatch detects when this node has no BGP session, and passes the state of each session to
// the journal. It wraps the loop's Router to see which sessions should exist.
type sessionWatch struct {
	routers
	journal *journal.Journal
	notify  func()
	log     *slog.Logger

	want      atomic.Pointer[[]plan.Peering] // nil before the first Set
	noSession atomic.Bool
}

// Set passes the desired sessions to the BGP backends, and saves them for Run.
func (w *sessionWatch) Set(want []plan.Peering) {
	w.routers.Set(want)
	w.want.Store(&want)
}

// Run polls the BGP sessions until ctx is cancelled. It records their state in the journal, and
// notifies the loop when an outage of all sessions starts or ends.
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
				w.report(outage.Step(now, *want, sessions))
				w.journal.ObserveSessions(now, journalSessions(*want, sessions))
			}
		}
	}
}

// report records whether this node is without any BGP session. If that has changed, it logs the
// change and triggers a reconcile pass.
func (w *sessionWatch) report(noSession bool) {
	if w.noSession.Swap(noSession) == noSession {
		return
	}
	if noSession {
		w.log.Warn("no BGP session is up that can carry the routes, so this node no longer counts as advertising")
	} else {
		w.log.Info("no longer reporting that all BGP sessions are down")
	}
	w.notify()
}
