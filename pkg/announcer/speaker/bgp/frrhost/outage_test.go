package frrhost_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// checkTime fails the test if took exceeds limit. On a shared machine it allows twice as long.
func checkTime(t *testing.T, what string, took, limit time.Duration) {
	t.Helper()
	t.Logf("%s: %s", what, took.Round(100*time.Millisecond))
	limit = suite.Bound(2*limit, limit)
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
	attempts := suite.Length(1, 8) // a backoff would show after eight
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
