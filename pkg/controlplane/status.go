package controlplane

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

// maxReportAge is how old the latest report may get before the liveness probe fails.
const maxReportAge = 30 * time.Second

// status serves the latest report over HTTP.
type status struct {
	mu   sync.Mutex
	last report.Report
	at   time.Time
}

func (s *status) swap(r report.Report) (before report.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before = s.last
	s.last = r
	s.at = time.Now()
	return before
}

func (s *status) handle(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	last, at := s.last, s.at
	s.mu.Unlock()
	if time.Since(at) > maxReportAge {
		http.Error(w, "no recent status: the announcer is starting, or it hangs", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(last) // fails only if the client has disconnected
}

// serve serves the status page on loopback in the background, until stop is called. Binding the
// fixed port also prevents a second instance from running on this host.
func (s *status) serve() (stop func(), err error) {
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", report.Port))
	if err != nil {
		return nil, fmt.Errorf("serve the status: %w; a machine can run only one instance", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+report.Path, s.handle)
	server := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second}
	go func() { _ = server.Serve(listener) }() // if it returns early, the liveness probe fails
	return func() { _ = server.Close() }, nil
}
