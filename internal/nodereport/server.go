package nodereport

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

// A Server serves the dead node report at Path. All fields are required. Dead and Keys must not
// block, and return an error if their data is not available yet.
type Server struct {
	Dead    func() (map[string]Finding, error) // by node
	Keys    func() ([][]byte, error)           // the gossip keys
	Changed *Signal                            // notified when Dead may have changed
}

// A Signal wakes all pending long polls. The zero value is ready for use.
type Signal struct {
	mu   sync.Mutex
	next chan struct{} // nil if no request is waiting
}

// Notify wakes all waiting requests. It never blocks.
func (s *Signal) Notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// wait returns a channel that the next Notify closes.
func (s *Signal) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// ServeHTTP sends the signed report as soon as it differs from the client's version, or when the
// long poll times out.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	arrived, query := time.Now(), r.URL.Query()
	dead, err := s.await(r.Context(), query.Get(knownParameter))
	if err == nil {
		err = s.write(w, query.Get(nonceParameter), newMessage(dead, arrived))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// await blocks until the version of the findings differs from known, longPollTimeout expires or ctx
// is done. It returns the current findings by node name.
func (s *Server) await(ctx context.Context, known string) (map[string]Finding, error) {
	ctx, cancel := context.WithTimeout(ctx, longPollTimeout)
	defer cancel()
	for {
		changed := s.Changed.wait()
		dead, err := s.Dead()
		if err != nil || versionOf(dead) != known || ctx.Err() != nil {
			return dead, err
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// write signs m with the current gossip keys and sends it. On error it writes nothing.
func (s *Server) write(w http.ResponseWriter, nonce string, m message) error {
	keys, err := s.Keys()
	if err != nil {
		return err
	}
	return writeSigned(w, keys, nonce, m)
}

// writeSigned sends report as JSON, with one signature header for each key. On error it writes
// nothing.
func writeSigned(w http.ResponseWriter, keys [][]byte, nonce string, report any) error {
	body, err := json.Marshal(report)
	if err != nil {
		return err
	}
	signatures, err := signWithEach(keys, nonce, body)
	if err != nil {
		return err
	}
	w.Header()[signatureHeader] = signatures
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body) // the client retries if this fails
	return nil
}

// versionOf returns a digest of the findings. It is never empty.
func versionOf(dead map[string]Finding) string {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(dead)) {
		f := dead[name]
		text = fmt.Appendf(text, "%s %d %t %t\n", name, f.Since.UnixNano(), f.Silent, f.Alone)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}
