package daemon

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// captureLog returns a logger, and a function that returns the log output since its previous call.
func captureLog() (log *slog.Logger, since func() string) {
	var out bytes.Buffer
	drop := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
			return slog.Attr{}
		}
		return a
	}
	since = func() string {
		defer out.Reset()
		return out.String()
	}
	return slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: drop})), since
}

func announcement(address string, yield bool) plan.Announcement {
	a := plan.Announcement{Address: netip.MustParseAddr(address), Links: []plan.Link{{Name: "eth0"}}}
	if yield {
		a.Action = plan.Yield
		return a
	}
	return a
}

func TestDryRunSpeakerLogsChanges(t *testing.T) {
	log, since := captureLog()
	s := &dryRunSpeaker{log: log}
	set := func(want ...plan.Announcement) string {
		if err := s.Set(context.Background(), want); err != nil {
			t.Fatal(err)
		}
		if len(s.Answering()) != 0 {
			t.Error("it answers")
		}
		return since()
	}
	first := []plan.Announcement{announcement("192.0.2.1", false), announcement("192.0.2.2", true)}
	if got, want := set(first...), "msg=\"only observing, would announce\" address=192.0.2.1 links=eth0\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := set(first...); got != "" {
		t.Errorf("said again: %s", got)
	}
	if got, want := set(), "msg=\"only observing, would no longer announce\" address=192.0.2.1\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDryRunRouterLogsChanges(t *testing.T) {
	log, since := captureLog()
	r := &dryRunRouter{log: log}
	want := []plan.Peering{{Peer: config.Peer{Name: "tor-a"}, Routes: []plan.Route{{Prefix: netip.MustParsePrefix("192.0.2.1/32")}}}}
	r.Set(want)
	r.Set(want)
	if got, want := since(), "msg=\"only observing, would advertise routes\" peer=tor-a routes=192.0.2.1/32\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	s := r.Sessions()
	if len(s) != 1 || s[0].Why != "only observing: would advertise 1 routes" || s[0].Wanted != 1 || len(s[0].Advertised) != 0 {
		t.Errorf("sessions %+v", s)
	}
	r.Set(nil)
	if got, want := since(), "msg=\"only observing, would close the BGP session\" peer=tor-a\n"; got != want || len(r.Sessions()) != 0 {
		t.Errorf("got %s, want %s", got, want)
	}
}
