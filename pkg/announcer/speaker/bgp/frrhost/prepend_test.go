package frrhost_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The session has its own local AS number, so the path must not contain the number of FRR's "router
// bgp".
func TestASPathPrependByARealFRRChangesInPlace(t *testing.T) {
	t.Parallel()
	node, tor := newHost(t, "n"), newHost(t, "t")
	cable(node, tor, "eth0", "198.18.0.", "2001:db8:2::")
	birdc := tor.bird(strings.Replace(birdConfiguration, "::11 as 64500", "::11 as 4200000000", 1))
	node.frr("")
	node.reloader()
	s, _ := node.speaker()
	_, peer := peers()
	peer.LocalASN = 4200000000
	for _, counts := range [][]int{{0, 2, 10}, {1, 0, 3}} {
		all := routes("203.0.113.1/32", "203.0.113.2/32", "2001:db8:1::1/128")
		for i, count := range counts {
			all[i].ASPathPrepend = count
		}
		s.Set([]plan.Peering{{Backend: config.FRR, ASN: 64999, Peer: peer, Routes: all}})
		node.eventually(func() error {
			for _, r := range all {
				want := "BGP.as_path:" + strings.Repeat(" 4200000000", 1+r.ASPathPrepend) + "\n"
				if got := birdc("show route all for " + r.Prefix.String()); !strings.Contains(got, want) {
					return fmt.Errorf("no %q in:\n%s", want, got)
				}
			}
			return nil
		})
		node.waitPeer(s, peer.Name, len(all))
	}
	if got := session(s, peer.Name).TimesEstablished; got != 1 {
		t.Errorf("the session came up %d times", got)
	}
}
