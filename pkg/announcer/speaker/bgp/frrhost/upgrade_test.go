package frrhost_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/history"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

func TestUpgradeAndRollbackOfTheSidecarLoseNoRoute(t *testing.T) {
	withEachFRR(t, upgradeAndRollBack)
}

// upgradeAndRollBack replaces a pod of the previous release by a current pod, and that by a pod of
// the previous release. The router must have the route throughout.
func upgradeAndRollBack(t *testing.T, library string) {
	wire.Need(t, "git")
	previous := filepath.Join(history.Extract(t, history.PreviousRelease), "manifests/bgp-frr/reload.py")
	node, router := nodeAndRouter(t, library)
	router.frr(routerWith(routerRestarts, acceptsNode))
	const peer = activePeer + gracefulKeys
	p := node.startPod(previous, given)
	p.configure(peer)
	node.waitPeer(p, "tor", 1)
	router.waitRoute(true)
	lost := router.watch(serviceRoute)
	for _, script := range []string{reloadScript, previous} {
		p.delete()
		p = node.startPod(script, given)
		p.configure(peer)
		node.waitPeer(p, "tor", 1)
		router.eventually(func() error {
			if got := router.vtysh("show bgp ipv4 unicast " + serviceRoute); strings.Contains(got, "stale") {
				return fmt.Errorf("the router has %s", got)
			}
			return nil
		})
	}

	// FRR on the host may keep the previous script, which must apply a new connectTime without a reset.
	p.configure(peer + ", connectTime: 4s")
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
}
