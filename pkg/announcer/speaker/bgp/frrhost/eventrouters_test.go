package frrhost_test

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
)

// An eventRouter is a router whose BGP daemon can be stopped and started. It accepts the node, and
// also tries to connect to the node.
type eventRouter interface {
	boot()     // starts all daemons, and returns when the BGP daemon responds
	startBGP() // starts only the BGP daemon, and returns when it responds
	stopBGP(syscall.Signal)
	resetSession()

	// routeSession identifies the session from which the router has serviceRoute. It returns "" if
	// the route is missing or stale.
	routeSession() string
}

// frrRouter is FRR, with a configuration for bgpd.
type frrRouter struct {
	*host
	configuration string
}

// frrWith returns a constructor for an FRR router with additional lines.
func frrWith(lines ...string) func(*host) eventRouter {
	return func(h *host) eventRouter {
		return frrRouter{h, routerWith(append([]string{acceptsNode}, lines...)...)}
	}
}

func (r frrRouter) boot()                         { r.frr(r.configuration) }
func (r frrRouter) startBGP()                     { r.daemon("bgpd") }
func (r frrRouter) stopBGP(signal syscall.Signal) { r.stop("bgpd", signal) }
func (r frrRouter) resetSession()                 { r.vtysh("clear bgp 192.0.2.11") }

func (r frrRouter) routeSession() string {
	hasRoute := func() bool {
		paths := vtyshJSON[struct{ Paths []path }](r.host, "show bgp ipv4 unicast "+serviceRoute+" json").Paths
		return len(paths) > 0 && !paths[0].Stale
	}
	if !hasRoute() {
		return ""
	}
	got := r.side("192.0.2.11")
	if got.State != "Established" || !hasRoute() { // the first query may have seen an earlier session
		return ""
	}
	return fmt.Sprint(got.LocalPort, "-", got.Port)
}

// birdOfTheManual returns the example in docs/routers.md, with the line that the page adds for a peer
// with gracefulRestart.
func birdOfTheManual(h *host) string {
	page, err := os.ReadFile("../../../../../docs/routers.md")
	if err != nil {
		h.t.Fatal(err)
	}
	parts := birdExample.FindStringSubmatch(string(page))
	if parts == nil {
		h.t.Fatal("docs/routers.md has no example for BIRD with an error wait time")
	}
	return parts[1] + parts[3] + parts[2]
}

// birdExample matches the example before and after the opening of its template, and the added line.
var birdExample = regexp.MustCompile("(?s)## BIRD\n.*?```text\n(.*?template bgp nodes \\{)(.*?)```.*?`(error wait time [^`]*)`")

// birdRouter is BIRD with the configuration of birdOfTheManual.
type birdRouter struct {
	*host
	birdc func(...string) string
}

func newBIRDRouter(h *host) eventRouter { return &birdRouter{host: h} }

func (r *birdRouter) boot()                         { r.startBGP() }
func (r *birdRouter) stopBGP(signal syscall.Signal) { r.stop("bird", signal) }
func (r *birdRouter) resetSession()                 { r.birdc("restart", "n1") }

func (r *birdRouter) startBGP() {
	r.birdc = r.bird(birdOfTheManual(r.host))
	r.eventually(func() error {
		if got := r.birdc("show", "status"); !strings.Contains(got, "up and running") {
			return errors.New(got)
		}
		return nil
	})
}

// birdRouteTime matches the protocol of a route, and the time at which BIRD received the route.
var birdRouteTime = regexp.MustCompile(`\[n1 [^]]+\]`)

// routeSession relies on the events: each makes BIRD drop its routes, so none is stale.
func (r *birdRouter) routeSession() string {
	return birdRouteTime.FindString(r.birdc("show", "route", serviceRoute))
}
