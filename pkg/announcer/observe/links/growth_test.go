//go:build !race

package links

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/cputime"
)

// manyAddresses returns n single IPs, as kube-proxy in IPVS mode or kube-vip puts them on an interface.
func manyAddresses(n int) string {
	var words strings.Builder
	ip := netip.MustParseAddr("10.96.0.0")
	for range n {
		ip = ip.Next()
		words.WriteString(" " + ip.String() + "/32")
	}
	return words.String()
}

// Ten times as many addresses take 10 to 20 times as long, because they no longer fit into the CPU's
// caches. With a quadratic loop, they take 55 to 100 times as long.
func TestUpdateGrowsLinearlyWithTheAddresses(t *testing.T) {
	const few, many, allowedFactor = 500, 5000, 40
	for name, later := range map[string]func(addresses string) string{
		"unchanged":                  func(addresses string) string { return "eth0" + addresses + "; eth1" },
		"removed with the carrier":   func(string) string { return "eth0 unplugged; eth1" },
		"moved to another interface": func(addresses string) string { return "eth0; eth1" + addresses },
	} {
		t.Run(name, func(t *testing.T) {
			// cost returns the CPU time for a dump of n addresses. Small dumps are repeated, so that both
			// sizes cause as much garbage collection.
			cost := func(n int) time.Duration {
				h := newFakeHost(t, "eth0"+manyAddresses(n)+"; eth1")
				h.has(later(manyAddresses(n)))
				rounds := many / n
				return cputime.Least(2, func() {
					for range rounds {
						h.history.Update(h.dump, nil, h.now)
					}
				}) / time.Duration(rounds)
			}
			cputime.Check(t, func(s *cputime.Sample) { s.AtMost("a dump of 5,000 addresses", cost(many), allowedFactor*cost(few)) })
		})
	}
}
