package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Connections to a dead or frozen host hang. These timeouts keep a command under five seconds. They
// limit the time without data, so a large response may take longer.
const (
	IdleTimeout             = 3 * time.Second // an announcer or a kubelet
	apiFirstResponseTimeout = 4 * time.Second // the API server, until it has answered
)

// RequestTimeout returns --request-timeout, or fallback if that is not set.
func (c *Cluster) RequestTimeout(fallback time.Duration) time.Duration {
	if config, err := c.flags.ToRESTConfig(); err == nil && config.Timeout > 0 {
		return config.Timeout
	}
	return fallback
}

// idleTimeoutError is the error of a request that got no data for that long.
type idleTimeoutError time.Duration

func (e idleTimeoutError) Error() string {
	return fmt.Sprintf("no answer within %s (see --request-timeout)", time.Duration(e))
}

// idleTimeoutReader is a response body that fails when it stalls.
type idleTimeoutReader struct {
	body    io.ReadCloser
	timeout time.Duration
	cancel  context.CancelFunc
}

// OpenWithIdleTimeout calls open, and returns its result. It cancels the context of open if that
// call, or a later Read, takes longer than timeout.
func OpenWithIdleTimeout(ctx context.Context, timeout time.Duration, open func(context.Context) (io.ReadCloser, error)) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	r := &idleTimeoutReader{timeout: timeout, cancel: cancel}
	if err := r.await(func() (err error) { r.body, err = open(ctx); return err }); err != nil {
		cancel()
		return nil, err
	}
	return r, nil
}

// await runs step, and cancels the request if that takes longer than the timeout.
func (r *idleTimeoutReader) await(step func() error) error {
	timer := time.AfterFunc(r.timeout, r.cancel)
	err := step()
	if expired := !timer.Stop(); expired && err != nil {
		return idleTimeoutError(r.timeout)
	}
	return err
}

func (r *idleTimeoutReader) Read(p []byte) (n int, err error) {
	err = r.await(func() (err error) { n, err = r.body.Read(p); return err })
	return n, err
}

func (r *idleTimeoutReader) Close() error {
	defer r.cancel()
	return r.body.Close()
}

// firstResponseTransport fails early if the API server does not answer the first request, or the
// first after a pause. A request that follows a response has the client's whole timeout.
type firstResponseTransport struct {
	next         http.RoundTripper
	timeout      time.Duration
	lastResponse *atomic.Pointer[time.Time] // the time of the last response to any client in this process
}

// RoundTrip sends the request, with the short idle timeout unless the API server has responded
// recently.
func (f firstResponseTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	var response *http.Response
	send := func(ctx context.Context) (_ io.ReadCloser, err error) {
		if response, err = f.next.RoundTrip(r.WithContext(ctx)); err != nil {
			return nil, err
		}
		f.lastResponse.Store(new(time.Now()))
		return response.Body, nil
	}
	if last := f.lastResponse.Load(); last != nil && time.Since(*last) < f.timeout {
		_, err := send(r.Context())
		return response, err
	}
	body, err := OpenWithIdleTimeout(r.Context(), f.timeout, send)
	if err != nil {
		return nil, err
	}
	response.Body = body
	return response, nil
}

// WrappedRoundTripper lets client-go cancel a request without a warning.
func (f firstResponseTransport) WrappedRoundTripper() http.RoundTripper { return f.next }

// APINeverResponded reports whether err is a timeout and the API server has not responded to any
// request yet.
func (c *Cluster) APINeverResponded(err error) bool {
	return errors.As(err, new(idleTimeoutError)) && c.lastResponse.Load() == nil
}

// OptionalRequestTimeout bounds a request that a command can do without.
const OptionalRequestTimeout = 3 * time.Second

// Parallel runs tasks concurrently and waits for all of them, so that their timeouts for a dead
// node overlap.
func Parallel(tasks ...func()) {
	var wg sync.WaitGroup
	for _, task := range tasks {
		wg.Go(task)
	}
	wg.Wait()
}

// Interrupted returns an error if ctx is done, for example after Ctrl-C.
func Interrupted(ctx context.Context) error {
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", ctx.Err())
	}
	return nil
}
