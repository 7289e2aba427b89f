// Package fence keeps a former leader from writing.
//
// A process that was paused for longer than its Lease lasts (a frozen container, a
// paused virtual machine) continues where it stopped. Its leader election tries to
// renew the Lease until the renew deadline, and meanwhile its controllers work beside
// those of the new leader. Preconditions do not help: it sees the new leader's writes
// and repairs them as foreign edits.
//
// The fence wraps the API transport. It observes the renewals of the Lease, and
// passes writes only within the renew deadline of the last successful one. It sends
// no request of its own.
//
// A machine that is restored from a snapshot, with both clocks stopped, is caught only at its
// next renewal.
package fence

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
)

// ErrNotLeading is returned for a write that was blocked because the Lease was not renewed in time,
// so another replica may be the leader.
var ErrNotLeading = errors.New("leadership may be lost")

// A Fence allows API writes only while this process holds the Lease. It is safe for concurrent use.
type Fence struct {
	lease    string // the name of the Lease
	deadline time.Duration
	now      func() time.Time

	mu       sync.Mutex
	renewed  time.Time      // when the last successful renewal was sent; zero if none yet
	closed   bool           // Close was called; the fence never opens again
	inFlight sync.WaitGroup // writes and renewals awaiting a response
}

// New returns a Fence that blocks writes until the named Lease is first renewed, and again whenever
// deadline passes without a renewal. deadline must be shorter than the Lease duration.
func New(lease string, deadline time.Duration) *Fence {
	return &Fence{lease: lease, deadline: deadline, now: time.Now}
}

// Wrap returns a transport that forwards requests to next, observes Lease renewals, and blocks
// writes unless the Lease is held.
func (f *Fence) Wrap(next http.RoundTripper) http.RoundTripper {
	return &transport{fence: f, next: next}
}

type transport struct {
	fence *Fence
	next  http.RoundTripper
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	kind := t.fence.kindOf(r)
	if kind == other {
		return t.next.RoundTrip(r)
	}
	if err := t.fence.admit(kind); err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // as a RoundTripper must
		}
		return nil, fmt.Errorf("%s %s was not sent: %w", r.Method, r.URL.Path, err)
	}
	defer t.fence.inFlight.Done()
	began := t.fence.now()
	response, err := t.next.RoundTrip(r)
	if kind == renewal && err == nil && response.StatusCode/100 == 2 {
		t.fence.renew(began)
	}
	return response, err
}

// WrappedRoundTripper returns the underlying transport, for client-go.
func (t *transport) WrappedRoundTripper() http.RoundTripper { return t.next }

func (f *Fence) renew(began time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.renewed = began
}

// admit returns an error if the fence blocks a request of kind k. Otherwise it counts the request
// as in flight, and the caller must call inFlight.Done.
func (f *Fence) admit(k kind) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return fmt.Errorf("this process is shutting down: %w", ErrNotLeading)
	}
	if err := f.check(); err != nil && k == write {
		return err
	}
	f.inFlight.Add(1)
	return nil
}

// Leads reports whether this process has renewed the Lease within the renew deadline.
func (f *Fence) Leads() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.check() == nil
}

// Close permanently blocks all writes and Lease renewals. It waits for the requests in flight, and
// returns ctx.Err() if ctx is cancelled first.
func (f *Fence) Close(ctx context.Context) error {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	answered := make(chan struct{})
	go func() {
		f.inFlight.Wait()
		close(answered)
	}()
	select {
	case <-answered:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// check returns an error that wraps ErrNotLeading unless the Lease was renewed within the deadline.
// f.mu must be held.
func (f *Fence) check() error {
	if f.renewed.IsZero() {
		return fmt.Errorf("the lease was never renewed: %w", ErrNotLeading)
	}
	if age := elapsed(f.renewed, f.now()); age > f.deadline {
		return fmt.Errorf("the lease was last renewed %s ago: %w", age.Round(time.Second), ErrNotLeading)
	}
	return nil
}

// elapsed returns the longer of the monotonic and the wall-clock duration. The monotonic clock
// stands still while the machine is suspended.
func elapsed(from, to time.Time) time.Duration {
	return max(to.Sub(from), to.Round(0).Sub(from.Round(0)))
}

// A kind classifies an API request for the fence.
type kind int

const (
	other   kind = iota // harmless even if two leaders send it
	renewal             // a write to the Lease
	write
)

func (f *Fence) kindOf(r *http.Request) kind {
	if r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions {
		return other
	}
	switch path := r.URL.Path; {
	case strings.Contains(path, "/apis/coordination.k8s.io/"):
		// --enable-leader-migration adds a second Lease, which a former leader may still hold. A
		// POST has no name in its path, but the second Lease is only created by a new leader.
		if r.Method == http.MethodPost || strings.HasSuffix(path, "/leases/"+f.lease) {
			return renewal
		}
	case strings.Contains(path, "/apis/authentication.k8s.io/"), strings.Contains(path, "/apis/authorization.k8s.io/"):
		return other // reviews of our own clients' tokens and permissions
	case dryrun.ResourceOf(path) == "events":
		return other // any replica may report an event
	}
	return write
}
