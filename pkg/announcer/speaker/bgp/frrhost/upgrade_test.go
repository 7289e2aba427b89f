package frrhost_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/history"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// A formerRelease is a release from which the sidecar is upgraded.
type formerRelease struct {
	commit string
	keys   string // the peer's defaults that have changed since
}

func TestUpgradeAndRollbackOfTheSidecarLoseNoRoute(t *testing.T) {
	withEachFRR(t, func(t *testing.T, library string) {
		v11 := formerRelease{commit: "9ceb2dbae5d81b7b371028775d64d7b001f4d88d"}
		upgradeAndRollBack(t, library, v11, routerWith(routerRestarts, acceptsNode))
	})
}

// The sidecar of v0.10.0 always listens. The router is only a graceful restart helper.
func TestUpgradeAndRollbackOfASidecarThatListensLoseNoRoute(t *testing.T) {
	if !soak() {
		t.Skip("slow: set CCM_SOAK=1")
	}
	withEachFRR(t, func(t *testing.T, library string) {
		v10 := formerRelease{commit: "9fa8afced35ea7735fb9c8de6ca08bd145722cc4", keys: ", connectTime: 30s"}
		upgradeAndRollBack(t, library, v10, routerWith(acceptsNode))
	})
}

// upgradeAndRollBack replaces a pod of the former release by a current pod, and that by a pod of
// the former release. The router must have the route throughout.
func upgradeAndRollBack(t *testing.T, library string, from formerRelease, routerConfiguration string) {
	wire.Need(t, "git")
	former := filepath.Join(history.Extract(t, from.commit), "manifests/bgp-frr/reload.py")
	node, router := nodeAndRouter(t, library)
	router.frr(routerConfiguration)
	const peer = activePeer + gracefulKeys
	p := node.startPod(former, given)
	p.configure(peer + from.keys)
	node.waitPeer(p, "tor", 1)
	router.waitRoute(true)
	lost := router.watch(serviceRoute)
	for _, next := range []struct{ script, keys string }{{reloadScript, ""}, {former, from.keys}} {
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

	// FRR on the host may keep the former script, which must apply a new connectTime without a reset.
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
