package frrhost_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

// activePeer and passivePeer are entries of bgp.peers, for the routers on eth0 and eth1.
const (
	activePeer  = "name: tor, address: 192.0.2.1, asn: 64501"
	passivePeer = "name: opener, address: 198.18.0.1, asn: 64501, passive: true"
)

// twoRouters returns a node, and a router that has the sessions of activePeer and passivePeer.
func twoRouters(t *testing.T, library string) (node, router *host) {
	t.Helper()
	node, router = nodeAndRouter(t, library)
	cable(node, router, "eth1", "198.18.0.", "2001:db8:2::")
	router.frr(routerWith(acceptsNode, "neighbor 198.18.0.11 remote-as 64500", "neighbor 198.18.0.11 timers connect 1"))
	return node, router
}

// waitListening waits until the host listens on port 179, or does not.
func (h *host) waitListening(want bool) {
	h.t.Helper()
	h.eventually(func() error {
		if got := h.sh("ss -Hltn sport = :179"); (got != "") != want {
			return fmt.Errorf("the listening sockets are %q", got)
		}
		return nil
	})
}

// Calico's BIRD may start after the sidecar, and has no session unless it can listen.
func TestBIRDThatStartsAfterTheSidecarHasItsMesh(t *testing.T) {
	t.Parallel()
	node, router := nodeAndRouter(t, library)
	other := newHost(t, "o")
	cable(node, other, "eth1", "198.18.0.", "2001:db8:2::")
	router.frr(routerWith(acceptsNode))
	p := node.startPod(reloadScript, given)
	p.configure(activePeer)
	node.waitPeer(p, "tor", 1)

	const mesh = `router id %[1]s; protocol device {} protocol static { ipv4; route %[3]s blackhole; }
		protocol bgp { local as 64512; neighbor %[2]s as 64512; direct; connect delay time 1; ipv4 { import all; export all; }; }`
	birdc := other.bird(fmt.Sprintf(mesh, "198.18.0.1", "198.18.0.11", "10.244.2.0/24"))
	node.bird(fmt.Sprintf(mesh, "198.18.0.11", "198.18.0.1", "10.244.1.0/24"))
	other.eventually(func() error {
		if got := birdc("show", "route"); !strings.Contains(got, "10.244.1.0/24") {
			return fmt.Errorf("the other node has no route to the pods: %s", got)
		}
		return nil
	})
}

func TestSidecarRestartsFRRForPort179OnlyWithoutASession(t *testing.T) {
	withEachFRR(t, func(t *testing.T, library string) {
		node, router := twoRouters(t, library)
		p := node.startPod(reloadScript, given)
		p.configure(activePeer)
		node.waitPeer(p, "tor", 1)

		p.configure(activePeer, passivePeer)
		p.waitStatus("opener", false, "restart this node's announcer pod")
		time.Sleep(2 * time.Second) // reload.py polls the sessions once a second
		node.waitListening(false)
		if got := router.side("192.0.2.11"); got.State != "Established" || got.Connections != 1 {
			t.Errorf("the new peer has disturbed the established session: %+v", got)
		}

		router.vtysh("configure", "router bgp 64501", "neighbor 192.0.2.11 shutdown")
		node.waitPeer(p, "opener", 1)

		p.configure(activePeer)
		node.waitListening(false)
		p.waitStatus("tor", false, "set passive: true")
		router.vtysh("configure", "router bgp 64501", "no neighbor 192.0.2.11 shutdown")
		node.waitPeer(p, "tor", 1)
	})
}

func TestSidecarListensForAPeerThatAwaitsItsPassword(t *testing.T) {
	t.Parallel()
	node, router := twoRouters(t, library)
	router.vtysh("configure", "router bgp 64501", "neighbor 198.18.0.11 password "+password)
	readable := make(chan struct{})
	p := node.startPod(reloadScript, func(ctx context.Context, _ string) (string, error) {
		select {
		case <-readable:
			return password, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	})
	p.configure(activePeer, passivePeer+", passwordSecret: tor")
	node.waitPeer(p, "tor", 1)
	close(readable)
	node.waitPeer(p, "opener", 1)
}

func TestStatusSuggestsPassiveForARouterThatOnlyConnects(t *testing.T) {
	t.Parallel()
	node, router := nodeAndRouter(t, library)
	router.sh("nft 'add table inet closed; add chain inet closed in { type filter hook input priority 0; }; add rule inet closed in tcp dport 179 drop'")
	router.frr(routerWith(acceptsNode, "neighbor 192.0.2.11 timers connect 1"))
	p := node.startPod(reloadScript, given)
	p.configure(activePeer)
	p.waitStatus("tor", false, "if only the router may open the session, set passive: true")
	p.configure(activePeer + ", passive: true")
	node.waitPeer(p, "tor", 1)
}
