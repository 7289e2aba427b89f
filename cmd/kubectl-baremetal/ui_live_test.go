package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/html"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// serveUI runs the ui command with the given flags until the test ends, and returns the page's URL.
func serveUI(t *testing.T, flags []string) string {
	t.Helper()
	args := append([]string{"ui", "--listen", "127.0.0.1:0"}, flags...)
	ctx, cancel := context.WithCancel(t.Context())
	reader, writer := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		err := run(ctx, args, writer, io.Discard)
		_ = writer.CloseWithError(err) // never fails
		ended <- err
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the command ended with %v", err)
		}
	})
	line, err := bufio.NewReader(reader).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(line)[0]
}

// liveCluster is a fake cluster that changes while the ui command runs. It forwards each request to
// the current stage, so no test edits a stage that is being read.
type liveCluster struct {
	t    *testing.T
	page string // the URL of the status page

	mu              sync.Mutex
	api, announcers http.Handler
	probes          map[string]int // the number of client probes, by IP
}

// newLiveCluster starts the ui command with flags, on a cluster whose first state is s.
func newLiveCluster(s *stage, flags ...string) *liveCluster {
	c := &liveCluster{t: s.t, probes: map[string]int{}}
	c.become(s)
	forward := func(target *http.Handler) string {
		return urlOf(c.t, func(w http.ResponseWriter, r *http.Request) {
			c.mu.Lock()
			handler := *target
			for _, address := range r.URL.Query()["address"] {
				c.probes[address]++
			}
			c.mu.Unlock()
			handler.ServeHTTP(w, r)
		})
	}
	kubeconfig := fakeapi.Kubeconfig(c.t, forward(&c.api))
	c.page = serveUI(c.t, append(flags, "--kubeconfig", kubeconfig, "--announcer-url", forward(&c.announcers)+"/{node}", "--request-timeout", "5m"))
	return c
}

// become makes s the cluster's state.
func (c *liveCluster) become(s *stage) {
	flags := s.serve()
	announcers := strings.TrimSuffix(flags[slices.Index(flags, "--announcer-url")+1], "/{node}")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.api, c.announcers = c.proxyTo(s.URL), c.proxyTo(announcers)
}

func (c *liveCluster) proxyTo(server string) http.Handler {
	target, err := url.Parse(server)
	if err != nil {
		c.t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return proxy
}

// intercept passes the requests for target, which is c.api or c.announcers, to handle until the
// next call of become. next is the handler that would have served the request.
func (c *liveCluster) intercept(target *http.Handler, handle func(w http.ResponseWriter, r *http.Request, next http.Handler)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *target
	*target = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, next) })
}

// shows loads the page once, and fails the test unless its outline contains each of parts.
func (c *liveCluster) shows(parts ...string) {
	c.t.Helper()
	response, err := http.Get(c.page)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	document, err := html.Parse(response.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	checkOutline(c.t, document, parts...)
}

// checkOutline fails the test unless the page's outline, without its times, contains each of parts.
// A part that begins with "!" must be absent.
func checkOutline(t *testing.T, document *html.Node, parts ...string) {
	t.Helper()
	shown := timeless(outline(t, document))
	for _, part := range parts {
		if text, never := strings.CutPrefix(part, "!"); strings.Contains(shown, text) == never {
			t.Fatalf("want %q:\n%s", part, shown)
		}
	}
}

// shopWith returns a healthy cluster with the Service shop/api at 10.1.0.1, and with further
// Services that were created later.
func shopWith(t *testing.T, newer int) *stage {
	keys := []string{"shop/api"}
	for i := range newer {
		keys = append(keys, fmt.Sprintf("team/s%03d", i))
	}
	s := stageWith(t, "10.1.0.0/23", keys...)
	s.placeFirstServiceOn("n1")
	return s
}

// placeFirstServiceOn makes node the owner of the first Service's IP. That Service stays the oldest.
func (s *stage) placeFirstServiceOn(node string) {
	first := &s.plan.World.Services[0]
	first.Local, first.Endpoints = true, plan.Endpoints{Ready: []string{node}}
	s.reportOwners()
	services := s.objects["/api/v1/services"].(v1.ServiceList).Items
	for i := range services {
		services[i].CreationTimestamp = metav1.NewTime(sceneTime.Add(time.Duration(i) * time.Second))
	}
}

// with applies change to s, and returns s.
func (s *stage) with(change func(*stage)) *stage {
	change(s)
	return s
}

const apiIsServed = "\nshop/api | served | 10.1.0.1 |"

func TestPageNamesItsCluster(t *testing.T) {
	c := newLiveCluster(shopWith(t, 0))
	c.shows("title: All Services are served (1) - here - ccm-baremetal", "ccm-baremetal in context here (SERVER)", apiIsServed)
}
