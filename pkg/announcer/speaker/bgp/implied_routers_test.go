package bgp_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// birdErrorWait is the setting that docs/bgp.md gives BIRD.
const birdErrorWait = "error wait time 1, 1;"

// frrWith starts FRR as docs/bgp.md configures it, with one more line.
func frrWith(line string) func(*host) {
	return func(h *host) {
		newFRR(h, `
router bgp 64501
 bgp router-id 10.0.0.1
 no bgp ebgp-requires-policy
 `+line+`
 neighbor nodes peer-group
 neighbor nodes remote-as 64500
 bgp listen range 192.0.2.0/25 peer-group nodes
`)
	}
}

func birdWith(settings string) func(*host) {
	return func(h *host) {
		newBIRD(h, "protocol bgp { local as 64501; neighbor 192.0.2.11 as 64500; passive; ipv4 { import all; export none; }; "+settings+" }\n")
	}
}

// oneRefusal is bgp.Refusals for a single router.
type oneRefusal struct{ atomic.Bool }

func (r *oneRefusal) Has(netip.Addr) bool            { return r.Load() }
func (r *oneRefusal) Set(_ netip.Addr, refused bool) { r.Store(refused) }

// routedNode is a node whose route a real router has installed.
type routedNode struct {
	*lan
	t       *testing.T
	want    []plan.Peering
	speaker *bgp.Speaker
	refusal oneRefusal
	stays   bool // what the speaker is told when it stops
}

func newRoutedNode(t *testing.T, router func(*host), keys string) *routedNode {
	t.Parallel()
	n := &routedNode{lan: newLAN(t, 2), t: t, want: written(t, keys), stays: true} // n2 keeps the router's link up
	r := n.router
	r.Must(r.Net.LinkSetHardwareAddr(r.Link("br0"), net.HardwareAddr{2, 0, 0, 0, 0, 1})) // with the MAC of port n1, a cut would leak
	router(r)
	n.start()
	n.waitRouted(true)
	return n
}

func (n *routedNode) start() {
	n.speaker = bgp.New(bgp.Options{
		Node: "n1", Dial: n.nodes[0].dial, NodeStays: func(context.Context) bool { return n.stays },
		Refusals: &n.refusal, Log: slog.New(slog.NewTextHandler(n.t.Output(), nil)),
	})
	n.t.Cleanup(n.speaker.Close)
	n.speaker.Set(n.want)
}

func (n *routedNode) stop() { n.speaker.Leave(n.t.Context()) }
func (n *routedNode) kill() { n.speaker.Close() }

// cut drops all packets of the node, while its link keeps its carrier.
func (n *routedNode) cut()  { n.router.run("ip", "link", "set", "n1", "nomaster") }
func (n *routedNode) heal() { n.router.run("ip", "link", "set", "n1", "master", "br0") }

// waitRouted returns how long it takes until the router's kernel has the route, or has none.
func (n *routedNode) waitRouted(want bool) time.Duration {
	n.t.Helper()
	began := time.Now()
	for ; time.Since(began) < waitTimeout; time.Sleep(20 * time.Millisecond) {
		if _, err := n.router.Net.RouteGet(net.IPv4(198, 51, 100, 1)); (err == nil) == want {
			return time.Since(began).Truncate(100 * time.Millisecond)
		}
	}
	n.t.Fatalf("want a route: %t; the session is %+v", want, n.speaker.Sessions())
	return 0
}

// wantWithdrawn fails unless the route goes well before the restart time is over.
func (n *routedNode) wantWithdrawn() {
	n.t.Helper()
	if took := n.waitRouted(false); took > 10*time.Second {
		n.t.Errorf("the route stayed for %s", took)
	}
}

// restartKeepsRoute fails if the router's kernel deletes the route, however briefly.
func (n *routedNode) restartKeepsRoute(end func()) {
	n.t.Helper()
	changes, done := make(chan netlink.RouteUpdate, 100), make(chan struct{})
	defer close(done)
	n.router.Must(netlink.RouteSubscribeAt(n.router.Space, changes, done))
	end()
	time.Sleep(time.Second)
	n.start()
	waitState(n.t, n.speaker, bgp.Established, "")
	time.Sleep(time.Second)
	for len(changes) > 0 {
		if c := <-changes; c.Type == unix.RTM_DELROUTE && c.Dst.String() == "198.51.100.1/32" {
			n.t.Error("the router has deleted the route")
		}
	}
}

// routersOfTheManual runs a test with default settings against FRR and BIRD.
func routersOfTheManual(t *testing.T, test func(*testing.T, *routedNode)) {
	t.Parallel()
	for name, router := range map[string]func(*host){"FRR": frrWith(""), "BIRD": birdWith(birdErrorWait)} {
		t.Run(name, func(t *testing.T) { test(t, newRoutedNode(t, router, "")) })
	}
}

func TestRoutesOutliveARestartButNoShutdownOrDrain(t *testing.T) {
	routersOfTheManual(t, func(t *testing.T, n *routedNode) {
		wantTimers(t, n.speaker, bgp.Timers{Hold: 9 * time.Second, Keepalive: 3 * time.Second, Restart: 30 * time.Second})
		n.restartKeepsRoute(n.stop)
		n.restartKeepsRoute(n.kill)

		n.stays = false
		n.stop()
		n.wantWithdrawn()

		// The node is drained while it has no announcer.
		n.start()
		n.waitRouted(true)
		n.kill()
		n.want[0].Leaving = plan.Draining
		n.start()
		n.wantWithdrawn()
	})
}

func TestSilentNodeLeavesTheRouterAndReturns(t *testing.T) {
	routersOfTheManual(t, func(t *testing.T, n *routedNode) {
		began := time.Now()
		n.cut()
		gone := n.waitRouted(false)
		if err := promises.HoldTime.Check(gone); err != nil {
			t.Error(err)
		}
		waitState(t, n.speaker, bgp.Connecting, "")
		if took := time.Since(began); took > time.Minute {
			t.Errorf("the node gave its connection up after %s", took)
		}
		if soak() {
			time.Sleep(time.Minute) // a pause that doubles would be at its limit
		}
		n.heal()
		back := n.waitRouted(true)
		if err := promises.RoutesReturn.Check(back); err != nil {
			t.Error(err)
		}
		t.Logf("the route was gone after %s, and back after %s", gone, back)
	})
}

func TestRoutesOfAKilledAnnouncerEndWithTheRestartTime(t *testing.T) {
	if !soak() {
		t.Skip("waits for the restart time: set CCM_SOAK=1")
	}
	routersOfTheManual(t, func(t *testing.T, n *routedNode) {
		n.kill()
		if took := n.waitRouted(false); (took - 30*time.Second).Abs() > time.Second {
			t.Errorf("the route stayed for %s", took)
		}
	})
}

func TestRouterWithAMinimumHoldTime(t *testing.T) {
	n := newRoutedNode(t, frrWith("bgp minimum-holdtime 20"), "")
	wantTimers(t, n.speaker, bgp.Timers{Hold: 90 * time.Second, Keepalive: 30 * time.Second, Restart: 30 * time.Second, HoldRefused: true})
	n.restartKeepsRoute(n.stop)
	n.stays = false
	n.stop()
	if n.refusal.Load() {
		t.Error("the refusal outlives a graceful leave")
	}
}

func TestRouterWithSlowKeepalives(t *testing.T) {
	n := newRoutedNode(t, birdWith("hold time 90; keepalive time 30;"), "")
	time.Sleep(12 * time.Second)
	if got := n.speaker.Sessions()[0]; got.State != bgp.Established || got.TimesEstablished != 1 {
		t.Errorf("got %+v", got)
	}
}

func TestRoutersWithoutGracefulRestartGetAGracefulLeave(t *testing.T) {
	t.Parallel()
	for name, router := range map[string]func(*host){"FRR": frrWith("bgp graceful-restart-disable"), "BIRD": birdWith("graceful restart off;")} {
		t.Run(name, func(t *testing.T) {
			n := newRoutedNode(t, router, "")
			wantTimers(t, n.speaker, bgp.Timers{Hold: 9 * time.Second, Keepalive: 3 * time.Second})
			began := time.Now()
			n.stop()
			if took := time.Since(began); took < n.want[0].Pause {
				t.Errorf("the session ended after %s, without the pause", took)
			}
			n.wantWithdrawn()
		})
	}
}

// This measures the table in docs/bgp.md: how long BIRD has no route after a node is back.
func TestReturnToBIRD(t *testing.T) {
	if !soak() {
		t.Skip("waits for BIRD's error wait time: set CCM_SOAK=1")
	}
	t.Parallel()
	powerCut := func(d time.Duration) func(*routedNode) {
		return func(n *routedNode) {
			n.cut()
			n.nodes[0].run("sh", "-c", "echo 1 >/proc/sys/net/ipv4/tcp_orphan_retries") // its socket must not outlive the cut
			n.kill()
			time.Sleep(d)
			n.heal()
			n.start()
		}
	}
	faults := map[string]func(*routedNode){
		"silent for 15 s": func(n *routedNode) {
			n.cut()
			time.Sleep(15 * time.Second)
			n.heal()
		},
		"off for 30 s":  powerCut(30 * time.Second),
		"off for 100 s": powerCut(100 * time.Second),
	}
	for _, tt := range []struct{ name, keys, bird string }{
		{"no implied times", noImpliedTimes, ""}, {"defaults", "", ""}, {"defaults and error wait time", "", birdErrorWait},
	} {
		for name, fault := range faults {
			t.Run(tt.name+"/"+name, func(t *testing.T) {
				n := newRoutedNode(t, birdWith(tt.bird), tt.keys)
				fault(n)

				// The route of a dead session may go only now, so count until a live one has it.
				var unrouted time.Duration
				eventually(t, func() error {
					got := n.speaker.Sessions()[0]
					unrouted += n.waitRouted(true)
					if got.State != bgp.Established {
						return fmt.Errorf("got %+v", got)
					}
					return nil
				})
				t.Logf("%s: no route for %s", t.Name(), unrouted)
				if err := promises.RoutesReturn.Check(unrouted); err != nil && tt.bird != "" {
					t.Error(err)
				}
			})
		}
	}
}
