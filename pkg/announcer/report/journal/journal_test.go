package journal

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

var address = netip.MustParseAddr("192.0.2.10")

// start runs the journal of n1 until stop is called.
func start(t *testing.T, file string) (j *Journal, stop func()) {
	j = Open(Options{Node: "n1", Version: "v1", File: file, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- j.Run(ctx) }()
	return j, func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// atRest returns a reconcile pass of n1 with three members and no changes.
func atRest() announcer.Pass {
	p := announcer.Pass{Started: time.Now(), Snapshot: plan.Snapshot{Node: "n1"}, Verdicts: []plan.Verdict{{Address: address, Owner: "n3"}}}
	p.Snapshot.Config.Hash = "aa"
	for _, name := range []string{"n1", "n2", "n3"} {
		p.Snapshot.Nodes = append(p.Snapshot.Nodes, plan.Node{Name: name})
		p.Snapshot.Members = append(p.Snapshot.Members, plan.Member{Name: name})
	}
	return p
}

// death returns a reconcile pass in which n3 dies and n addresses move to n2.
func death(n int) announcer.Pass {
	p := atRest()
	p.Snapshot.Members, p.Snapshot.Absent = p.Snapshot.Members[:2], []plan.Absence{{Name: "n3", Cause: plan.CauseMachineSilent, Since: p.Started}}
	for a := address; len(p.Changes) < n; a = a.Next() {
		p.Changes = append(p.Changes, plan.Change{Address: a, From: "n3", To: "n2", Why: plan.CauseMachineSilent, Services: []string{"shop/web"}})
	}
	return p
}

func served(t *testing.T, j *Journal, query string) string {
	t.Helper()
	w := httptest.NewRecorder()
	j.ServeHTTP(w, httptest.NewRequest("GET", debugapi.HistoryPath+query, nil))
	var h debugapi.History
	if err := json.Unmarshal(w.Body.Bytes(), &h); err != nil {
		t.Fatalf("%v: %s", err, w.Body)
	}
	var words []string
	for _, e := range h.Entries {
		words = append(words, strings.Join(strings.Fields(fmt.Sprintf("%s %s %s %s %s", e.Kind, e.Node, e.From, e.To, e.Cause)), " "))
	}
	return strings.Join(words, ", ")
}

func TestJournalNotesEachChangeOnceAndOutlivesItsProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "journal")
		j, stop := start(t, file)
		j.Observe(atRest(), nil)
		affected := atRest()
		affected.Snapshot.Members[2].Away, affected.Verdicts[0].StandIn, affected.Snapshot.Nodes[1].Drain = true, "n2", true
		for range 2 {
			j.Observe(affected, []Conflict{{Address: address, Node: "n2"}})
		}
		j.Observe(death(1), nil)
		j.Observe(death(0), nil)
		stop()

		time.Sleep(time.Hour)
		j, stop = start(t, file)
		defer stop()
		unknown := death(0)
		unknown.Snapshot.Absent = nil // a new process has never seen n3
		j.Observe(unknown, nil)
		if got := j.Outages(); len(got) != 1 || time.Since(got[0].Since) != time.Hour || len(got[0].Addresses) != 1 {
			t.Errorf("outages: %+v", got)
		}
		j.Observe(atRest(), nil)
		want := "up n1, configuration, down n3 announcer lost, drain n2, stand-in n3 n2, conflict n2, down n3 machine silent, undrain n2, " +
			"move n3 n2 machine silent, conflict-ended n2, down n1 announcer stopped, up n1, up n3"
		if got := served(t, j, ""); got != want || len(j.Outages()) > 0 {
			t.Errorf("%s\nwant %s", got, want)
		}
		if got := served(t, j, "?since=1m"); strings.Contains(got, "move") || !strings.Contains(got, "down n3") {
			t.Errorf("of the last minute: %s", got)
		}
	})
}

func TestJournalWritesNothingAtRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "journal")
		j, stop := start(t, file)
		defer stop()
		j.Observe(atRest(), nil)
		time.Sleep(time.Minute)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		j.Observe(atRest(), nil)
		time.Sleep(time.Hour)
		if _, err := os.Stat(file); err == nil {
			t.Error("it was written")
		}
	})
}

func TestJournalIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "journal")
		j, stop := start(t, file)
		for _, n := range []int{1, 9000, 9000, 9000, 30000, 1} {
			j.Observe(death(n), nil)
			time.Sleep(time.Minute)
			if text, err := os.ReadFile(file); err != nil || len(text) > maxBytes || !bytes.Equal(text, join(j.lines)) {
				t.Errorf("after %d moves: %d bytes, %v", n, len(text), err)
			}
		}
		stop()
		if entries, intact, err := load(file); !intact || len(entries) < 50 {
			t.Errorf("%d entries, intact: %t, %v", len(entries), intact, err)
		}
	})
}

func TestDamagedJournalStopsNothing(t *testing.T) {
	const good = `{"time":"2026-01-01T00:00:00Z","kind":"drain","node":"n2"}` + "\n"
	for name, text := range map[string]string{
		"torn": good + good[:20], "zeros": "\x00\x00\x00\n" + good, "other JSON": "null\n[]\n{}\n" + good,
		"no newline": strings.TrimSpace(good), "huge": strings.Repeat("x", 3*maxBytes) + "\n" + good,
	} {
		file := filepath.Join(t.TempDir(), "journal")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, stop := start(t, file)
		stop()
		if entries, intact, err := load(file); !intact || len(entries) != 3 || entries[0].Kind != debugapi.Drained {
			t.Errorf("%s: %+v, intact: %t, %v", name, entries, intact, err)
		}
	}
}

func TestJournalThatCannotBeWrittenIsKeptInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "journal")
		if err := os.Mkdir(file, 0o700); err != nil {
			t.Fatal(err)
		}
		j, stop := start(t, file)
		j.Observe(death(0), nil)
		time.Sleep(time.Minute)
		if got := served(t, j, ""); !strings.Contains(got, "down n3") {
			t.Error(got)
		}
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		stop()
		if entries, _, err := load(file); len(entries) != 4 {
			t.Errorf("once it can be written: %+v, %v", entries, err)
		}
	})
}

func TestServicesThatComeAndGoDoNotPushOutAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, stop := start(t, "")
		defer stop()
		j.Observe(atRest(), nil)
		j.Observe(death(1), nil)
		churn := death(30000)
		for i := range churn.Changes {
			churn.Changes[i].From, churn.Changes[i].Why = "", plan.CauseAllocated
		}
		j.Observe(churn, nil)
		got := served(t, j, "")
		if !strings.Contains(got, "move n3 n2 machine silent") || !strings.HasSuffix(got, "move n2 allocated") || j.usage.total > maxBytes/2 {
			t.Errorf("%d bytes: %.200s", j.usage.total, got)
		}
	})
}

func TestMoveToThisNodeIsNotedWhenItAnswers(t *testing.T) {
	alone := func(changes ...plan.Change) announcer.Pass {
		p := atRest()
		p.Snapshot.Isolated, p.Changes = true, changes
		return p
	}
	elected := plan.Change{Address: address, From: "n3", To: "n1", Why: plan.CauseStandInEnded}
	for want, then := range map[string]announcer.Pass{
		", move n3 n1 stand-in ended": alone(),
		"":                            alone(plan.Change{Address: address, From: "n1", To: "n3", Why: plan.CauseNodeAvailable}),
	} {
		j := Open(Options{Node: "n1", Log: slog.New(slog.DiscardHandler)})
		j.Observe(alone(), nil)
		before := served(t, j, "")
		j.Observe(alone(elected), nil, address)
		j.Observe(alone(), nil, address)
		if got := served(t, j, ""); got != before {
			t.Errorf("while n3 answers: %s", got)
		}
		j.Observe(then, nil)
		if got := served(t, j, ""); got != before+want {
			t.Errorf("got %s, want %s", got, before+want)
		}
	}
}
