package kube

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// apiSilenceTimeout is how long the API server may send nothing before it counts as lost. An idle
	// HTTP/2 connection carries a PING frame every few seconds.
	apiSilenceTimeout = 12 * time.Second

	dialTimeout = 10 * time.Second
)

// apiActivity records when the last bytes came from the API server. A connection whose packets are
// dropped reports no error for a long time. Watching the bytes finds that without any request.
type apiActivity struct {
	started   time.Time
	lastRead  atomic.Int64 // when bytes last came, as a duration since started
	usesHTTP2 atomic.Bool  // only HTTP/2 has traffic while it is idle
}

// dial connects to the API server.
func (a *apiActivity) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := &net.Dialer{Timeout: dialTimeout, KeepAlive: dialTimeout}
	c, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return activityConn{c, a}, nil
}

type activityConn struct {
	net.Conn
	activity *apiActivity
}

func (c activityConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.activity.lastRead.Store(int64(time.Since(c.activity.started)))
	}
	return n, err
}

// wrap notes by which protocol answers come.
func (a *apiActivity) wrap(next http.RoundTripper) http.RoundTripper { return activityTripper{next, a} }

type activityTripper struct {
	next     http.RoundTripper
	activity *apiActivity
}

func (t activityTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err == nil {
		t.activity.usesHTTP2.Store(response.ProtoMajor >= 2)
	}
	return response, err
}

// silentSince returns when the last bytes came from the API server. It is zero if that was within
// the timeout, or if the connection does not use HTTP/2.
func (a *apiActivity) silentSince(now time.Time) time.Time {
	last := a.started.Add(time.Duration(a.lastRead.Load()))
	if !a.usesHTTP2.Load() || now.Sub(last) < apiSilenceTimeout {
		return time.Time{}
	}
	return last
}
