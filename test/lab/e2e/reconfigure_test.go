package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// `netplan apply` removes the addresses and routes of a link and adds them again, even if
// nothing has changed. That takes up to 90 ms.
func TestReconfiguredLinkKeepsItsConnections(t *testing.T) {
	keepsConnections(t, "reconfigured", func(node lab.Host) func() {
		return func() { reconfigure(t, node, 50*time.Millisecond) }
	})
}

func TestNetworkdReconfiguresALinkAndItsConnectionsLive(t *testing.T) {
	suite.Slow(t, "runs systemd-networkd")
	keepsConnections(t, "networkd", func(node lab.Host) func() {
		t.Cleanup(func() { reconfigure(t, node, 0) }) // as the lab had made them
		return startNetworkd(t, node)
	})
}

// keepsConnections applies a change to the owner of an address, again and again. The address
// has to stay there, and its connections have to live.
func keepsConnections(t *testing.T, namespace string, prepare func(owner lab.Host) (apply func())) {
	atRest(t)
	t.Cleanup(func() { printLogsOnFailure(t) })
	serve(t, namespace, "web")
	s := lab.LoadBalancer(namespace, "web", "web")
	s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal // no connection survives a move
	a := address(t, create(t, s))
	o := watch(t, a)
	reachable(t, a)
	node, err := cluster.Host(owner(t, o))
	must(t, err)
	var connections []func() error
	for range 10 {
		echo := dialEcho(t, a)
		must(t, echo())
		connections = append(connections, echo)
	}

	began := time.Now()
	apply := prepare(node)
	for i := range times(8, 30) {
		apply()
		time.Sleep(time.Second)
		for _, echo := range connections {
			if err := echo(); err != nil {
				t.Fatalf("a connection has ended after change %d: %v\n%s", i+1, err, o)
			}
		}
	}
	if macs := o.MACs(began, time.Now()); len(macs) != 1 || macs[0] != node.MAC {
		t.Errorf("%v have answered, want only %s of %s\n%s", macs, node.MAC, node.Name, o)
	}
}

// ownAddresses returns the addresses of a node's eth0, with their prefix lengths.
func ownAddresses(node lab.Host) (v4, v6 netip.Prefix) {
	return netip.PrefixFrom(node.IPv4, lab.LANv4.Bits()), netip.PrefixFrom(node.IPv6, lab.LANv6.Bits())
}

// reconfigure removes the addresses and routes of a node's eth0 for a time. It has a high
// priority, or a busy machine would stretch that time until the node counts as dead.
func reconfigure(t *testing.T, node lab.Host, away time.Duration) {
	t.Helper()
	v4, v6 := ownAddresses(node)
	var remove, add strings.Builder
	fmt.Fprintf(&add, "address add %s dev eth0\naddress add %s dev eth0 nodad\n", v4, v6)
	for _, r := range cluster.StaticRoutes(node) {
		fmt.Fprintf(&remove, "route delete %s via %s\n", r.Destination, r.Gateway)
		fmt.Fprintf(&add, "route add %s via %s\n", r.Destination, r.Gateway)
	}
	fmt.Fprintf(&remove, "address delete %s dev eth0\naddress delete %s dev eth0\n", v4, v6)
	_, err := cluster.Run(context.Background(), node.Name, "nice", "-n", "-20", "sh", "-ec",
		`{ printf %s "$1"; sleep "$2"; printf %s "$3"; } | ip -batch -`, "sh", remove.String(), fmt.Sprint(away.Seconds()), add.String())
	must(t, err)
}

// startNetworkd lets systemd-networkd manage a node's eth0 until the test ends. The returned
// function reconfigures the interface, as `netplan apply` would.
func startNetworkd(t *testing.T, node lab.Host) (apply func()) {
	networkd, err := cluster.StartNetworkd(bounded(t), node)
	must(t, err)
	t.Cleanup(func() { must(t, networkd.Stop()) })

	monitor, err := cluster.Start(node.Name, "monitor", []string{"ip", "-4", "monitor", "address"}, nil)
	must(t, err)
	t.Cleanup(func() {
		must(t, monitor.Kill())
		if !strings.Contains(monitor.Log(), "Deleted") {
			t.Error("networkd has never removed the address, so nothing was tested")
		}
	})
	return func() { must(t, networkd.Reconfigure(bounded(t), lab.FirstLink)) }
}
