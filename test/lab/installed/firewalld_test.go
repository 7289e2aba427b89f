package installed

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// firewalldRoot is where scripts/need unpacks Debian 13's firewalld, which has StrictForwardPorts.
const firewalldRoot = "/opt/firewalld-trixie"

// firewalldBus is a D-Bus for one node's firewalld. Abstract names belong to the network namespace.
const firewalldBus = "unix:abstract=firewalld"

const firewalldBusConfig = `<busconfig><listen>` + firewalldBus + `</listen><auth>EXTERNAL</auth>
<policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`

// firewalldShell makes a script use the unpacked programs and the node's own bus.
const firewalldShell = "export DBUS_SYSTEM_BUS_ADDRESS=" + firewalldBus + " PATH=" + firewalldRoot + "/usr/bin:$PATH" +
	" PYTHONPATH=" + firewalldRoot + "/usr/lib/python3/dist-packages\n"

// The recipe's example values, replaced by the lab's.
var (
	asLabIPv4 = strings.NewReplacer("192.0.2.", "198.51.100.")
	asLabIPv6 = strings.NewReplacer("ipv4", "ipv6", "192.0.2.", "2001:db8:51::", "10.244.0.0/16", "fd00:244::/56")
)

// firewalldCluster runs firewalld on every node.
type firewalldCluster struct {
	*tableCluster
	etc  string    // has a directory with each node's configuration
	pods []lab.Pod // on n1, n2 and n3
}

func TestFirewalldRecipe(t *testing.T) {
	if _, err := os.Stat(firewalldRoot); err != nil {
		lab.Missing(t, fmt.Errorf("%w; scripts/need soak unpacks firewalld there", err))
	}
	recipe := manual.Blocks(t, "security.md", "firewalld")
	policies, rules, targetPort := recipe[0], recipe[1], recipe[2]
	c := firewalldCluster{etc: t.TempDir(), tableCluster: &tableCluster{plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}}
	c.cluster = newCluster(t, lab.Options{Nodes: 3})
	expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
	var err error
	c.pods, err = c.RunPods(expect.Bounded(t), "shop", "web", "n1", "n2", "n3")
	expect.Must(t, err)
	for _, node := range c.Nodes() {
		c.startFirewalld(t, node.Name)
	}

	step(t, "Serve", func(t *testing.T) {
		c.onAllNodes(t, policies+asLabIPv4.Replace(rules)+asLabIPv6.Replace(rules))
		c.deploy(t, product.Options{Config: dualStackConfiguration})
		c.waitReady(t)
		c.web = c.exposeBoth(t, "cluster", "web", corev1.ServiceExternalTrafficPolicyCluster, nil)
		c.waitAllPodsAnswer(t)
		c.waitDoctorPasses(t, "gossip", "machines", "clients")
	})
	t.Run("PodsReachOtherNodes", c.podsReachOtherNodes)
	t.Run("NothingElseIsOpen", c.nothingElseIsOpen)
	t.Run("HostNetwork", func(t *testing.T) { c.servesHostNetwork(t, targetPort) })
	t.Run("Reload", func(t *testing.T) {
		web := c.expose(t, "web")
		web.unnoticed(t, func(t *testing.T) { c.onAllNodes(t, "firewall-cmd --reload") })
		c.waitAllPodsAnswer(t)
		c.nothingElseIsOpen(t)
	})
	t.Run("StrictForwardPorts", func(t *testing.T) {
		for _, node := range c.Nodes() {
			c.run(t, node.Name, "sed -i s/^StrictForwardPorts=no/StrictForwardPorts=yes/ "+filepath.Join(c.etc, node.Name, "firewalld.conf"))
		}
		c.onAllNodes(t, "firewall-cmd --reload")
		if _, err := c.Get(expect.Bounded(t), lab.Client, urlOf(c.web[0])); err == nil {
			t.Error("the Service answers, but the manual says that this setting rejects requests")
		}
	})
}

// startFirewalld runs firewalld with its default configuration until the lab goes down. Its zone
// also admits the API server to the kubelet, as Kubernetes requires.
func (c firewalldCluster) startFirewalld(t *testing.T, node string) {
	t.Helper()
	etc := filepath.Join(c.etc, node)
	expect.Must(t, os.CopyFS(etc, os.DirFS(firewalldRoot+"/etc/firewalld")))
	bus, err := c.Start(node, "dbus", []string{"dbus-daemon", "--nofork", "--print-address", "--config-file", writeFile(t, firewalldBusConfig)}, nil)
	expect.Must(t, err)
	expect.Must(t, bus.WaitLog(expect.Bounded(t), firewalldBus))

	script := firewalldShell + fmt.Sprintf(`mount -t tmpfs none /run
exec %[1]s/usr/sbin/firewalld --nofork --nopid --log-target console --default-config %[1]s/usr/lib/firewalld --system-config %s`, firewalldRoot, etc)
	_, err = c.Start(node, "firewalld", []string{"unshare", "--mount", "--propagation", "private", "sh", "-ec", script}, nil)
	expect.Must(t, err)
	expect.Eventually(t, "firewalld on "+node, func(ctx context.Context) error {
		_, err := c.Run(ctx, node, "sh", "-ec", firewalldShell+"firewall-cmd --state")
		return err
	})
	c.run(t, node, firewalldShell+fmt.Sprintf(
		"firewall-cmd --permanent --add-rich-rule='rule family=ipv4 source address=%s port port=10250 protocol=tcp accept'", c.host(t, lab.ControlPlane).IPv4))
}

// onAllNodes runs a script with firewall-cmd on all nodes at once.
func (c firewalldCluster) onAllNodes(t *testing.T, script string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	errs := make([]error, len(c.Nodes()))
	var running sync.WaitGroup
	for i, node := range c.Nodes() {
		running.Go(func() { _, errs[i] = c.Run(ctx, node.Name, "sh", "-ec", firewalldShell+script) })
	}
	running.Wait()
	expect.Must(t, errors.Join(errs...))
}

// waitAllPodsAnswer waits until the client has reached every node's pod through each Service IP.
func (c firewalldCluster) waitAllPodsAnswer(t *testing.T) {
	t.Helper()
	for _, address := range c.web {
		for _, node := range c.Nodes() {
			c.waitAnswerFrom(t, address, node.Name)
		}
	}
}

// waitDoctorPasses waits until doctor reports each of the named checks as ok.
func (c firewalldCluster) waitDoctorPasses(t *testing.T, checks ...string) {
	t.Helper()
	expect.Eventually(t, fmt.Sprint("doctor to pass ", checks), func(ctx context.Context) error {
		time.Sleep(time.Second) // each attempt starts a program
		said, err := c.runPlugin(ctx, "doctor")
		words := strings.Join(strings.Fields(said), " ")
		if slices.ContainsFunc(checks, func(check string) bool { return !strings.Contains(words, "ok "+check+" ") }) {
			return errors.Join(errors.New(said), err)
		}
		t.Log(said)
		return nil
	})
}

// servesHostNetwork checks that recipe makes Services with hostNetwork pods work, and that it does not
// open their port to clients.
func (c firewalldCluster) servesHostNetwork(t *testing.T, recipe string) {
	addresses := c.exposeHostNetwork(t)
	n1 := c.host(t, "n1")
	c.wantRejected(t, "n2", "tcp", netip.AddrPortFrom(n1.IPv4, lab.PodHTTPPort))
	c.onAllNodes(t, asLabTargetPort.Replace(recipe))
	for _, address := range addresses {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
	}
	c.waitDoctorPasses(t, "clients")
	for _, address := range []netip.Addr{n1.IPv4, n1.IPv6} {
		c.wantRejected(t, lab.Client, "tcp", netip.AddrPortFrom(address, lab.PodHTTPPort))
	}
}

// podsReachOtherNodes checks the rule for traffic that pods send.
func (c firewalldCluster) podsReachOtherNodes(t *testing.T) {
	for _, address := range []netip.Addr{c.pods[1].IPv4, c.pods[1].IPv6} {
		url := podURL(address)
		curl, err := c.StartInPod(c.pods[0], "curl", []string{"curl", "-sS", "--max-time", "10", url}, nil)
		expect.Must(t, err)
		expect.Must(t, curl.Wait(expect.Bounded(t)))
		if !strings.Contains(curl.Log(), " on n2") {
			t.Errorf("a pod on n1 requests %s: %s", url, curl.Log())
		}
	}
}

func podURL(address netip.Addr) string {
	return "http://" + netip.AddrPortFrom(address, lab.PodHTTPPort).String()
}

// nothingElseIsOpen checks that a client in the nodes' LAN reaches neither the gossip nor a pod's own
// IP, and that other nodes reach no further port.
func (c firewalldCluster) nothingElseIsOpen(t *testing.T) {
	n1 := c.host(t, "n1")
	c.run(t, lab.Client, fmt.Sprintf("ip route replace %s via %s; ip route replace %s via %s", n1.PodsV4, n1.IPv4, n1.PodsV6, n1.IPv6))
	for _, address := range []netip.Addr{n1.IPv4, n1.IPv6} {
		c.wantRejected(t, lab.Client, "tcp", netip.AddrPortFrom(address, 7956))
		c.wantRejected(t, lab.Client, "udp", netip.AddrPortFrom(address, 7956))
		c.wantRejected(t, "n2", "tcp", netip.AddrPortFrom(address, 10256)) // kube-proxy's health
	}
	for _, address := range []netip.Addr{c.pods[0].IPv4, c.pods[0].IPv6} {
		if _, err := c.Get(expect.Bounded(t), lab.Client, podURL(address)); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("the client requests %s: %v, want a refusal", podURL(address), err)
		}
	}
}

// wantRejected checks that a packet from a host gets the ICMP error "administratively prohibited".
func (c firewalldCluster) wantRejected(t *testing.T, from, network string, to netip.AddrPort) {
	t.Helper()
	time.Sleep(time.Second) // the kernel limits the rate of ICMP errors
	conn, err := netns.Dialer(c.host(t, from).Namespace)(expect.Bounded(t), network, to.String())
	if err == nil {
		defer conn.Close()
		err = echo(conn)
	}
	if !errors.Is(err, syscall.EHOSTUNREACH) && !errors.Is(err, syscall.EACCES) {
		t.Errorf("%s from %s to %s: %v, want a rejection", network, from, to, err)
	}
}
