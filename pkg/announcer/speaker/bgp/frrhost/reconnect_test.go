package frrhost_test

import (
	"fmt"
	"testing"
	"time"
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
		outage := 10 * time.Second
		if soak() {
			outage = time.Minute
		}
		node, router := nodeAndRouter(t, library)
		second := newHost(t, "s")
		cable(node, second, "eth1", "198.18.0.", "2001:db8:2::")
		router.frr(routerWith(routerRestarts, acceptsNode))
		second.frr(routerWith(routerRestarts, "neighbor 198.18.0.11 remote-as 64500"))
		p := node.startPod(reloadScript, given)
		p.configure(activePeer+gracefulKeys, "name: second, address: 198.18.0.1, asn: 64501"+gracefulKeys)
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
		checkTime(t, "from the router's return to the route", time.Since(back), connectTime+5*time.Second)
		node.waitListening(false)
		if got := second.side("198.18.0.11"); got.State != "Established" || got.Connections != 1 {
			t.Errorf("the session with the second router was disturbed: %+v", got)
		}
	})
}
