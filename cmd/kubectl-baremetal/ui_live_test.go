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
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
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

// takeProbes returns the number of client probes of each IP since the last call.
func (c *liveCluster) takeProbes() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	probes := c.probes
	c.probes = map[string]int{}
	return probes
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

// crowdedShop returns a cluster in which shop/api is outside the sample. Its IP has moved, so the
// plugin also discards the result from the previous sample, without a minute's wait.
func crowdedShop(t *testing.T) *stage {
	s := shopWith(t, 40)
	s.placeFirstServiceOn("n2")
	return s
}

// with applies change to s, and returns s.
func (s *stage) with(change func(*stage)) *stage {
	change(s)
	return s
}

const (
	apiIsNotServed = "\nshop/api | not served | 10.1.0.1 |"
	apiIsServed    = "\nshop/api | served | 10.1.0.1 |"
)

func TestPageKeepsAFailureThatLeavesTheSample(t *testing.T) {
	c := newLiveCluster(shopWith(t, 0).with(apiRefusesItsPort))
	c.shows(apiIsNotServed)
	c.become(crowdedShop(t).with(apiRefusesItsPort))
	c.shows("bad(1 of 41 Services is not served: shop/api)", apiIsNotServed)
	c.become(crowdedShop(t))
	c.shows("good(All Services are announced (41))", apiIsServed)
}

func TestPageKeepsAFailureWhenTheNextSampleIsTaken(t *testing.T) {
	suite.Slow(t, "is slow")
	c := newLiveCluster(shopWith(t, 0).with(apiRefusesItsPort))
	c.shows(apiIsNotServed)
	c.become(shopWith(t, 40).with(apiRefusesItsPort))
	time.Sleep(time.Minute)
	c.shows(apiIsNotServed, "\nteam/s039 | served |")
}

func TestPageShowsARepairAtTheNextRefresh(t *testing.T) {
	c := newLiveCluster(shopWith(t, 3).with(apiRefusesItsPort))
	c.shows(apiIsNotServed)
	c.takeProbes()
	c.become(shopWith(t, 3))
	for range 3 {
		c.shows("good(All Services are served (4))", apiIsServed+" 80 | 2 of 2 | n1 | AGE [TIME] | AGE [TIME] |")
	}
	if probes := c.takeProbes(); len(probes) != 1 || probes["10.1.0.1"] != 1 {
		t.Errorf("want one more probe of the IP that had failed, and no other: %v", probes)
	}
}

func TestPageKeepsAFailureWhileProbesAreInconclusive(t *testing.T) {
	failing := func(suffix string) func(*liveCluster) {
		return func(c *liveCluster) {
			c.intercept(&c.announcers, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
				if strings.HasSuffix(r.URL.Path, suffix) {
					http.Error(w, "restarting", http.StatusServiceUnavailable)
					return
				}
				next.ServeHTTP(w, r)
			})
		}
	}
	for name, disturb := range map[string]func(*liveCluster){
		"no announcer responds":   failing(""),
		"the probe request fails": failing(debugapi.CheckPath),
		"the announcer is too slow": func(c *liveCluster) {
			s := shopWith(c.t, 0)
			s.answer = func(l *debugapi.CheckedLink) { l.Ports[0] = l.Ports[0].NotTried(debugapi.TooSlow) }
			c.become(s)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newLiveCluster(shopWith(t, 0).with(apiRefusesItsPort))
			c.shows(apiIsNotServed)
			disturb(c)
			for range 2 {
				c.shows(apiIsNotServed, "port 80 is refused", "What to do: ")
			}
			c.become(shopWith(t, 0))
			c.shows(apiIsServed)
		})
	}
}

func TestPageDropsAFailureThatCanNoLongerBeProbed(t *testing.T) {
	for want, change := range map[string]func(*stage){
		"\nshop/api | announced |": func(s *stage) {
			s.answer = func(l *debugapi.CheckedLink) {
				l.Ports[0] = l.Ports[0].NotTried("it has source ranges, and no node port")
			}
		},
		"!shop/api": func(s *stage) {
			s.plan.World.Services = s.plan.World.Services[1:]
			s.reportOwners()
		},
	} {
		c := newLiveCluster(shopWith(t, 1).with(apiRefusesItsPort))
		c.shows(apiIsNotServed)
		c.become(shopWith(t, 1).with(change))
		c.shows(want, "h1: good(")
		c.takeProbes()
		c.shows(want, "h1: good(")
		if probes := c.takeProbes(); len(probes) > 0 {
			t.Errorf("%q: it still probes %v", want, probes)
		}
	}
}

func TestPageHidesAFailureWhileTheServiceHasNoPods(t *testing.T) {
	c := newLiveCluster(shopWith(t, 0).with(apiRefusesItsPort))
	c.shows(apiIsNotServed)
	idle := crowdedShop(t)
	idle.plan.World.Services[0].Endpoints = plan.Endpoints{}
	announced := &idle.objects["/api/v1/services"].(v1.ServiceList).Items[0].Status.Conditions[1]
	announced.Status, announced.Reason = metav1.ConditionFalse, string(plan.NoEndpoints)
	c.become(idle)
	c.takeProbes()
	c.shows("!port 80 is refused")
	if probes := c.takeProbes(); len(probes) > 0 {
		t.Errorf("it still probes %v", probes)
	}
	c.become(crowdedShop(t).with(apiRefusesItsPort))
	c.shows(apiIsNotServed, "port 80 is refused")
}

// The probes of a Service's IP can all miss its one broken pod.
func TestPageProbesThePodsOfAFailedService(t *testing.T) {
	broken := newStage(t)
	broken.compares().podReplies(reset, func(_, on string) bool { return on == "n2" })
	c := newLiveCluster(broken)
	c.shows("\nshop/web | not served |")
	withBrokenPod := c.announcers
	c.become(newStage(t).with(func(s *stage) { s.compares() }))
	c.intercept(&c.announcers, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.URL.Query().Has("pods") {
			next = withBrokenPod
		}
		next.ServeHTTP(w, r)
	})
	c.shows("!shop/web | served |", "web-2")
}

func TestPageLimitsTheProbesOfALargeOutage(t *testing.T) {
	const services, perRefresh = 40, 16
	c := newLiveCluster(shopWith(t, services-1).with(portIsRefused), "--try-all")
	c.shows("40 of 40 Services are not served")
	c.takeProbes()
	probed := map[string]bool{}
	for range 3 {
		c.shows("40 of 40 Services are not served")
		probes := c.takeProbes()
		if len(probes) != perRefresh {
			t.Errorf("one refresh has probed %d IPs, want %d", len(probes), perRefresh)
		}
		for address := range probes {
			probed[address] = true
		}
	}
	if len(probed) != services {
		t.Errorf("three refreshes have probed only %d IPs", len(probed))
	}
}

func TestPageShowsTheAdviceToRebalanceApartFromAnOutage(t *testing.T) {
	uneven := func() *stage {
		s := fiveServices(t)
		for i := range s.plan.World.Services {
			svc := &s.plan.World.Services[i]
			svc.Homes = config.Homes{{Address: svc.Addresses[0], Node: "n1"}}
		}
		s.reportOwners()
		return s
	}
	const spread = "p: spread: uneven"
	c := newLiveCluster(uneven().with(apiRefusesItsPort))
	c.shows("h1: bad(1 of 5 Services is not served: shop/api)\np: Probed 5 of 5.\n\nNodes", "Other warnings\n"+spread)
	c.become(uneven())
	c.shows("p: Probed 5 of 5.\n"+spread, "!Other warnings")
}
