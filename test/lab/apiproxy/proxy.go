// Package apiproxy is a proxy for the API server that injects faults: a bad network, an overloaded
// server, or a compacted watch history.
package apiproxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"
)

// Config sets a Proxy's listener and upstream server.
type Config struct {
	Listener  net.Listener // closed by Close
	Cert      tls.Certificate
	Server    *url.URL
	Transport http.RoundTripper // to Server; clients' own credentials go through
}

// A Proxy passes requests on to the API server, through the faults that are
// set. Without any it only passes them on.
type Proxy struct {
	forward http.Handler
	server  *http.Server
	done    chan struct{}
	failure error // why serving ended by itself; valid once done is closed

	mu      sync.Mutex
	handler http.Handler
	alive   context.Context // cancelled by Break, to abort requests in flight
	kill    context.CancelFunc
}

// Start starts a Proxy.
func Start(c Config) *Proxy {
	forward := httputil.NewSingleHostReverseProxy(c.Server)
	forward.Transport = c.Transport
	forward.FlushInterval = -1 // a watch event must not wait for the next one
	// Errors here are intended, and the clients log them.
	silent := log.New(io.Discard, "", 0)
	forward.ErrorLog = silent
	forward.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {
		panic(http.ErrAbortHandler) // a server that is gone answers nothing
	}
	p := &Proxy{forward: forward, done: make(chan struct{})}
	p.alive, p.kill = context.WithCancel(context.Background())
	p.Set()
	p.server = &http.Server{
		Handler:           p,
		TLSConfig:         &tls.Config{Certificates: []tls.Certificate{c.Cert}},
		ErrorLog:          silent,
		ReadHeaderTimeout: time.Minute,
	}
	go func() {
		defer close(p.done)
		if err := p.server.ServeTLS(c.Listener, "", ""); !errors.Is(err, http.ErrServerClosed) {
			p.failure = err
		}
	}()
	return p
}

// Set replaces the faults, which apply in the given order. Requests in flight are not affected.
func (p *Proxy) Set(faults ...Fault) {
	handler := p.forward
	for i := len(faults) - 1; i >= 0; i-- {
		handler = faults[i](handler)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.handler = handler
}

// Break aborts all requests in flight, including watches.
func (p *Proxy) Break() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kill()
	p.alive, p.kill = context.WithCancel(context.Background())
}

// Close aborts all requests and stops the Proxy. It returns an error if the Proxy had failed
// earlier.
func (p *Proxy) Close() error {
	p.Break()
	err := p.server.Close()
	<-p.done
	return errors.Join(err, p.failure)
}

// ServeHTTP reads the whole request body, and then passes the request through the faults.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// A server may reject a write without reading its body. Proxying between two HTTP/2 connections
	// then sometimes loses the end of the response, and the client hangs.
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	p.mu.Lock()
	handler, alive := p.handler, p.alive
	p.mu.Unlock()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(alive, cancel)()
	handler.ServeHTTP(w, r.WithContext(ctx))
}
