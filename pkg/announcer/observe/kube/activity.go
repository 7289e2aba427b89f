package kube

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// apiSilenceTimeout is how long the API server may send nothing before it counts as
	// unreachable. Even an idle HTTP/2 connection carries a PING frame every few seconds.
	apiSilenceTimeout = 12 * time.Second

	dialTimeout = 10 * time.Second
)

// apiActivity records when data last arrived from the API server. A connection whose packets are
// dropped reports no error for a long time. Tracking reads detects this without extra requests.
type apiActivity struct {
	started   time.Time
	lastRead  atomic.Int64 // time of the last read, as a duration since started
	usesHTTP2 atomic.Bool  // only HTTP/2 has traffic while it is idle
}

// dial opens a connection to the API server that records the time of each read in a.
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

// wrap returns a RoundTripper that calls next and records whether the response used HTTP/2.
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

// silentSince returns when data last arrived from the API server, if that was at least
// apiSilenceTimeout ago. Otherwise, or if the connection does not use HTTP/2, it returns the zero
// time.
func (a *apiActivity) silentSince(now time.Time) time.Time {
	last := a.started.Add(time.Duration(a.lastRead.Load()))
	if !a.usesHTTP2.Load() || now.Sub(last) < apiSilenceTimeout {
		return time.Time{}
	}
	return last
}
