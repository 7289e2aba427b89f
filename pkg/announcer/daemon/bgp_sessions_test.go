package daemon

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestSessionWatchNotifiesTheLoopOnceAndNotInADryRun(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for name, tt := range map[string]struct {
		backend       backend
		notifications int32
	}{"no session comes up": {&fakeBackend{}, 1}, "a rehearsal": {&dryRunRouter{log: log}, 0}} {
		synctest.Test(t, func(t *testing.T) {
			var notifications atomic.Int32
			w := &sessionWatch{routers: routers{config.Embedded: tt.backend}, journal: openJournal(Options{Log: log}), notify: func() { notifications.Add(1) }, log: log}
			w.Set([]plan.Peering{{Backend: config.Embedded, Peer: config.Peer{Name: "tor", Families: []config.Family{config.IPv4}}}})
			go func() { _ = w.Run(t.Context()) }()
			want := func(after time.Duration, want int32) {
				time.Sleep(after)
				synctest.Wait()
				if got := w.noSession.Load(); got != (want > 0) || notifications.Load() != want {
					t.Errorf("%s, %s later: NoSession is %t after %d kicks", name, after, got, notifications.Load())
				}
				if got := w.lostSessions().Has(plan.PeerFamily{Peer: "tor", Family: config.IPv4}); got != (want > 0) {
					t.Errorf("%s, %s later: the session is lost: %t", name, after, got)
				}
			}
			want(10*time.Second, 0)
			want(time.Second, tt.notifications)
			want(time.Hour, tt.notifications)
		})
	}
}
