// Package ipvs tests complete announcers on bonds, VLANs and VRFs, and with kube-proxy in IPVS
// mode. It uses a fake API server, so that everything fits into the VM of test/kernel.
package ipvs

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// announcerEnv and proxyEnv name the variables with the paths of the programs, which are built
// outside the emulated machine.
const announcerEnv, proxyEnv = "CCM_TEST_ANNOUNCER", "CCM_TEST_KUBE_PROXY"

const patience = 30 * time.Second // by the machine's clock

func TestRealKernelBondedNodesWithIPVS(t *testing.T) {
	suite.Slow(t, "takes minutes of a core")
	wire.Need(t, "ip", "ipset", "iptables")
	if os.Getenv(announcerEnv) == "" {
		buildAnnouncer(t)
		findProxy(t)
	}
	if kernel.Emulate(t, kernel.Bond, kernel.IPVS, kernel.Dummy) {
		return
	}
	c := newCluster(t)
	conn := c.connect()
	owner := c.owner()

	for _, bond := range []struct{ monitor, fault, repair string }{
		{"miimon 100 downdelay 200", "down", "up"},
		{"arp_interval 250 arp_ip_target " + backendAddress, "nomaster", "master br"}, // the carrier stays
	} {
		ip(owner.Host, "link set bond0 type bond "+bond.monitor)
		for range 3 {
			time.Sleep(3 * time.Second) // the other port is up, and all know the timers
			port := owner.activePort()
			ip(c.sw, "link set dev "+port+" "+bond.fault)
			time.Sleep(3 * time.Second)
			if err := talk(conn); err != nil || c.owner() != owner || owner.activePort() == port {
				t.Fatalf("%s: after %s failed, %s has the address, and the connection says: %v", bond.monitor, port, c.owner().Name, err)
			}
			ip(c.sw, "link set dev "+port+" "+bond.repair)
		}
	}
	for _, n := range c.nodes {
		for _, wrong := range []string{"node counts as failed", "address conflict", "member lost"} {
			if strings.Contains(n.log.String()[n.started:], wrong) {
				t.Errorf("%s says %q", n.Name, wrong)
			}
		}
	}

	ip(c.sw, "link set dev "+owner.Name+"-eth0 down", "link set dev "+owner.Name+"-eth1 down")
	began := time.Now()
	c.connect()
	t.Logf("%s is cut off, and %s serves after %s", owner.Name, c.owner().Name, time.Since(began).Round(time.Millisecond))
}

// runGo runs the go command, and returns the words that it prints.
func runGo(t *testing.T, args ...string) []string {
	cmd := exec.Command("go", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "CGO_ENABLED=0"), t.Output()
	printed, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.Fields(string(printed))
}

func buildAnnouncer(t *testing.T) {
	announcer := filepath.Join(t.TempDir(), "announcer")
	runGo(t, "build", "-ldflags=-s -w", "-o", announcer, "../../cmd/announcer")
	t.Setenv(announcerEnv, announcer)
}

// findProxy sets proxyEnv to the path of the lab's kube-proxy.
func findProxy(t *testing.T) {
	for _, path := range runGo(t, "-C", "../lab", "run", "./cmd/lab", "build") {
		if filepath.Base(path) == "kube-proxy" {
			t.Setenv(proxyEnv, path)
		}
	}
}

// connect returns a connection of the client to the Service, on which the backend has answered.
func (c *cluster) connect() (conn net.Conn) {
	c.t.Helper()
	wire.Eventually(c.t, patience, 50*time.Millisecond, func() (err error) {
		c.client.Do(func() { conn, err = net.DialTimeout("tcp", serviceAddress+":80", 200*time.Millisecond) })
		if err != nil {
			return err
		}
		context.AfterFunc(c.t.Context(), func() { _ = conn.Close() })
		return talk(conn)
	})
	return conn
}

// talk sends a byte and waits for its echo.
func talk(conn net.Conn) error {
	b := []byte{'x'}
	if err := conn.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		return err
	}
	_, sent := conn.Write(b)
	_, err := io.ReadFull(conn, b)
	return errors.Join(sent, err)
}

// owner returns the node to which the client sends the Service's packets.
func (c *cluster) owner() *node {
	c.t.Helper()
	mac := c.cachedMAC()
	for _, n := range c.nodes {
		if mac == n.Link("bond0").Attrs().HardwareAddr.String() {
			return n
		}
	}
	c.t.Fatalf("the client has the MAC %q for the address, which belongs to no node", mac)
	return nil
}

// cachedMAC returns the MAC of the Service IP in the client's neighbour table, or "".
func (c *cluster) cachedMAC() string {
	c.t.Helper()
	entries, err := c.client.Net.NeighList(0, 0)
	c.client.Must(err)
	for _, e := range entries {
		if e.IP.String() == serviceAddress {
			return e.HardwareAddr.String()
		}
	}
	return ""
}
