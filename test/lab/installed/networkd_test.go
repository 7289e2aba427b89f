package installed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// hostPartConfiguration has the addresses of configuration, in the subnet that the nodes have on link.
// The Services keep their addresses only if the pool stays in that subnet.
func hostPartConfiguration(link string) string {
	return strings.Replace(configuration, "addresses: [198.51.100.100-198.51.100.159]",
		"{hostParts: [0.0.0.100-0.0.0.159], subnet: {interface: "+link+"}}", 1)
}

// systemd-networkd removes a link's addresses with its carrier. Kubernetes uses the first link, and
// the Services are on the second. Each link has its own switch.
func TestNetworkdWithTwoLinks(t *testing.T) {
	s := newShop(t, lab.Options{Nodes: 2, SecondLink: true}, product.Options{Config: hostPartConfiguration(lab.SecondLink)})
	s.startNetworkd(t)
	t.Run("SwitchOfTheServicesReboots", func(t *testing.T) {
		s.wantRemovals(t, lab.SecondLink)
		expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error { return s.switchReboots(t, lab.SecondLink, s.addresses()) }))
	})
	t.Run("ManagementSwitchIsOff", func(t *testing.T) {
		suite.Slow(t, "takes over a minute")
		s.wantRemovals(t, lab.FirstLink)
		expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error { return s.managementSwitchIsOff(t) }))
	})
	// networkd leaves an address that it did not add, and the pool must not move to that subnet.
	t.Run("SwitchRebootsWithASecondSubnet", func(t *testing.T) {
		suite.Slow(t, "takes half a minute")
		for i, node := range s.Nodes() {
			_, err := s.Run(expect.Bounded(t), node.Name, "ip", "address", "add", fmt.Sprintf("192.168.88.%d/24", i+1), "dev", lab.SecondLink)
			expect.Must(t, err)
		}
		expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error { return s.switchReboots(t, lab.SecondLink, s.addresses()) }))
	})
}

// With a node's address, the kernel drops the connections that kube-proxy has masqueraded to it.
// So by default, only connections with the policy Local are certain to survive.
func TestNetworkdWithOneLink(t *testing.T) {
	suite.Slow(t, "needs two clusters of its own")
	t.Run("Default", func(t *testing.T) {
		s := newShop(t, lab.Options{}, product.Options{Config: hostPartConfiguration(lab.FirstLink)})
		s.startNetworkd(t)
		s.waitWhole(t)
		endConnections := s.keepOpen(t, s.ofCluster)
		expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error { return s.switchReboots(t, lab.FirstLink, s.ofLocal) }))
		broken := endConnections().beyond(0)
		if broken == nil {
			t.Fatal("all connections with the policy Cluster survived, but docs/reference/failover.md warns of resets")
		}
		t.Logf("policy Cluster, %d connections: %v", connectionsEach*len(s.ofCluster), broken)
	})
	t.Run("IgnoreCarrierLoss", func(t *testing.T) {
		s := newShop(t, lab.Options{}, product.Options{Config: configuration})
		s.startNetworkd(t, "IgnoreCarrierLoss=yes")
		expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error { return s.switchReboots(t, lab.FirstLink, s.addresses()) }))
	})
}

// startNetworkd runs systemd-networkd on all nodes until the lab goes down.
func (c *cluster) startNetworkd(t *testing.T, settings ...string) {
	t.Helper()
	for _, node := range c.Nodes() {
		_, err := c.StartNetworkd(expect.Bounded(t), node, settings...)
		expect.Must(t, err)
	}
}

// wantRemovals fails the test unless every node loses an IPv4 address of link before the test ends.
func (c *cluster) wantRemovals(t *testing.T, link string) {
	t.Helper()
	for _, node := range c.Nodes() {
		monitor, err := c.Start(node.Name, "monitor-"+link, []string{"ip", "-4", "monitor", "address", "dev", link}, nil)
		expect.Must(t, err)
		t.Cleanup(func() {
			if !strings.Contains(monitor.Log(), "Deleted") {
				t.Errorf("networkd did not remove the address of %s, so nothing was tested", node.Name)
			}
		})
	}
}

// managementSwitchIsOff turns the first link's switch off for a minute, which is twice as long as a
// failing liveness probe needs. No announcer may restart, and Services with the policy Local must
// respond throughout. Addresses may move once the switch is back.
func (s *shop) managementSwitchIsOff(t *testing.T) error {
	s.waitReady(t)
	s.waitWhole(t)
	before := s.announcerPIDs(t)
	endRequests := s.visit(t, s.ofLocal)

	off := time.Now()
	expect.Must(t, s.SwitchOff(expect.Bounded(t), lab.FirstLink))
	time.Sleep(time.Minute)
	errs := []error{failedAfter(endRequests(), off, 0)}
	for _, address := range s.ofLocal {
		errs = append(errs, s.getAsNewClient(t, address))
	}

	expect.Must(t, s.SwitchOn(expect.Bounded(t), 0, lab.FirstLink))
	s.waitReady(t)
	s.waitServed(t)
	if after := s.announcerPIDs(t); !maps.Equal(before, after) {
		errs = append(errs, fmt.Errorf("announcers restarted: their PIDs were %v, and are %v", before, after))
	}
	return errors.Join(errs...)
}

// getAsNewClient sends a request to address from a client that must first resolve its MAC.
func (c *cluster) getAsNewClient(t *testing.T, address netip.Addr) error {
	t.Helper()
	_, err := c.Run(expect.Bounded(t), lab.Client, "ip", "neighbour", "flush", "to", address.String())
	expect.Must(t, err)
	_, err = c.Get(expect.Bounded(t), lab.Client, urlOf(address))
	return err
}

// announcerPIDs returns the PID of each node's announcer. Unlike a pod's restart count, it does not
// depend on when the kubelet reports to the API server.
func (c *cluster) announcerPIDs(t *testing.T) map[string]int {
	t.Helper()
	pids := map[string]int{}
	for _, node := range c.Nodes() {
		expect.Eventually(t, "an announcer on "+node.Name, func(context.Context) error {
			pid, err := c.ProgramPID(node.Name, product.Announcer)
			pids[node.Name] = pid
			return err
		})
	}
	return pids
}
