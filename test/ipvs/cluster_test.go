package ipvs

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

const (
	nodes          = 3
	backendAddress = "192.0.2.50"
	serviceAddress = "192.0.2.100"

	pools = "pools: [{name: lan, addresses: [" + serviceAddress + "]}]\n"

	// Without stand-ins, an address moves whenever its node is wrongly declared dead.
	withoutStandIns = fakeapi.Head + "membership: {settle: 0s, standIn: 0s}\n" + pools
)

// A cluster consists of nodes and a client on one switch.
type cluster struct {
	t          *testing.T
	sw, client *wire.Host
	nodes      []*node
}

type node struct {
	*wire.Host
	announcer *os.Process
	log       *wire.Log // the announcer's output
	started   int       // the length of log when the cluster had finished starting
}

// newSwitch returns a cluster without nodes, whose client has no address.
func newSwitch(t *testing.T) *cluster {
	c := &cluster{t: t, sw: wire.NewHost(t, "switch")}
	ip(c.sw, "link add name br type bridge", "link set dev br up")
	c.client = c.plug("client", "eth0")
	c.client.Up("eth0")
	return c
}

// newCluster returns a cluster with one backend. Each node has a bond and runs kube-proxy.
func newCluster(t *testing.T) *cluster {
	c := newSwitch(t)
	ip(c.client, "address add 192.0.2.200/24 dev eth0")
	backend := c.plug("backend", "eth0")
	ip(backend, "address add "+backendAddress+"/24 dev eth0", "link set eth0 up")
	go echo(listen(backend, ":8080"))

	for i := range nodes {
		n := &node{Host: c.plug(nodeObject(i).Name, "eth0", "eth1")}
		n.bond("active-backup", nodeObject(i).Status.Addresses[0].Address+"/24")
		ip(n.Host, "route add default via 192.0.2.254")
		n.start(proxyEnv, api(withoutStandIns, corev1.ProtocolTCP),
			"--hostname-override", n.Name, "--proxy-mode", "ipvs", "--ipvs-strict-arp", "--masquerade-all",
			"--conntrack-max-per-core", "0", "--conntrack-tcp-timeout-established", "0", "--conntrack-tcp-timeout-close-wait", "0")
		n.awaitProxy()
		c.nodes = append(c.nodes, n)
	}
	c.startAnnouncers(api(withoutStandIns, corev1.ProtocolTCP))
	return c
}

// startAnnouncers starts an announcer on each node, and waits until all have joined the gossip and
// the Service IP has an owner.
func (c *cluster) startAnnouncers(api *fakeapi.Server) {
	for _, n := range c.nodes {
		n.announcer, n.log = n.start(announcerEnv, api, "--node-name", n.Name)
	}
	for _, n := range c.nodes {
		n.awaitMembers()
	}
	time.Sleep(5 * time.Second) // the address finds its owner
	for _, n := range c.nodes {
		n.started = len(n.log.String())
	}
}

// plug makes a host with links to the switch. The switch's ports are called HOST-LINK.
func (c *cluster) plug(name string, links ...string) *wire.Host {
	h := wire.NewHost(c.t, name)
	for _, link := range links {
		port := name + "-" + link
		h.Must(h.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: link}, PeerName: port, PeerNamespace: netlink.NsFd(c.sw.Space)}))
		c.sw.Must(c.sw.Net.LinkSetMaster(c.sw.Link(port), c.sw.Link("br")))
		c.sw.Up(port)
	}
	return h
}

// bond combines the node's two interfaces into bond0, and assigns address to it. mode may be
// followed by more bonding options.
func (n *node) bond(mode, address string) {
	ip(n.Host, "link add bond0 type bond miimon 100 mode "+mode, "link set eth0 master bond0", "link set eth1 master bond0",
		"link set bond0 up", "address add "+address+" dev bond0")
}

// activePort returns the switch's port for the link that the node's bond uses.
func (n *node) activePort() string {
	active, err := n.Net.LinkByIndex(n.Link("bond0").(*netlink.Bond).ActiveSlave)
	n.Must(err)
	return n.Name + "-" + active.Attrs().Name
}

// start runs a program on the node until the test ends, with api as its API server. The environment
// variable env contains the program's path.
func (n *node) start(env string, api *fakeapi.Server, args ...string) (*os.Process, *wire.Log) {
	api.StartOn(n.T, listen(n.Host, "127.0.0.1:0"))
	kubeconfig := fakeapi.Kubeconfig(n.T, api.URL)

	cmd, log := exec.Command(os.Getenv(env), append(args, "--kubeconfig", kubeconfig)...), &wire.Log{}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var err error
	n.Do(func() { err = cmd.Start() })
	n.Must(err)
	n.T.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if said := log.String(); n.T.Failed() {
			n.T.Logf("%s on %s said last:\n%s", filepath.Base(cmd.Path), n.Name, said[max(0, len(said)-4000):])
		}
	})
	return cmd.Process, log
}

// awaitProxy waits until kube-proxy has given the node the Service's address.
func (n *node) awaitProxy() {
	n.T.Helper()
	wire.Eventually(n.T, patience, 100*time.Millisecond, func() error {
		addresses, err := n.Net.AddrList(nil, netlink.FAMILY_V4)
		if err == nil && !slices.ContainsFunc(addresses, func(a netlink.Addr) bool { return a.IP.String() == serviceAddress }) {
			err = fmt.Errorf("%s has only %v", n.Name, addresses)
		}
		return err
	})
}

// awaitMembers waits until the node's announcer has met all others.
func (n *node) awaitMembers() {
	n.T.Helper()
	wire.Eventually(n.T, patience, 100*time.Millisecond, func() error {
		if met := strings.Count(n.log.String(), "member joined"); met < nodes-1 {
			return fmt.Errorf("%s has met %d members", n.Name, met)
		}
		return nil
	})
}

func ip(h *wire.Host, commands ...string) {
	h.T.Helper()
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	var said []byte
	var err error
	if h.Do(func() { said, err = cmd.CombinedOutput() }); err != nil {
		h.T.Fatalf("%s: ip %q: %v: %s", h.Name, commands, err, said)
	}
}

func listen(h *wire.Host, address string) (l net.Listener) {
	var err error
	h.Do(func() { l, err = net.Listen("tcp4", address) })
	h.Must(err)
	h.T.Cleanup(func() { _ = l.Close() })
	return l
}

// echo runs an echo server on l until l is closed.
func echo(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(conn, conn)
			_ = conn.Close()
		}()
	}
}
