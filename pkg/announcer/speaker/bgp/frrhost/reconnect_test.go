package frrhost_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// gracefulKeys turns graceful restart on for a peer, and routerRestarts for an FRR router.
const (
	gracefulKeys   = ", gracefulRestart: 120s"
	routerRestarts = "bgp graceful-restart"
)

// FRR connects only once to a router that is in a graceful restart, and the router cannot connect
// to the sidecar's closed port. The router returns just after an attempt, which is the worst case.
func TestSidecarReconnectsToARouterInGracefulRestart(t *testing.T) {
	withEachFRR(t, func(t *testing.T, library string) {
		const connectTime = 5 * time.Second
		const ipv6Peer = `name: tor6, address: "2001:db8::1", asn: 64501`
		outage := suite.Length(10*time.Second, time.Minute)
		node, router := nodeAndRouter(t, library)
		second := newHost(t, "s")
		cable(node, second, "eth1", "198.18.0.", "2001:db8:2::")
		router.frr(routerWith(routerRestarts, acceptsNode, "neighbor 2001:db8::11 remote-as 64500", "address-family ipv6 unicast", " neighbor 2001:db8::11 activate"))
		second.frr(routerWith(routerRestarts, "neighbor 198.18.0.11 remote-as 64500"))
		p := node.startPod(reloadScript, given)
		p.configure(activePeer+gracefulKeys, ipv6Peer+gracefulKeys, "name: second, address: 198.18.0.1, asn: 64501"+gracefulKeys)
		node.waitPeer(p, "tor6", 0)
		router.waitTable(map[string][]string{serviceRoute: nil})
		second.waitTable(map[string][]string{serviceRoute: nil})

		router.countAttempts(179)
		began := time.Now()
		router.kill("bgpd")
		time.Sleep(outage)
		before := router.attempts()
		router.eventually(func() error {
			if router.attempts() == before {
				return fmt.Errorf("no attempt to connect after the first %d", before)
			}
			return nil
		})
		// FRR makes the first attempt itself, and the first clear may follow at once.
		attempts, down := router.attempts(), time.Since(began)
		if most := 2 + int(down/connectTime); attempts > most {
			t.Errorf("%d attempts to connect in %s, want at most %d", attempts, down, most)
		}
		checkTime(t, "from the end of the outage to the next attempt", down-outage, connectTime+2*time.Second)

		router.daemon("bgpd")
		back := time.Now()
		router.waitTable(map[string][]string{serviceRoute: nil})
		router.eventually(func() error {
			if got := router.side("2001:db8::11"); got.State != "Established" {
				return fmt.Errorf("the IPv6 session is %s", got.State)
			}
			return nil
		})
		checkTime(t, "from the router's return to the route and both sessions", time.Since(back), connectTime+5*time.Second)
		node.waitListening(false)
		if got := second.side("198.18.0.11"); got.State != "Established" || got.Connections != 1 {
			t.Errorf("the session with the second router was disturbed: %+v", got)
		}
	})
}

// reconnectDriver runs the sidecar's loop for 12 simulated seconds, against an FRR whose state does not
// change. It prints each command for vtysh with its time.
const reconnectDriver = `
import json, sys
import reload

def vtysh(*args):
    print("%d: %s" % (now, args[-1]))
    return True, "", ""

reload.vtysh = vtysh
reload.state = lambda: {"error": "", "bgp": json.loads(sys.argv[3])}
reload.version = lambda: "8.4.4"
reload.listeners = lambda: []
reload.daemon_stamps = lambda: []
reload.write = lambda path, value: None
reload.time.monotonic = lambda: now
sidecar = reload.Sidecar()
sidecar.adjust_port = lambda: None
sidecar.listens = sys.argv[1] == "true"
sidecar.graceful = reload.graceful_neighbours(sys.argv[2])
follower = reload.Follower("no-such-directory", sidecar)
for now in range(12):
    follower.step(now)
`

func TestSidecarClearsOnlyNeighboursThatWaitForTheirRouter(t *testing.T) {
	t.Parallel()
	wire.Need(t, "python3")
	const (
		graceful = activePeer + gracefulKeys
		waiting  = `{"bgpState": "Active", "connectionsEstablished": 1}`
	)
	clears := func(vrf string, times ...int) (out string) {
		for _, at := range times {
			out += fmt.Sprintf("%d: clear bgp vrf %s 192.0.2.1\n", at, vrf)
		}
		return out
	}
	for name, test := range map[string]struct {
		peer, neighbour string
		listens         bool
		want            string
	}{
		"Waiting":           {peer: graceful, neighbour: waiting, want: clears("default", 0, 5, 10)},
		"ShortConnectTime":  {peer: graceful + ", connectTime: 3s", neighbour: waiting, want: clears("default", 0, 3, 6, 9)},
		"LongConnectTime":   {peer: graceful + ", connectTime: 7s", neighbour: waiting, want: clears("default", 0, 7)},
		"InAVRF":            {peer: graceful + ", vrf: red", neighbour: waiting, want: clears("red", 0, 5, 10)},
		"SidecarListens":    {peer: graceful, neighbour: waiting, listens: true},
		"Passive":           {peer: graceful + ", passive: true", neighbour: waiting},
		"NoGracefulRestart": {peer: activePeer, neighbour: waiting},
		"NeverEstablished":  {peer: graceful, neighbour: `{"bgpState": "Active", "connectionsEstablished": 0}`},
		"ConnectTimerRuns":  {peer: graceful, neighbour: `{"bgpState": "Active", "connectionsEstablished": 1, "nextConnectTimerDueInMsecs": 0}`},
		"Opening":           {peer: graceful, neighbour: `{"bgpState": "OpenSent", "connectionsEstablished": 1}`},
		"Established":       {peer: graceful, neighbour: `{"bgpState": "Established", "connectionsEstablished": 1}`},
	} {
		t.Run(name, func(t *testing.T) {
			text := frr.Render(frr.Input{Peerings: []frr.Peering{{Peering: loadPeerings(t, test.peer)[0]}}})
			vrfs := strings.ReplaceAll(`{"default": {"192.0.2.1": ENTRY}, "red": {"192.0.2.1": ENTRY}}`, "ENTRY", test.neighbour)
			cmd := exec.Command("python3", "-B", "-c", reconnectDriver, fmt.Sprint(test.listens), text, vrfs)
			cmd.Dir = filepath.Dir(reloadScript)
			if got, err := cmd.CombinedOutput(); err != nil || string(got) != test.want {
				t.Errorf("got %q (%v), want %q", got, err, test.want)
			}
		})
	}
}
