// Package apiserver monitors the API server on this host. Given a kubeconfig, it probes the
// server's health and watches the control-plane Nodes. It never writes to the API. Start with
// apiserver.go.
package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"syscall"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// Every probe adds a line to the audit log, so a healthy server is probed infrequently. Recheck
// lets the caller detect a server's exit sooner.
const (
	readyProbeInterval   = 2 * time.Second
	unreadyProbeInterval = 500 * time.Millisecond
	downProbeInterval    = 250 * time.Millisecond

	slowThreshold = time.Second // a slower probe counts as failed until its response arrives
	probeTimeout  = 3 * time.Second
)

// ErrNotProbed is returned by Level until the first probe has finished.
var ErrNotProbed = errors.New("not probed yet")

// Options configures a Watcher.
type Options struct {
	Kubeconfig string
	Address    netip.AddrPort // defaults to the server in the kubeconfig
	Notify     func()         // called when the level or a Node changes; must not block
	Log        *slog.Logger
}

// Watcher monitors one API server. Its methods are safe for concurrent use.
type Watcher struct {
	o       Options
	recheck chan struct{}

	mu       sync.Mutex
	client   *http.Client
	level    owner.Level
	why      error
	nodes    map[string]Node
	endWatch context.CancelFunc
}

// New reads the kubeconfig and returns a Watcher, which does not connect until Run is called. The
// server's address must be a non-loopback IP with a port.
func New(o Options) (*Watcher, error) {
	w := &Watcher{o: o, why: ErrNotProbed, recheck: make(chan struct{}, 1), endWatch: func() {}}
	server, err := w.load()
	if err != nil {
		return nil, err
	}
	if u, err := url.Parse(server); err == nil && !o.Address.IsValid() {
		w.o.Address, _ = netip.ParseAddrPort(u.Host)
	}
	if !w.o.Address.Addr().IsGlobalUnicast() {
		return nil, fmt.Errorf("%s points to the server %s, which is not this machine's IP address and a port: set --api-server", o.Kubeconfig, server)
	}
	return w, nil
}

// load reads the kubeconfig, replaces the Watcher's HTTP client with one that uses its credentials,
// and returns the kubeconfig's server URL.
func (w *Watcher) load() (server string, err error) {
	c, err := clientcmd.BuildConfigFromFlags("", w.o.Kubeconfig)
	if err != nil {
		return "", fmt.Errorf("read the kubeconfig: %w", err)
	}
	tls, err := rest.TLSConfigFor(c)
	if err != nil {
		return "", fmt.Errorf("use %s: %w", w.o.Kubeconfig, err)
	}
	c.UserAgent = "announcer-control-plane"
	transport, err := rest.HTTPWrappersForConfig(c, &http.Transport{ // never through a proxy
		TLSClientConfig: tls, TLSHandshakeTimeout: probeTimeout, IdleConnTimeout: 2 * readyProbeInterval,
	})
	if err != nil {
		return "", fmt.Errorf("use %s: %w", w.o.Kubeconfig, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.client = &http.Client{Transport: transport}
	return c.Host, nil
}

// Address returns the API server's IP and port.
func (w *Watcher) Address() netip.AddrPort { return w.o.Address }

// Level returns the API server's health according to the latest probe. The error explains any level
// other than Ready.
func (w *Watcher) Level() (owner.Level, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.level, w.why
}

// Recheck triggers an immediate health probe over a new connection. It does not block.
func (w *Watcher) Recheck() {
	select {
	case w.recheck <- struct{}{}:
	default:
	}
}

// Run probes the API server and watches the control-plane Nodes until ctx is cancelled.
func (w *Watcher) Run(ctx context.Context) error {
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { w.watchNodes(ctx) })
	for {
		level, why := w.probe(ctx)
		pause := readyProbeInterval
		if level != owner.Ready {
			_, unreadable := w.load() // the credentials may have been renewed
			why, pause = errors.Join(why, unreadable), unreadyProbeInterval
		}
		if level == owner.Down {
			pause = downProbeInterval
		}
		w.setLevel(level, why)
		select {
		case <-ctx.Done():
			return nil
		case <-w.recheck:
			w.currentClient().CloseIdleConnections()
		case <-time.After(pause):
		}
	}
}

// probe determines the API server's health level from /readyz, falling back to /livez. The error
// explains any level other than Ready.
func (w *Watcher) probe(ctx context.Context) (owner.Level, error) {
	status, why := w.status(ctx, "/readyz", owner.Ready)
	switch {
	case why == nil:
		return owner.Ready, nil
	case errors.Is(why, syscall.ECONNREFUSED):
		return owner.Down, why
	case status == http.StatusUnauthorized: // other clients may be served normally
		return owner.Live, fmt.Errorf("%w: renew %s", why, w.o.Kubeconfig)
	case status == http.StatusForbidden: // a starting server denies requests until it has loaded the RBAC rules
		return owner.Live, fmt.Errorf("%w: that is normal while the API server starts; if the error lasts, allow the user in %s to get /readyz", why, w.o.Kubeconfig)
	}
	if _, err := w.status(ctx, "/livez", owner.Live); err != nil {
		return owner.Failing, why
	}
	return owner.Live, why
}

// status requests the health endpoint at path and returns the HTTP status code, with an error
// unless it is 200. levelIfOK is the level that a success would confirm. If the server is at that
// level or above and takes longer than slowThreshold to respond, status marks it as Failing while
// it continues to wait.
func (w *Watcher) status(ctx context.Context, path string, levelIfOK owner.Level) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var status int
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		var response *http.Response
		if response, err = w.get(ctx, path); response != nil {
			status = response.StatusCode
			_, _ = io.Copy(io.Discard, response.Body) // lets the connection be reused
			_ = response.Body.Close()
		}
	}()
	select {
	case <-done:
	case <-time.After(slowThreshold):
		if level, _ := w.Level(); level >= levelIfOK {
			w.setLevel(owner.Failing, fmt.Errorf("%s takes more than %v", path, slowThreshold))
		}
		<-done
	}
	return status, err
}

func (w *Watcher) setLevel(level owner.Level, why error) {
	w.mu.Lock()
	changed := level != w.level || w.why == ErrNotProbed
	w.level = level
	w.why = why
	if level == owner.Down {
		w.endWatch() // an open watch would delay the server's shutdown
	}
	w.mu.Unlock()
	if changed {
		w.o.Notify()
	}
}

func (w *Watcher) currentClient() *http.Client {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.client
}

// get sends a GET request to the API server. For any status other than 200 it returns both the
// response and an error. The caller must close the body of a non-nil response.
func (w *Watcher) get(ctx context.Context, path string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+w.o.Address.String()+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := w.currentClient().Do(request)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s returned %s", request.URL, response.Status)
	}
	return response, err
}
