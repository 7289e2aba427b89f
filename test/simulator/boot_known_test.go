package simulator

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// TestKnownFaultsAfterABoot requires each scenario to fail requests, and only until the pod network is up.
func TestKnownFaultsAfterABoot(t *testing.T) {
	reboot := func(c *cluster) []span { return c.reboot(c.nodes[0], drain, 0, 20*sec) }
	for name, test := range map[string]struct {
		fault  string
		layout layout
		plot   func(*cluster) []span
	}{
		"hash":             {"ips-return-before-pod-network", layout{workers: 2, hash: true}, reboot},
		"prefer":           {"ips-return-before-pod-network", layout{workers: 2, preferred: 1}, reboot},
		"aggregate":        {"aggregate-before-pod-network", layout{workers: 2, protocols: onlyBGP, aggregate: true}, reboot},
		"in turn, layer 2": {"next-node-leaves-after-a-boot", layout{workers: 2}, rebootsInTurn(drain, 4*sec)},
		"in turn, BGP":     {"next-node-leaves-after-a-boot", layout{workers: 2, protocols: onlyBGP}, rebootsInTurn(drain, 4*sec)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test.layout.gateway, test.layout.podNetworkDelay = true, latePodNetwork
				c := newCluster(t, test.layout, 6)
				c.change(func() {
					local := c.services[len(c.services)-1]
					local.endpoints = c.nodes[:1] // so that only the rebooted node can advertise its IP
					c.putEndpoints(local)
				})
				r := newRecorder(c)
				r.play(episode{test.plot(c), latePodNetwork})
				failed := attractedTooEarly(&r.run)
				if failed == 0 || failed > latePodNetwork {
					t.Fatalf("requests failed for %s. If the fault is fixed, remove it from test/promises", failed)
				}
				promises.Known(test.fault).Seen(t, fmt.Errorf("requests failed for %s", failed))
			})
		})
	}
}

// The second node advertises at once, withdraws when the first has waited, and advertises again.
func TestBootedNodesFinishWaitingInTurn(t *testing.T) {
	run := playBoots(t, bootLayout(onlyBGP), func(c *cluster) []span {
		return []span{{powerOff(c, c.nodes[0], nil), 0, faultDuration}, {powerOff(c, c.nodes[1], nil), 0, faultDuration + 4*sec}}
	})
	const podsOnBoth = 2
	outage, changes := run.RouteCost(podsOnBoth, run.Faults[1].Until+5*sec)
	if outage > 0 || changes != 2 {
		t.Fatalf("an outage of %s, and %d changes. If the fault is fixed, remove it from test/promises", outage, changes)
	}
	promises.Known("booted-nodes-finish-in-turn").Seen(t, fmt.Errorf("the next hops changed %d more times", changes))
}
