// Package journal records the events that an announcer observes: moves, stand-ins, outages, address
// conflicts, BGP session changes and configuration changes. Its input is the result of each
// reconcile pass, including the cause that plan.Changes has found for each move. It writes entries
// to a file, and serves them on /debug/history.
//
// Read journal.go first. differ.go and routes.go derive entries from passes, and sessions.go from
// the states of this node's BGP sessions.
//
// Every announcer records the whole cluster, because any node may be lost. Journals therefore
// overlap, and may disagree during a failure. Package timeline merges them.
//
// The file consists of JSON lines, is limited in size, and is written only when something happens.
// No decision depends on a journal, so a damaged or unwritable file loses only history.
package journal

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

const (
	// addressesPerLine keeps lines short, so that little is lost when a line is damaged or trimmed.
	addressesPerLine = 100

	// minWriteInterval is the minimum time between two writes.
	minWriteInterval = time.Second
)

// Options configures a Journal.
type Options struct {
	Node    string
	Version string
	File    string // if empty, the journal is kept only in memory
	Log     *slog.Logger
}

// Journal is one node's event history. It is safe for concurrent use.
type Journal struct {
	o    Options
	wake chan struct{} // signals unwritten lines; capacity 1

	mu       sync.Mutex
	differ   differ
	routes   routeDiffer
	sessions sessionDiffer
	lines    []line // oldest first
	usage    usage
	stored   int // number of lines already in the file; -1 if the file must be rewritten
}

// Open loads the entries of earlier processes from o.File, and adds an entry for the start of this
// process. Damage to the file is only logged.
func Open(o Options) *Journal {
	j := &Journal{o: o, wake: make(chan struct{}, 1), differ: newDiffer(), routes: newRouteDiffer(), sessions: newSessionDiffer(o.Node)}
	entries, intact, err := load(o.File)
	if err != nil || !intact {
		o.Log.Warn("this node's journal is damaged, keeping what can be read", "file", o.File, "entries", len(entries), "err", err)
	}
	j.add(entries...)
	j.stored = len(j.lines)
	if !intact || len(j.lines) != len(entries) {
		j.stored = -1
	}
	j.add(debugapi.Entry{Time: time.Now(), Kind: debugapi.Up, Node: o.Node, Detail: o.Version})
	return j
}

// Observe records the changes in reconcile pass p. conflicts lists the current address conflicts,
// and withheld the sorted addresses that the speaker still probes for or leaves to another host.
// Observe does not wait for the disk.
func (j *Journal) Observe(p announcer.Pass, conflicts []Conflict, withheld ...netip.Addr) {
	if p.Snapshot.Node == "" {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.add(j.differ.diff(p, conflicts, withheld)...)

	// A node that may be partitioned cannot determine which other nodes advertise an address.
	usesBGP := len(p.Snapshot.Config.BGP.Peers) > 0 || len(j.routes.routed) > 0 || len(j.routes.unrouted) > 0
	if usesBGP && p.Snapshot.Confidence() == plan.Sure {
		j.sessions.verdicts = p.Verdicts
		j.add(j.routes.diff(p)...)
	}
}

// ObserveSessions records the BGP sessions that have gone down or recovered. sessions lists all
// sessions that this node should have. It does not wait for the disk.
func (j *Journal) ObserveSessions(now time.Time, sessions []Session) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.add(j.sessions.losses(now, sessions)...)
	j.add(j.sessions.recoveries(now, sessions)...)
}

// add appends entries to the in-memory journal, trims it, and wakes the writer. The caller must
// hold j.mu.
func (j *Journal) add(entries ...debugapi.Entry) {
	for _, e := range entries {
		j.differ.remember(e)
		j.routes.remember(e)
		j.sessions.remember(e)
		for rest := e.Addresses; ; rest = rest[addressesPerLine:] {
			e.Time = e.Time.UTC().Truncate(time.Millisecond)
			e.Addresses = rest[:min(len(rest), addressesPerLine)]
			if encoded, err := json.Marshal(e); err == nil { // fails only for times after the year 9999
				l := newLine(e, encoded)
				j.lines = append(j.lines, l)
				j.usage.add(l)
			}
			if len(rest) <= addressesPerLine {
				break
			}
		}
	}
	j.trim()
	if len(entries) > 0 {
		select {
		case j.wake <- struct{}{}:
		default:
		}
	}
}

// trim drops old lines until the journal is within its size limits. The caller must hold j.mu.
func (j *Journal) trim() {
	for j.usage.sessions > maxSessionBytes {
		j.replace(trimBusiestSession(j.lines))
	}
	if j.usage.total > maxBytes {
		j.replace(trimOldest(j.lines))
	}
}

func (j *Journal) replace(lines []line) {
	j.lines = lines
	j.usage = usageOf(lines)
	j.stored = -1
}

// Outages returns the other nodes whose announcer has gone down and not returned, sorted by name.
func (j *Journal) Outages() []debugapi.Outage {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.differ.outages(j.o.Node)
}

// Run writes new entries to the file until ctx is cancelled, and then records that this announcer
// has stopped.
func (j *Journal) Run(ctx context.Context) error {
	failing := false
	for stopped := false; !stopped; {
		select {
		case <-j.wake:
		case <-ctx.Done():
			stopped = true
			j.mu.Lock()
			j.add(debugapi.Entry{Time: time.Now(), Kind: debugapi.Down, Node: j.o.Node, Cause: plan.CauseAnnouncerStopped})
			j.mu.Unlock()
		}
		err := j.write()
		if err != nil && !failing {
			j.o.Log.Warn("cannot write this node's journal, so a restart will lose its history", "file", j.o.File, "err", err)
		}
		failing = err != nil
		select {
		case <-time.After(minWriteInterval):
		case <-ctx.Done():
		}
	}
	return nil
}

// write flushes the in-memory lines to the file. After a failure, the next call rewrites the whole
// file.
func (j *Journal) write() error {
	j.mu.Lock()
	lines, stored := j.lines, j.stored
	j.stored = len(lines)
	j.mu.Unlock()
	err := store(j.o.File, lines, stored)
	if err != nil {
		j.mu.Lock()
		j.stored = -1
		j.mu.Unlock()
	}
	return err
}

// ServeHTTP serves the journal as JSON. See debugapi.HistoryPath and debugapi.NodeScope for the
// query parameters.
func (j *Journal) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := debugapi.History{Node: j.o.Node, Now: time.Now().UTC()}
	var since time.Time
	if text := r.FormValue("since"); text != "" {
		age, err := time.ParseDuration(text)
		if err != nil {
			http.Error(w, fmt.Sprintf("since: %v", err), http.StatusBadRequest)
			return
		}
		since = h.Now.Add(-age)
	}
	j.mu.Lock()
	lines := j.lines
	j.mu.Unlock()
	for i, l := range lines {
		// Always include the first entry, which shows how far back the journal goes.
		if e, ok := parse(l.text); ok && (i == 0 || e.Addresses == nil || !e.Time.Before(since)) {
			h.Entries = append(h.Entries, e)
		}
	}
	if debugapi.HasNodeScope(r.URL.RawQuery) {
		h = h.OwnEntries()
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(h); err != nil {
		j.o.Log.Debug("history not written", "err", err)
	}
}
