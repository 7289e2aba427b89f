package frrhost_test

import "testing"

// FRR shows "router bgp 64500 vrf default" without the VRF. If the file had it, reload.py would
// remove the difference, which is the whole BGP instance.
func TestPeerInTheDefaultVRFGetsItsRouteFromTheSidecar(t *testing.T) {
	withEachFRR(t, func(t *testing.T, library string) {
		node, router := nodeAndRouter(t, library)
		router.frr(routerWith(acceptsNode))
		p := node.startPod(reloadScript, given)
		p.configure(activePeer+", vrf: default", "name: other, address: 192.0.2.2, asn: 64501")
		node.waitPeer(p, "tor", 1)
		router.waitRoute(true)
	})
}
