package installed

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const multipathConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [203.0.113.16/28]}]
advertisements: [{bgp: {}}]
bgp: {localASN: 64500, peers: [{name: tor, address: 198.51.100.1, asn: 64501}]}
`

// Each step changes the next hops of a router with plain ECMP, under open connections.
func TestTableKeepsConnectionsWhenARouterRehashes(t *testing.T) {
	suite.Slow(t, "needs a cluster of its own")
	s := newShop(t, lab.Options{}, product.Options{Config: multipathConfiguration})
	s.waitSpread(t) // so that a controller outlives n1
	s.startMultipathRouter(t)
	s.waitNextHops(t, 3)
	s.waitServed(t)
	unbroken := func(t *testing.T, end func() brokenConnections) {
		s.waitNextHops(t, 3)
		time.Sleep(2 * time.Second)
		expect.Must(t, end().beyond(0))
	}

	t.Run("NodePauses", func(t *testing.T) {
		end := s.keepOpen(t, slices.Repeat(s.ofLocal, 6))
		paused := time.Now()
		resume, err := s.PauseNode(t.Context(), "n1")
		expect.Must(t, err)
		expect.Eventually(t, "the controller to mark its pod", func(context.Context) error {
			if s.markedSince(t, paused) == nil {
				return fmt.Errorf("no pod is marked after %s", time.Since(paused))
			}
			return nil
		})
		expect.Must(t, resume())
		t.Logf("n1 paused for %s", time.Since(paused))
		time.Sleep(10 * time.Second) // it withdraws its routes, until its kubelet has corrected the mark
		unbroken(t, end)
	})
	t.Run("NodeBoots", func(t *testing.T) {
		expect.Must(t, s.KillNode(expect.Bounded(t), "n1"))
		s.waitNextHops(t, 2)
		s.waitServed(t)
		end := s.keepOpen(t, slices.Repeat(s.addresses(), 2))
		s.revive(t, "n1")
		unbroken(t, end)
	})
}

// startMultipathRouter runs BIRD on the lab's router, which hashes addresses and ports. Hash
// policy 1 would reuse the hash of the client's socket, which changes with each retransmission.
func (c *cluster) startMultipathRouter(t *testing.T) {
	t.Helper()
	c.run(t, lab.Router, `cd /proc/sys/net/ipv4; echo 0x37 > fib_multipath_hash_fields; echo 3 > fib_multipath_hash_policy
		for link in conf/*; do echo 0 > $link/send_redirects; done`)
	text := "log stderr all; protocol device {} protocol kernel { ipv4 { export all; }; merge paths on; }\n"
	for _, n := range c.Nodes() {
		text += fmt.Sprintf("protocol bgp { local as 64501; neighbor %s as 64500; passive; error wait time 1, 1; ipv4 { import all; export none; }; }\n", n.IPv4)
	}
	_, err := c.Start(lab.Router, "bird", []string{"bird", "-f", "-c", writeFile(t, text), "-s", filepath.Join(c.Dir(), "bird.ctl")}, nil)
	expect.Must(t, err)
}

// waitNextHops waits until the router has want next hops for each address.
func (s *shop) waitNextHops(t *testing.T, want int) {
	t.Helper()
	expect.Within(t, 3*time.Minute, fmt.Sprint(want, " next hops"), func(context.Context) error {
		time.Sleep(500 * time.Millisecond) // each attempt starts a program
		if routes := s.run(t, lab.Router, "ip route show proto bird"); strings.Count(routes, "via ") != want*len(s.addresses()) {
			return fmt.Errorf("the routes are:\n%s", routes)
		}
		return nil
	})
}
