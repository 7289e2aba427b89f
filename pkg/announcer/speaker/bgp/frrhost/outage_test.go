package frrhost_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/history"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// listeningRelease is v0.10.0, whose sidecar always listens, and whose default connectTime is 30 s.
const (
	listeningRelease  = "9fa8afced35ea7735fb9c8de6ca08bd145722cc4"
	formerConnectTime = ", connectTime: 30s"
)

func formerReloadScript(t *testing.T) string {
	return filepath.Join(history.Extract(t, listeningRelease), "manifests/bgp-frr/reload.py")
}

func soak() bool { return os.Getenv("CCM_SOAK") != "" }

// checkTime fails the test if took exceeds limit. Only the soak has an idle machine, so other runs
// allow twice as long.
func checkTime(t *testing.T, what string, took, limit time.Duration) {
	t.Helper()
	t.Logf("%s: %s", what, took.Round(100*time.Millisecond))
	if !soak() {
		limit *= 2
	}
	if took > limit {
		t.Errorf("%s: %s, want at most %s", what, took, limit)
	}
}

// The router returns just after an attempt to connect, which is the worst case.
func TestRouteReturnsSoonAfterTheRouter(t *testing.T) {
	t.Parallel()
	node, router := nodeAndRouter(t, library)
	router.frr(routerWith(acceptsNode, "neighbor 192.0.2.11 passive"))
	p := node.startPod(reloadScript, given)
	p.configure(activePeer)
	router.waitRoute(true)
	router.countAttempts(179)
	router.kill("bgpd")
	router.waitRoute(false)
	attempts := 1
	if soak() {
		attempts = 8 // a backoff would show by now
	}
	router.eventually(func() error {
		if got := router.attempts(); got < attempts {
			return fmt.Errorf("%d attempts to connect", got)
		}
		return nil
	})
	router.daemon("bgpd")
	back := time.Now()
	router.waitRoute(true)
	checkTime(t, "from the router's return to the route", time.Since(back), 10*time.Second)
}

// The router accepts one session from the node's address. So the new session and the old session
// evict each other until the old session has left. docs/bgp.md gives the time without routes.
func TestPeerMovesToAnotherAddressOfItsRouter(t *testing.T) {
	t.Parallel()
	node, router := nodeAndRouter(t, library)
	router.sh("ip address add 192.0.2.2/24 dev eth0")
	router.frr(routerWith(acceptsNode))
	p := node.startPod(reloadScript, given)
	const peer = activePeer + ", gracefulRestart: 120s"
	p.configure(peer)
	node.waitPeer(p, "tor", 1)
	router.waitRoute(true)

	p.configure(strings.Replace(peer, "192.0.2.1", "192.0.2.2", 1))
	const stable = 7 * time.Second // longer than connectTime, so that no eviction is pending
	var missing time.Duration
	began := time.Now()
	for last, disturbed := began, began; time.Since(disturbed) < stable; time.Sleep(50 * time.Millisecond) {
		routed := router.reaches(serviceRoute)
		if !routed {
			missing += time.Since(last)
		}
		last = time.Now()
		if !routed || router.sh("ss -Htn state established src 192.0.2.2") == "" {
			disturbed = last
		}
		if time.Since(began) > waitTimeout {
			t.Fatalf("the sessions are %+v", p.Sessions())
		}
	}
	node.waitPeer(p, "tor", 1)
	checkTime(t, "without the route", missing, 10*time.Second)
}

func TestUpgradeAndRollbackOfTheSidecarLoseNoRoute(t *testing.T) {
	withEachFRR(t, func(t *testing.T, library string) {
		wire.Need(t, "git")
		former := formerReloadScript(t)
		node, router := nodeAndRouter(t, library)
		router.frr(routerWith(acceptsNode))
		const peer = activePeer + ", gracefulRestart: 120s"
		p := node.startPod(former, given)
		p.configure(peer + formerConnectTime)
		node.waitPeer(p, "tor", 1)
		router.waitRoute(true)
		lost := router.watch(serviceRoute)
		for _, next := range []struct{ script, keys string }{{reloadScript, ""}, {former, formerConnectTime}} {
			p.delete()
			p = node.startPod(next.script, given)
			p.configure(peer + next.keys)
			node.waitPeer(p, "tor", 1)
			router.eventually(func() error {
				if got := router.vtysh("show bgp ipv4 unicast " + serviceRoute); strings.Contains(got, "stale") {
					return fmt.Errorf("the router has %s", got)
				}
				return nil
			})
		}

		// FRR on the host keeps its sessions during an upgrade, and may keep the former script.
		p.configure(peer)
		node.eventually(func() error {
			if p.Writes() != 2 {
				return fmt.Errorf("%d writes", p.Writes())
			}
			return nil
		})
		node.waitPeer(p, "tor", 1)
		if n, sessions := lost(), router.side("192.0.2.11").Connections; n != 0 || sessions != 3 {
			t.Errorf("the route was missing %d times, and the router has had %d sessions for 3 pods", n, sessions)
		}
	})
}
