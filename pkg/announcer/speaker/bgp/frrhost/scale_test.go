package frrhost_test

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// many returns n distinct host routes.
func many(n int) []plan.Route {
	out := make([]plan.Route, n)
	a := netip.MustParseAddr("10.0.0.1")
	for i := range out {
		out[i] = plan.Route{Prefix: netip.PrefixFrom(a, 32), LocalPref: 100, Communities: []config.Community{{Global: 64500, Local1: 7}}}
		a = a.Next()
	}
	return out
}

// Measures how long a router takes to get many prefixes from a node's FRR, then one more prefix,
// and how much memory FRR uses.
func TestThousandsOfPrefixesReachARouter(t *testing.T) {
	t.Parallel()
	n := suite.Length(1000, 10000)
	node, tor := newHost(t, "m"), newHost(t, "q")
	cable(node, tor, "eth0", "192.0.2.", "2001:db8::")
	tor.frr(torConfiguration)
	dirs := node.volumes("run", "share")
	node.sidecar(dirs...)
	s, _ := node.speakerIn(dirs[1])
	external, _ := peers()
	external.Families = []config.Family{config.IPv4}
	advertise := func(routes []plan.Route) time.Duration {
		began := time.Now()
		s.Set([]plan.Peering{{Peer: external, Routes: routes, Pause: time.Second}})
		tor.eventually(func() error {
			if got := tor.vtysh("show bgp ipv4 unicast summary json"); !strings.Contains(got, fmt.Sprintf(`"pfxRcd":%d,`, len(routes))) {
				return fmt.Errorf("the router has %s", got)
			}
			return nil
		})
		return time.Since(began)
	}
	all := many(n + 1)
	t.Logf("session: %s", advertise(all[:1]))
	took := advertise(all[:n])
	t.Logf("%d prefixes: %s", n, took)
	if took > 30*time.Second { // 5 s for 10,000, and the machine may be busy
		t.Errorf("%d prefixes took %s", n, took)
	}
	t.Logf("one more: %s", advertise(all))
	out, _ := exec.Command("sh", "-c", "for p in $(ip netns pids "+node.ns+"); do echo $(cat /proc/$p/comm) $(grep VmRSS /proc/$p/status); done").Output()
	t.Logf("%s", out)
	t.Logf("none: %s", advertise(nil))
}
