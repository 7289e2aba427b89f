package frrhost_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestPeerOfARealFRRMovesToAnotherAddressOfItsRouter(t *testing.T) {
	t.Parallel()
	node, tor := newHost(t, "n"), newHost(t, "t")
	cable(node, tor, "eth0", "192.0.2.", "2001:db8::")
	tor.inside("ip", "address", "add", "192.0.2.2/24", "dev", "eth0")
	tor.frr("router bgp 64501\n no bgp ebgp-requires-policy\n neighbor 192.0.2.11 remote-as 64500\n")
	node.frr("")
	node.reloader()
	s, _ := node.speaker()
	peer, _ := peers()
	peer.PasswordSecret, peer.BFD, peer.Families = "", nil, []config.Family{config.IPv4}
	peer.GracefulRestart, peer.ConnectTime = 2*time.Minute, 30*time.Second
	for range 2 {
		began := time.Now()
		s.Set([]plan.Peering{{Backend: config.FRR, Peer: peer, Routes: routes("203.0.113.1/32"), Pause: 3 * time.Second}})
		node.eventually(func() error {
			if all := s.Sessions(); len(all) != 1 || all[0].Address != peer.Address || all[0].State != bgp.Established {
				return fmt.Errorf("the sessions are %+v", all)
			}
			return nil
		})
		t.Logf("the session with %s was up after %s", peer.Address, time.Since(began))
		node.waitPeer(s, peer.Name, 1)
		peer.Address = peer.Address.Next()
	}
	var neighbours map[string]struct{ ConnectionsEstablished int }
	if err := json.Unmarshal([]byte(tor.vtysh("show bgp neighbors json")), &neighbours); err != nil {
		t.Fatal(err)
	}
	if got := neighbours["192.0.2.11"].ConnectionsEstablished; got != 2 {
		t.Errorf("the router has had %d sessions, want one for each address", got)
	}
}
