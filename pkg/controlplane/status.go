package controlplane

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

// stuckAfter is the age of the last report at which the liveness probe fails.
const stuckAfter = 30 * time.Second

// report publishes the outcome of a pass, and logs what has changed.
func (l *loop) report(errs ...error) {
	holders := slices.DeleteFunc(l.machines(), func(m owner.Machine) bool { return m.Term == 0 })
	r := report.Report{
		Machine: l.self.Name, Addresses: l.addresses, Machines: l.machines(),
		Owner: owner.Elect(holders, l.addresses[0]), Problems: l.problems(errs),
	}
	before := l.status.swap(r)
	if r.Owner != before.Owner {
		l.log.Info("owner changed", "from", before.Owner, "to", r.Owner)
	}
	for _, p := range r.Problems {
		if !slices.Contains(before.Problems, p) {
			l.log.Warn("problem", "what", p)
		}
	}
	if len(r.Problems) == 0 && len(before.Problems) > 0 {
		l.log.Info("all problems are over")
	}
}

func (l *loop) problems(errs []error) (out []string) {
	for _, err := range errs {
		if err != nil {
			out = append(out, err.Error())
		}
	}
	for _, w := range l.speaker.Withheld() {
		if w.MAC != "" {
			out = append(out, fmt.Sprintf("%s is left to %s, which answers for it on %s", w.Address, cmp.Or(w.Node, w.MAC), w.Link))
		}
	}
	for _, c := range l.speaker.Conflicts() {
		if !c.Refused {
			out = append(out, fmt.Sprintf("%s was also claimed by %s on %s", c.Address, cmp.Or(c.Node, c.MAC), c.Link))
		}
	}
	for _, s := range l.router.Sessions() {
		if s.State != bgp.Established {
			out = append(out, fmt.Sprintf("no session with router %s: %s", s.Peer, cmp.Or(s.Why, "connecting")))
		}
	}
	return out
}

// status serves the last report.
type status struct {
	mu   sync.Mutex
	last report.Report
	at   time.Time
}

func (s *status) swap(r report.Report) (before report.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, s.last, s.at = s.last, r, time.Now()
	return before
}

func (s *status) handle(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	last, at := s.last, s.at
	s.mu.Unlock()
	if time.Since(at) > stuckAfter {
		http.Error(w, "starting, or stuck", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(last) // the client has gone
}

func (s *status) serve(ctx context.Context) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+report.Path, s.handle)
	server := &http.Server{Addr: fmt.Sprintf("127.0.0.1:%d", report.Port), Handler: mux, ReadTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the status: %w", err)
	}
	return nil
}
