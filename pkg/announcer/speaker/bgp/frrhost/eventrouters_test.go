package frrhost_test

import (
	"errors"
	"fmt"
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

// birdOfTheManual has the settings that docs/routers.md gives for a peer with gracefulRestart.
const birdOfTheManual = `
router id 192.0.2.1;
protocol device { scan time 1; }
protocol kernel { merge paths on; ipv4 { export all; }; }
protocol bgp n1 {
  local as 64501;
  neighbor 192.0.2.11 as 64500;
  direct;
  error wait time 1, 1;
  ipv4 { import all; export none; };
}
`

// birdRouter is BIRD with the configuration birdOfTheManual.
type birdRouter struct {
	*host
	birdc func(...string) string
}

func newBIRDRouter(h *host) eventRouter { return &birdRouter{host: h} }

func (r *birdRouter) boot()                         { r.startBGP() }
func (r *birdRouter) stopBGP(signal syscall.Signal) { r.stop("bird", signal) }
func (r *birdRouter) resetSession()                 { r.birdc("restart", "n1") }

func (r *birdRouter) startBGP() {
	r.birdc = r.bird(birdOfTheManual)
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
