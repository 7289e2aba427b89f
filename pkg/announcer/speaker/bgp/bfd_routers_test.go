package bgp_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// bfdRouter is a real router with an IPv4 and an IPv6 session with n1, both with BFD.
type bfdRouter interface {
	// bfdUp returns nil if both BFD sessions are up and use our transmit interval and multiplier.
	bfdUp(interval time.Duration, multiplier int) error
}

// bfdRouters start the routers. Their intervals are 300 ms.
var bfdRouters = map[string]func(*host) bfdRouter{
	"FRR":  frrWithBFD,
	"BIRD": birdWithBFD("bfd on; error wait time 1, 1;"),
}

// frrWithBFD starts FRR with BFD, and waits until it is ready for both sessions.
func frrWithBFD(h *host) bfdRouter {
	f := newFRR(h, frrBFDConfiguration, "bfdd")
	eventually(h.T, func() error {
		// A speaker that is already running may have connected by now.
		out := f.vtysh("show bgp neighbors")
		if strings.Count(out, "BGP state = Active")+strings.Count(out, "BGP state = Established") != 2 {
			return fmt.Errorf("FRR is not ready:\n%s", out)
		}
		return nil
	})
	return f
}

const frrBFDConfiguration = `
router bgp 64501
 bgp router-id 10.0.0.1
 no bgp ebgp-requires-policy
 no bgp default ipv4-unicast
 neighbor 192.0.2.11 remote-as 64500
 neighbor 192.0.2.11 passive
 neighbor 192.0.2.11 bfd
 neighbor 2001:db8::11 remote-as 64500
 neighbor 2001:db8::11 passive
 neighbor 2001:db8::11 bfd
 address-family ipv4 unicast
  neighbor 192.0.2.11 activate
 exit-address-family
 address-family ipv6 unicast
  neighbor 2001:db8::11 activate
 exit-address-family
`

func birdWithBFD(settings string) func(*host) bfdRouter {
	return func(h *host) bfdRouter { return newBIRD(h, fmt.Sprintf(birdBFDTemplate, settings)) }
}

const birdBFDTemplate = `
protocol bfd { interface "*" { interval 300 ms; multiplier 3; }; }
template bgp node { local as 64501; passive; %s }
protocol bgp four from node { neighbor 192.0.2.11 as 64500; ipv4 { import all; export none; }; }
protocol bgp six from node { neighbor 2001:db8::11 as 64500; ipv6 { import all; export none; }; }
`

func (f *frr) bfdUp(interval time.Duration, multiplier int) error {
	out := f.vtysh("show bfd peers json")
	var peers []struct {
		Status     string
		Transmit   int64 `json:"remote-transmit-interval"`
		Multiplier int   `json:"remote-detect-multiplier"`
	}
	f.Must(json.Unmarshal([]byte(out), &peers))
	up := 0
	for _, p := range peers {
		if p.Status == "up" && p.Transmit == interval.Milliseconds() && p.Multiplier == multiplier {
			up++
		}
	}
	if up != 2 {
		return fmt.Errorf("%d BFD sessions are up at %s:\n%s", up, interval, out)
	}
	return nil
}

func (b *bird) bfdUp(interval time.Duration, multiplier int) error {
	out, err := b.birdc("show bfd sessions")
	b.Must(err)
	up := 0
	for line := range strings.Lines(out) { // address, interface, state, since, interval, timeout
		if f := strings.Fields(line); len(f) == 6 && f[2] == "Up" && f[5] == fmt.Sprintf("%.3f", float64(multiplier)*interval.Seconds()) {
			up++
		}
	}
	if up != 2 {
		return fmt.Errorf("%d BFD sessions are up at %s:\n%s", up, interval, out)
	}
	return nil
}

const bfdInterval = 300 * time.Millisecond

// bfdMultiplier returns the detect multiplier for tests that do not check timing. On a shared
// machine it is high, to tolerate stalls caused by other tests.
func bfdMultiplier() int { return suite.Bound(10, 3) }

// bfdPeerings returns both sessions of n1. Only BFD can end them before a test times out.
func bfdPeerings(edit func(*config.Peer)) []plan.Peering {
	withBFD := func(p *config.Peer) {
		p.HoldTime, p.KeepaliveTime = 180*time.Second, 60*time.Second
		p.BFD = &config.BFDProfile{ReceiveInterval: time.Second, TransmitInterval: bfdInterval, DetectMultiplier: bfdMultiplier()}
		if suite.Exact() {
			p.BFD.ReceiveInterval = bfdInterval
		}
		if edit != nil {
			edit(p)
		}
	}
	return []plan.Peering{
		peering("four", "192.0.2.1", withBFD, "198.51.100.1/32"),
		peering("six", "2001:db8::1", withBFD, "2001:db8:1::1/128"),
	}
}

// bfdLAN is a router and a node whose sessions are up.
type bfdLAN struct {
	*lan
	t       *testing.T
	daemon  bfdRouter
	speaker *bgp.Speaker

	multiplier int // of the speaker, if startSpeaker has made it
}

// withEachRouter runs a test against FRR and BIRD.
func withEachRouter(t *testing.T, edit func(*config.Peer), test func(*testing.T, *bfdLAN)) {
	t.Parallel()
	for name, start := range bfdRouters {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newBFDLAN(t, start, edit))
		})
	}
}

func newBFDLAN(t *testing.T, start func(*host) bfdRouter, edit func(*config.Peer)) *bfdLAN {
	l := &bfdLAN{lan: newLAN(t, 1), t: t}
	l.daemon = start(l.router)
	l.startSpeaker(edit)
	return l
}

func (l *bfdLAN) startSpeaker(edit func(*config.Peer)) {
	l.t.Helper()
	l.speaker = l.nodes[0].speaker(nil)
	peerings := bfdPeerings(edit)
	l.multiplier = peerings[0].Peer.BFD.DetectMultiplier
	l.speaker.Set(peerings)
	l.waitUp(bfdInterval)
}

// waitUp waits until both sides have BFD up, and the router uses the routes.
func (l *bfdLAN) waitUp(interval time.Duration) {
	l.t.Helper()
	waitBFD(l.t, l.speaker, "up", "")
	eventually(l.t, func() error { return l.daemon.bfdUp(interval, cmp.Or(l.multiplier, bfdMultiplier())) })
	l.waitRoutes(waitTimeout, 2)
}

// waitBFD waits until all sessions are established, with the given BFD state and a Why that
// contains why.
func waitBFD(t testing.TB, s *bgp.Speaker, state, why string) {
	t.Helper()
	eventually(t, func() error {
		for _, x := range s.Sessions() {
			if x.State != bgp.Established || x.BFD != state || !strings.Contains(x.Why, why) {
				return fmt.Errorf("got %+v, want BFD %q because of %q", x, state, why)
			}
		}
		return nil
	})
}

// routes counts the node's routes in the router's kernel.
func (l *bfdLAN) routes() int {
	n := 0
	for _, a := range []string{"198.51.100.1", "2001:db8:1::1"} {
		if _, err := l.router.Net.RouteGet(netip.MustParseAddr(a).AsSlice()); err == nil {
			n++
		}
	}
	return n
}

func (l *bfdLAN) waitRoutes(timeout time.Duration, want int) {
	l.t.Helper()
	wire.Eventually(l.t, timeout, 5*time.Millisecond, func() error {
		if got := l.routes(); got != want {
			return fmt.Errorf("the router has %d routes, want %d", got, want)
		}
		return nil
	})
}

// keepsRoutes fails the test if the router loses a route within d.
func (l *bfdLAN) keepsRoutes(d time.Duration) {
	l.t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(10 * time.Millisecond) {
		if l.routes() != 2 {
			l.t.Fatalf("the router lost a route after %s", time.Since(began))
		}
	}
}

// pastDetection returns a duration that exceeds the router's BFD detection time.
func pastDetection() time.Duration { return time.Duration(bfdMultiplier())*bfdInterval + time.Second }

func (l *bfdLAN) wantNoReset() {
	l.t.Helper()
	most := uint64(1)
	if f, ok := l.daemon.(*frr); ok && !strings.Contains(f.vtysh("show version"), "FRRouting 8.") {
		most++ // a fresh FRR 10 refuses BGP until BFD is up, and may then reset the first session
	}
	for _, x := range l.speaker.Sessions() {
		if x.State != bgp.Established || x.TimesEstablished > most {
			l.t.Errorf("%s is %s and came up %d times, want %d: %s", x.Peer, x.State, x.TimesEstablished, most, x.Why)
		}
	}
}

// isolate pulls the node's cable. A spare port keeps the router's interface up, as a switch would.
func (l *bfdLAN) isolate() (restore func()) {
	r := l.router
	r.Must(r.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "spare", MasterIndex: r.Link("br0").Attrs().Index}, PeerName: "spare-end"}))
	r.Up("spare")
	r.Up("spare-end")
	r.Must(r.Net.LinkSetHardwareAddr(r.Link("br0"), r.Link("br0").Attrs().HardwareAddr))
	eventually(l.t, func() error {
		if state := r.Link("spare").Attrs().OperState; state != netlink.OperUp {
			return fmt.Errorf("the spare port is %s", state)
		}
		return nil
	})
	r.Down("n1")
	return func() { r.Up("n1") }
}
