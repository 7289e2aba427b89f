package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// `netplan apply` removes the addresses and routes of a link and adds them again, even if
// nothing has changed. That takes up to 90 ms.
func TestReconfiguredLinkKeepsItsConnections(t *testing.T) {
	keepsConnections(t, "reconfigured", func(node lab.Host) func() {
		return func() { reconfigure(t, node, 50*time.Millisecond) }
	})
}

func TestNetworkdReconfiguresALinkAndItsConnectionsLive(t *testing.T) {
	if !soak() {
		t.Skip("runs systemd-networkd: make soak runs it")
	}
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

// staticRoutes returns the gateways of a node's routes by eth0, by destination.
func staticRoutes(t *testing.T, node lab.Host) map[netip.Prefix]netip.Addr {
	router, err := cluster.Host(lab.Router)
	must(t, err)
	routes := map[netip.Prefix]netip.Addr{netip.MustParsePrefix("0.0.0.0/0"): router.IPv4, netip.MustParsePrefix("::/0"): router.IPv6}
	for _, peer := range cluster.Nodes() {
		if peer.Name != node.Name {
			routes[peer.PodsV4], routes[peer.PodsV6] = peer.IPv4, peer.IPv6
		}
	}
	return routes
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
	for destination, gateway := range staticRoutes(t, node) {
		fmt.Fprintf(&remove, "route delete %s via %s\n", destination, gateway)
		fmt.Fprintf(&add, "route add %s via %s\n", destination, gateway)
	}
	fmt.Fprintf(&remove, "address delete %s dev eth0\naddress delete %s dev eth0\n", v4, v6)
	_, err := cluster.Run(context.Background(), node.Name, "nice", "-n", "-20", "sh", "-ec",
		`{ printf %s "$1"; sleep "$2"; printf %s "$3"; } | ip -batch -`, "sh", remove.String(), fmt.Sprint(away.Seconds()), add.String())
	must(t, err)
}

// systemd is where scripts/need unpacks Debian's packages.
const systemd = "/opt/systemd"

// networkdBus is a D-Bus for networkd alone. Abstract names belong to the network namespace.
const networkdBus = "unix:abstract=networkd"

const networkdBusConfig = `<busconfig><listen>` + networkdBus + `</listen><auth>EXTERNAL</auth><policy context="default">
<allow user="*"/><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`

// confineNetworkd runs a program in a mount namespace of its own, where it sees neither the
// sockets nor the configuration of this machine's systemd. $1 has its files. With a read-only
// /sys, networkd does not wait for udev.
const confineNetworkd = `
mount -t tmpfs none /run
for directory in /etc/systemd /lib/systemd/network /usr/local/lib/systemd; do
	[ ! -d $directory ] || mount -t tmpfs none $directory
done
mount -o remount,bind,ro /sys
mount --bind "$1/passwd" /etc/passwd
install -D -m 644 "$1/eth0.network" /run/systemd/network/eth0.network
shift
exec "$@"`

// startNetworkd lets systemd-networkd manage a node's eth0 until the test ends. The returned
// function reconfigures the interface, as `netplan apply` would.
func startNetworkd(t *testing.T, node lab.Host) (apply func()) {
	if _, err := os.Stat(systemd + "/bin/networkctl"); err != nil {
		t.Fatalf("%v; scripts/need unpacks systemd there", err)
	}
	v4, v6 := ownAddresses(node)
	network := "[Match]\nName=eth0\n[Network]\nIPv6AcceptRA=no\n"
	network += fmt.Sprintf("[Address]\nAddress=%s\nBroadcast=no\n", v4) // as the lab has it, or systemd 252 sets it without end
	network += fmt.Sprintf("[Address]\nAddress=%s\nDuplicateAddressDetection=none\n", v6)
	for destination, gateway := range staticRoutes(t, node) {
		network += fmt.Sprintf("[Route]\nDestination=%s\nGateway=%s\n", destination, gateway)
	}
	files := t.TempDir()
	for name, text := range map[string]string{
		"eth0.network": network, "bus.conf": networkdBusConfig,
		"passwd": "root:x:0:0::/:/bin/sh\nsystemd-network:x:998:998::/:/bin/false\n",
	} {
		must(t, os.WriteFile(filepath.Join(files, name), []byte(text), 0o644))
	}
	confined := func(argv ...string) []string {
		libraries, err := filepath.Glob(systemd + "/usr/lib/*/systemd")
		must(t, err)
		return append([]string{
			"unshare", "--mount", "--uts", "--propagation", "private", "sh", "-ec", confineNetworkd, "sh", files,
			"env", "DBUS_SYSTEM_BUS_ADDRESS=" + networkdBus, "LD_LIBRARY_PATH=" + strings.Join(libraries, ":"),
		}, argv...)
	}
	start := func(name string, argv ...string) *lab.Process {
		p, err := cluster.Start(node.Name, name, confined(argv...), nil)
		must(t, err)
		t.Cleanup(func() { must(t, p.Kill()) })
		return p
	}
	bus := start("dbus", "dbus-daemon", "--nofork", "--print-address", "--config-file", filepath.Join(files, "bus.conf"))
	must(t, bus.WaitLog(bounded(t), networkdBus))
	networkd := start("networkd", "SYSTEMD_LOG_TARGET=console", "nice", "-n", "-20", systemd+"/lib/systemd/systemd-networkd")
	must(t, networkd.WaitLog(bounded(t), "eth0: Configuring with"))

	monitor := start("monitor", "ip", "-4", "-timestamp", "monitor", "address")
	t.Cleanup(func() {
		if !strings.Contains(monitor.Log(), "Deleted") {
			t.Errorf("networkd has never removed the address, so nothing was tested:\n%s", networkd.Log())
		}
	})
	return func() {
		for _, command := range [][]string{{"reload"}, {"reconfigure", "eth0"}} {
			_, err := cluster.Run(bounded(t), node.Name, confined(append([]string{systemd + "/bin/networkctl"}, command...)...)...)
			must(t, err)
		}
	}
}
