package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

// streaming selects how an API server responds to a request for a streaming list.
type streaming string

const (
	oldAPIServer streaming = "old API server" // refuses the request
	oldEtcd      streaming = "old etcd"       // accepts it, and sends an error as the only event
	newEtcd      streaming = "new etcd"       // streams the list
)

// withEachStreaming runs test in a synctest bubble, once for each kind of streaming list support.
func withEachStreaming(t *testing.T, test func(*testing.T, streaming)) {
	for _, s := range []streaming{oldAPIServer, oldEtcd, newEtcd} {
		t.Run(string(s), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, s) })
		})
	}
}

// restorableAPI is an HTTP transport that simulates an API server with one Node. Like a real
// server, it accepts a watch from a future resourceVersion, but lets a list at such a version time
// out.
type restorableAPI struct {
	streaming streaming
	early     time.Duration // how long before its timeout a watch ends

	mu      sync.Mutex
	node    string
	version int
	down    error
	busy    time.Time // lists are throttled until this time
	watches []*io.PipeWriter
	lists   []time.Time
}

const (
	errorEvent   = `{"type": "ERROR", "object": {"apiVersion": "v1", "kind": "Status", "status": "Failure", %s}}`
	streamedList = `{"type": "ADDED", "object": {"apiVersion": "v1", "kind": "Node", "metadata": {"name": %q}}}
{"type": "BOOKMARK", "object": {"apiVersion": "v1", "kind": "Node", "metadata": {"resourceVersion": "%d", "annotations": {"k8s.io/initial-events-end": "true"}}}}`
)

func (a *restorableAPI) RoundTrip(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	streams := query.Has("sendInitialEvents")
	requested, _ := strconv.Atoi(query.Get("resourceVersion"))
	a.mu.Lock()
	down, busy, node, version := a.down, a.busy, a.node, a.version
	a.mu.Unlock()
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case down != nil:
		time.Sleep(2 * time.Second)
		return nil, down
	case streams && a.streaming == oldAPIServer:
		w.WriteHeader(http.StatusUnprocessableEntity)
	case streams && a.streaming == oldEtcd:
		fmt.Fprintf(w, errorEvent, `"code": 500, "reason": "InternalError"`)
	case streams && requested > version:
		time.Sleep(3 * time.Second)
		fmt.Fprintf(w, errorEvent, `"code": 504, "reason": "Timeout", "details": {"causes": [{"reason": "ResourceVersionTooLarge"}]}`)
	case query.Has("watch"):
		if streams {
			a.change(func() { a.lists = append(a.lists, time.Now()) })
			fmt.Fprintf(w, streamedList, node, version)
		}
		response := w.Result()
		seconds, _ := strconv.Atoi(query.Get("timeoutSeconds"))
		events := a.openWatch(time.Duration(seconds)*time.Second - a.early)
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(response.Body, events), events}
		return response, nil
	case time.Now().Before(busy):
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
	case requested > version:
		time.Sleep(3 * time.Second)
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusGatewayTimeout)
		json.NewEncoder(w).Encode(metav1.Status{
			TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}, Status: metav1.StatusFailure, Code: http.StatusGatewayTimeout,
			Reason: metav1.StatusReasonTimeout, Details: &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: metav1.CauseTypeResourceVersionTooLarge}}},
		})
	default:
		a.change(func() { a.lists = append(a.lists, time.Now()) })
		fmt.Fprintf(w, `{"apiVersion": "v1", "kind": "NodeList", "metadata": {"resourceVersion": "%d"}, "items": [{"metadata": {"name": %q}}]}`, version, node)
	}
	return w.Result(), nil
}

func (a *restorableAPI) openWatch(timeout time.Duration) io.ReadCloser {
	body, events := io.Pipe()
	time.AfterFunc(timeout, func() { events.Close() })
	a.change(func() { a.watches = append(a.watches, events) })
	return body
}

func (a *restorableAPI) change(do func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	do()
}

// interrupt closes all watches, and blocks for d while all requests fail with err.
func (a *restorableAPI) interrupt(err error, d time.Duration) {
	a.change(func() {
		a.down, a.lists = err, nil
		for _, w := range a.watches {
			w.Close()
		}
	})
	time.Sleep(d)
	a.change(func() { a.down = nil })
}

// followers starts count Node reflectors, one per simulated announcer, and returns their stores
// once they are idle.
func (a *restorableAPI) followers(t *testing.T, count int) (stores []cache.Store) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	for range count {
		api, err := NewAPI(&rest.Config{Host: "http://api.invalid", Transport: a})
		must(t, err)
		store := cache.NewStore(cache.MetaNamespaceKeyFunc)
		stores = append(stores, store)
		running.Go(func() {
			follow(ctx, api.nodes(), &corev1.Node{}, store, followOptions{resource: "Nodes", onResult: func(error) {}})
		})
	}
	time.Sleep(time.Minute)
	return stores
}

func TestFollowRecoversFromARestoreOfEtcdWithinAMinute(t *testing.T) {
	for name, c := range map[string]struct {
		outage  error
		lasts   time.Duration
		version int // after the restore; it was 100
	}{
		"connections are refused":   {syscall.ECONNREFUSED, 5 * time.Minute, 50},
		"connections time out":      {os.ErrDeadlineExceeded, 5 * time.Minute, 50},
		"the host is unreachable":   {syscall.EHOSTUNREACH, 5 * time.Minute, 50},
		"no request fails":          {nil, 0, 50},
		"the version has caught up": {syscall.ECONNREFUSED, 5 * time.Minute, 150},
	} {
		t.Run(name, func(t *testing.T) {
			withEachStreaming(t, func(t *testing.T, s streaming) {
				api := &restorableAPI{streaming: s, node: "undone", version: 100}
				stores := api.followers(t, 50)
				api.change(func() { api.node, api.version = "restored", c.version })
				api.interrupt(c.outage, c.lasts)
				time.Sleep(time.Minute)
				for i, store := range stores {
					if nodes := store.ListKeys(); !slices.Equal(nodes, []string{"restored"}) {
						t.Fatalf("announcer %d has the Nodes %v", i, nodes)
					}
				}
			})
		})
	}
}

func TestFollowSpreadsTheListsAfterAnOutage(t *testing.T) {
	withEachStreaming(t, func(t *testing.T, s streaming) {
		const announcers = 200
		api := &restorableAPI{streaming: s, node: "n1", version: 100}
		api.followers(t, announcers)
		api.interrupt(syscall.ECONNREFUSED, 3*time.Second)
		time.Sleep(time.Hour)
		api.change(func() {
			if len(api.lists) != announcers {
				t.Fatalf("%d lists, want one of each announcer", len(api.lists))
			}
			const quarter = announcers / 4
			for i, first := range api.lists[:announcers-quarter] {
				if took := api.lists[i+quarter].Sub(first); took < 2*time.Second {
					t.Fatalf("a quarter of the announcers list within %s", took)
				}
			}
		})
	})
}

func TestFollowListsNothingAtRest(t *testing.T) {
	withEachStreaming(t, func(t *testing.T, s streaming) {
		api := &restorableAPI{streaming: s, node: "n1", version: 100, early: 300 * time.Millisecond}
		api.followers(t, 1)
		time.Sleep(time.Hour)
		api.change(func() {
			if len(api.lists) != 1 || len(api.watches) < 6 {
				t.Errorf("%d lists and %d watches", len(api.lists), len(api.watches))
			}
		})
	})
}

// An error would count as an outage of the API server, and lower this node's rank.
func TestThrottledListIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &restorableAPI{node: "n1", version: 100, busy: time.Now().Add(5 * time.Second)}
		api, err := NewAPI(&rest.Config{Host: "http://api.invalid", Transport: server})
		must(t, err)
		_, err = api.nodes().get(t.Context(), metav1.ListOptions{})
		must(t, err)
	})
}
