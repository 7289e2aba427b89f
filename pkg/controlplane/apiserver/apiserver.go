// Package apiserver watches the API server of this machine: whether it is ready,
// and which control-plane Nodes it knows. It writes nothing.
package apiserver

import (
	"context"
	"encoding/json"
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

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	probeEvery = 250 * time.Millisecond
	listEvery  = 10 * time.Second

	// patience is how long a server that listens may fail. An election in etcd
	// fails all API servers for a second or two, and a move would help nobody.
	patience = 3 * time.Second

	nodesPath = "/api/v1/nodes?resourceVersion=0&labelSelector=node-role.kubernetes.io/control-plane"
	maxAnswer = 16 << 20
)

// Options is what a Watcher needs.
type Options struct {
	Kubeconfig string
	Address    netip.AddrPort // zero: the server of the kubeconfig
	Kick       func()         // called when readiness changes; must not block
	Log        *slog.Logger
}

// Watcher follows one API server. Its methods may be called from any goroutine.
type Watcher struct {
	o Options

	mu      sync.Mutex
	client  *http.Client
	unready error
	nodes   map[string]netip.Addr
}

// New reads the kubeconfig. It does not connect.
func New(o Options) (*Watcher, error) {
	w := &Watcher{o: o, unready: errors.New("no answer yet")}
	server, err := w.load()
	if err != nil {
		return nil, err
	}
	if u, err := url.Parse(server); err == nil && !o.Address.IsValid() {
		w.o.Address, _ = netip.ParseAddrPort(u.Host)
	}
	if !w.o.Address.Addr().IsGlobalUnicast() {
		return nil, fmt.Errorf("%s names the server %s, not this machine's IP address and a port: set --api-server", o.Kubeconfig, server)
	}
	return w, nil
}

// load makes a client from the kubeconfig, and returns the server that it names.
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
		TLSClientConfig: tls, TLSHandshakeTimeout: patience, IdleConnTimeout: patience,
	})
	if err != nil {
		return "", fmt.Errorf("use %s: %w", w.o.Kubeconfig, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.client = &http.Client{Transport: transport}
	return c.Host, nil
}

// Address returns where the API server listens.
func (w *Watcher) Address() netip.AddrPort { return w.o.Address }

// Ready returns nil if the API server is ready, else why it is not.
func (w *Watcher) Ready() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.unready
}

// Nodes returns the control-plane Nodes as last seen, each with its InternalIP if
// it has one. The caller must not change the map.
func (w *Watcher) Nodes() map[string]netip.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes
}

// Run watches until ctx ends.
func (w *Watcher) Run(ctx context.Context) error {
	var listing sync.WaitGroup
	defer listing.Wait()
	var succeeded, listed time.Time
	for {
		_, err := w.get(ctx, "/readyz")
		if err == nil {
			succeeded = time.Now()
		} else {
			_, unreadable := w.load() // the certificate may have been renewed
			err = errors.Join(err, unreadable)
		}
		if err == nil || errors.Is(err, syscall.ECONNREFUSED) || time.Since(succeeded) >= patience {
			w.setReady(err)
		}
		if err == nil && time.Since(listed) >= listEvery {
			listed = time.Now()
			listing.Go(func() { w.list(ctx) })
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(probeEvery):
		}
	}
}

func (w *Watcher) setReady(err error) {
	w.mu.Lock()
	changed := (err == nil) != (w.unready == nil)
	w.unready = err
	w.mu.Unlock()
	if changed {
		w.o.Kick()
	}
}

func (w *Watcher) list(ctx context.Context) {
	var list corev1.NodeList
	body, err := w.get(ctx, nodesPath)
	if err == nil {
		err = json.Unmarshal(body, &list)
	}
	if err != nil {
		w.o.Log.Warn("cannot list the control-plane Nodes, will retry", "err", err, "after", listEvery)
		return
	}
	nodes := map[string]netip.Addr{}
	for _, n := range list.Items {
		nodes[n.Name] = w.internalIP(n.Status.Addresses)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes = nodes
}

// internalIP returns the first one of the API server's family.
func (w *Watcher) internalIP(addresses []corev1.NodeAddress) netip.Addr {
	for _, entry := range addresses {
		a, err := netip.ParseAddr(entry.Address)
		if err == nil && entry.Type == corev1.NodeInternalIP && a.Is4() == w.o.Address.Addr().Is4() {
			return a
		}
	}
	return netip.Addr{}
}

func (w *Watcher) get(ctx context.Context, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+w.o.Address.String()+path, nil)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	client := w.client
	w.mu.Unlock()
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", request.URL, response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, maxAnswer))
}
