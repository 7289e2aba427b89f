package bgp_test

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// frrWith returns a function that starts FRR with the manual's configuration, and extra lines in
// its router section.
func frrWith(lines string) func(*host) {
	return func(h *host) {
		newFRR(h, frrOfTheManual(h.T)+" exit-address-family\n "+lines+"\n")
	}
}

func birdWith(settings string) func(*host) {
	return func(h *host) {
		newBIRD(h, "protocol bgp { local as 64501; neighbor 192.0.2.11 as 64500; passive; ipv4 { import all; export none; }; "+settings+" }\n")
	}
}

// routedNode is a node whose route a real router has installed.
type routedNode struct {
	*lan
	t        *testing.T
	want     []plan.Peering
	speaker  *bgp.Speaker
	refusals storedRefusals
	stays    bool // the result of Options.NodeStays

	stalledUntil atomic.Pointer[time.Time]
}

func newRoutedNode(t *testing.T, router func(*host), keys string) *routedNode {
	t.Parallel()
	n := newNodeBehind(t, router, keys)
	n.start()
	n.waitRouted(true)
	return n
}

// newNodeBehind returns a node whose router runs, and whose announcer does not yet.
func newNodeBehind(t *testing.T, router func(*host), keys string) *routedNode {
	n := &routedNode{lan: newLAN(t, 2), t: t, want: configuredPeering(t, keys), stays: true} // n2 keeps the router's bridge up
	r := n.router
	r.Must(r.Net.LinkSetHardwareAddr(r.Link("br0"), net.HardwareAddr{2, 0, 0, 0, 0, 1})) // with the MAC of port n1, a cut would leak
	router(r)
	return n
}

func (n *routedNode) start() {
	n.speaker = bgp.New(bgp.Options{
		Node: "n1", Dial: n.dial, DialBFD: n.nodes[0].dialBFD, NodeStays: func(context.Context) bool { return n.stays },
		Refusals: &n.refusals, Log: slog.New(slog.NewTextHandler(n.t.Output(), nil)),
	})
	n.t.Cleanup(n.speaker.Close)
	n.speaker.Set(n.want)
}

func (n *routedNode) dial(ctx context.Context, to bgp.Target) (bgp.Transport, error) {
	n.awaitCPU()
	via, err := n.nodes[0].dial(ctx, to)
	if err == nil {
		via.Conn = stallingConn{via.Conn.(*net.TCPConn), n}
	}
	return via, err
}

// stall simulates an announcer that gets no CPU for the duration d, while its kernel keeps running.
func (n *routedNode) stall(d time.Duration) {
	end := time.Now().Add(d)
	n.stalledUntil.Store(&end)
	n.awaitCPU()
}

func (n *routedNode) awaitCPU() {
	if end := n.stalledUntil.Load(); end != nil {
		time.Sleep(time.Until(*end))
	}
}

// stallingConn neither sends nor delivers anything during a stall.
type stallingConn struct {
	*net.TCPConn
	n *routedNode
}

func (c stallingConn) Read(b []byte) (int, error) {
	defer c.n.awaitCPU()
	return c.TCPConn.Read(b)
}

func (c stallingConn) Write(b []byte) (int, error) {
	c.n.awaitCPU()
	return c.TCPConn.Write(b)
}

// edit reconfigures the peer with the given optional YAML keys.
func (n *routedNode) edit(keys string) {
	n.want = configuredPeering(n.t, keys)
	n.speaker.Set(n.want)
}

// powerOff simulates a power cut of the node, until heal and start are called.
func (n *routedNode) powerOff() {
	n.cut()
	n.nodes[0].Sysctl("net/ipv4/tcp_orphan_retries", "1") // its socket must not outlive the cut
	n.kill()
}

func (n *routedNode) stop() { n.speaker.Leave(n.t.Context()) }
func (n *routedNode) kill() { n.speaker.Close() }

// cut drops all packets of the node, while its interface keeps its carrier.
func (n *routedNode) cut()  { n.router.run("ip", "link", "set", "n1", "nomaster") }
func (n *routedNode) heal() { n.router.run("ip", "link", "set", "n1", "master", "br0") }

// waitRouted waits until the router's kernel has the route, or lacks it if want is false, and
// returns how long that took.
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

// wantWithdrawn fails the test unless the router drops the route before the short restart time is
// over.
func (n *routedNode) wantWithdrawn() {
	n.t.Helper()
	if took := n.waitRouted(false); took > 7*time.Second {
		n.t.Errorf("the route stayed for %s", took)
	}
}

// restartKeepsRoute stops the announcer by calling end, and starts another after pause. It fails
// the test if the router drops the route.
func (n *routedNode) restartKeepsRoute(end func(), pause time.Duration) {
	n.t.Helper()
	n.keepsRoute(func() {
		end()
		time.Sleep(pause)
		n.start()
	})
}

// keepsRoute fails if the router's kernel deletes the route because of an event, however briefly.
func (n *routedNode) keepsRoute(event func()) {
	n.t.Helper()
	n.router.keepsRoutes(func() {
		event()
		waitState(n.t, n.speaker, bgp.Established, "")
	})
}

// keepsRoutes fails if the kernel deletes a route to the Service during an event, or in the second
// after it.
func (h *host) keepsRoutes(event func()) {
	h.T.Helper()
	changes, done := make(chan netlink.RouteUpdate, 100), make(chan struct{})
	defer close(done)
	h.Must(netlink.RouteSubscribeAt(h.Space, changes, done))
	event()
	time.Sleep(time.Second)
	for len(changes) > 0 {
		c := <-changes
		if c.Type == unix.RTM_DELROUTE && c.Dst != nil && slices.Contains(recipeAddresses, c.Dst.IP.String()) {
			h.T.Errorf("%s has deleted the route to %s", h.Name, c.Dst)
		}
	}
}

// routersOfTheManual runs a test with default settings against FRR and BIRD.
func routersOfTheManual(t *testing.T, test func(*testing.T, *routedNode)) {
	t.Parallel()
	for name, router := range map[string]func(*host){"FRR": frrWith(""), "BIRD": birdWith("")} {
		t.Run(name, func(t *testing.T) { test(t, newRoutedNode(t, router, "")) })
	}
}

func TestRoutesOutliveARestartButNoShutdownOrDrain(t *testing.T) {
	routersOfTheManual(t, func(t *testing.T, n *routedNode) {
		wantTimers(t, n.speaker, bgp.Timers{Hold: 9 * time.Second, Keepalive: 3 * time.Second, Restart: 8 * time.Second})
		n.restartKeepsRoute(n.stop, promises.KilledAnnouncer.Figure)
		n.restartKeepsRoute(n.kill, time.Second)
		n.keepsRoute(func() { n.edit("name: other, holdTime: 12s") })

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
		promise := promises.HoldTime
		if strings.HasSuffix(t.Name(), "/BIRD") {
			promise = promises.HoldAndRestartTime
		}
		began := time.Now()
		n.cut()
		gone := n.waitRouted(false)
		if err := promise.Check(gone); err != nil {
			t.Error(err)
		}
		waitState(t, n.speaker, bgp.Connecting, "")
		if took := time.Since(began); took > time.Minute {
			t.Errorf("the node gave its connection up after %s", took)
		}
		if suite.Soak() {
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

// A standby firewall refuses connections until it becomes active and starts its BGP daemon.
func TestBFDDoesNotDelayRoutesToARouterThatStartsLate(t *testing.T) {
	t.Parallel()
	for name, startRouter := range bfdRouters {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNodeBehind(t, func(*host) {}, "bfdProfile: slow")
			n.start()
			time.Sleep(31 * time.Second) // a pause that doubles would just have reached its limit
			startRouter(n.router)
			back := n.waitRouted(true)
			if err := promises.RoutesReturn.Check(back); err != nil {
				t.Error(err)
			}
			t.Logf("the router had the route after %s", back)
			waitBFD(t, n.speaker, "up", "")
		})
	}
}

func TestRouterWithAMinimumHoldTime(t *testing.T) {
	n := newRoutedNode(t, frrWith("bgp minimum-holdtime 20"), "")
	wantTimers(t, n.speaker, bgp.Timers{Hold: 90 * time.Second, Keepalive: 30 * time.Second, Restart: 8 * time.Second, HoldRefused: true})
	n.restartKeepsRoute(n.stop, time.Second)
	n.stays = false
	n.stop()
	if n.refusals.has(bgp.HoldTimeRefused) {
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
