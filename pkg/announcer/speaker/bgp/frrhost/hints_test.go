package frrhost_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// Each case is the state.json of a session that is down, and the session's whole status.
func TestAdviceFitsTheStateOfASession(t *testing.T) {
	const (
		closed     = `{"listens": false}`
		open       = `{"listens": true, "listeners": ["0.0.0.0", "::"]}`
		ipv4IsHeld = `{"listens": true, "listeners": ["::"]}`
		ipv6IsHeld = `{"listens": true, "listeners": ["0.0.0.0"]}`
		onTheHost  = `null`

		neverUp       = `{"bgpState": "Active"}`
		wasUp         = `{"bgpState": "Active", "connectionsEstablished": 1}`
		idle          = `{"bgpState": "Idle"}`
		idleBFDDown   = `{"bgpState": "Idle", "peerBfdInfo": {"status": "Down"}}`
		activeBFDDown = `{"bgpState": "Active", "peerBfdInfo": {"status": "Down"}}`
		idleBFDUp     = `{"bgpState": "Idle", "connectionsEstablished": 1, "peerBfdInfo": {"status": "Up"}}`
		badAS         = `{"bgpState": "Idle", "lastResetDueTo": "Reset", "lastNotificationReason": "OPEN Message Error/Bad Peer AS"}`

		passive    = activePeer + ", passive: true"
		withBFD    = activePeer + ", bfdProfile: fast"
		unnumbered = "name: tor, interface: eth1, asn: 64501"

		setPassive = "if only the router may open the session, set passive: true, unless Calico's BGP or kube-router needs port 179 on this node"
		restart    = "this peer needs port 179, which FRR opens only when it starts: restart this node's announcer pod, which interrupts its BGP sessions"
		portInUse  = "FRR could not open port 179, which this peer needs: kube-router or Calico's BGP may be using it on this node"
		upgrade    = "FRR 10.3.0 does not connect while BFD is down: upgrade to FRR 10.3.1 or newer"
	)
	for name, test := range map[string]struct{ peer, version, sidecar, neighbour, want string }{
		"NeverConnected":              {activePeer, "8.4.4", closed, neverUp, setPassive},
		"HasConnected":                {activePeer, "8.4.4", closed, wasUp, ""},
		"Rejected":                    {activePeer, "8.4.4", closed, badAS, "Reset: OPEN Message Error/Bad Peer AS"},
		"SidecarListens":              {activePeer, "8.4.4", open, neverUp, ""},
		"OnTheHost":                   {activePeer, "8.4.4", onTheHost, neverUp, ""},
		"PassiveWithClosedPort":       {passive, "8.4.4", closed, neverUp, restart},
		"MadePassiveAfterASession":    {passive, "8.4.4", closed, wasUp, restart},
		"PassiveWithOpenPort":         {passive, "8.4.4", open, neverUp, ""},
		"PassiveWithHeldPort":         {passive, "8.4.4", ipv4IsHeld, neverUp, portInUse},
		"PassiveWithOtherFamilyHeld":  {passive, "8.4.4", ipv6IsHeld, neverUp, ""},
		"PassiveWithUnknownListeners": {passive, "8.4.4", `{"listens": true, "listeners": []}`, neverUp, ""},
		"UnnumberedWithHeldPort":      {unnumbered, "8.4.4", ipv6IsHeld, neverUp, portInUse},
		"ActiveWithHeldPort":          {activePeer, "8.4.4", ipv4IsHeld, neverUp, ""},
		"BFDDownWith10.3":             {withBFD, "10.3", closed, idleBFDDown, upgrade},
		"BFDDownWith10.3.0OnTheHost":  {withBFD, "10.3.0", onTheHost, idleBFDDown, upgrade},
		"ConnectingWithBFDDown":       {withBFD, "10.3", closed, activeBFDDown, setPassive},
		"BFDDownWith10.3.1":           {withBFD, "10.3.1", closed, idleBFDDown, setPassive},
		"BFDDownWithAnUnknownVersion": {withBFD, "", onTheHost, idleBFDDown, ""},
		"BFDUpWith10.3":               {withBFD, "10.3", closed, idleBFDUp, ""},
		"NoBFDWith10.3":               {activePeer, "10.3", onTheHost, idle, ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, d *shared) {
				d.follow()
				state := fmt.Appendf(nil, `{"at": %d, "version": %q, "sidecar": %s, "bgp": {"default": {"192.0.2.1": %[4]s, "eth1": %[4]s}}}`,
					time.Now().Unix(), test.version, test.sidecar, test.neighbour)
				if err := os.WriteFile(d.path("state.json"), state, 0o644); err != nil {
					t.Fatal(err)
				}
				s := d.speaker(given)
				s.Set(loadPeerings(t, test.peer))
				pass(2 * time.Second)
				if got := session(s, "tor").Why; got != test.want {
					t.Errorf("the status is %q, want %q", got, test.want)
				}
			})
		})
	}
}

func TestStatusOfALostSessionDoesNotSuggestPassive(t *testing.T) {
	t.Parallel()
	node, router := nodeAndRouter(t, library)
	router.frr(routerWith(acceptsNode))
	p := node.startPod(reloadScript, given)
	p.configure(activePeer)
	node.waitPeer(p, "tor", 1)
	router.kill("bgpd")
	p.waitStatus("tor", false, "")
	if got := session(p, "tor").Why; strings.Contains(got, "passive") {
		t.Errorf("the status is %q", got)
	}
}

// kube-router listens on the node's own address.
func TestStatusOfAPassivePeerNamesThePortThatAnotherProgramHolds(t *testing.T) {
	withEachFRR(t, func(t *testing.T, library string) {
		node, _ := nodeAndRouter(t, library)
		node.start(nil, "python3", "-c", `import signal, socket; server = socket.create_server(("192.0.2.11", 179)); signal.pause()`)
		node.waitListening(true)
		p := node.startPod(reloadScript, given)
		p.configure(activePeer + ", passive: true")
		p.waitStatus("tor", false, "FRR could not open port 179")
	})
}

// The router has no BFD, and Debian 13 has FRR 10.3.0. That release stays Idle only once bfdd has
// reported the state Down, and a new neighbour may connect before that. So the test resets a session
// whose BFD is already down.
func TestStatusAdvisesAnUpgradeIfFRRWaitsForBFD(t *testing.T) {
	t.Parallel()
	node, router := nodeAndRouter(t, later)
	wire.Need(t, filepath.Join(later, "bgpd"))
	router.frr(routerWith(acceptsNode))
	p := node.startPod(reloadScript, given)
	p.configure(activePeer)
	node.waitPeer(p, "tor", 1)
	p.configure(activePeer + ", bfdProfile: fast")
	node.waitBFD(p, "tor", "down")
	router.vtysh("clear bgp 192.0.2.11")
	p.waitStatus("tor", false, "upgrade to FRR 10.3.1")
}
