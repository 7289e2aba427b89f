package installed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// datapathConfiguration makes stand-ins last longer. On a busy machine a rollout may replace an
// announcer more slowly than the default stand-in lasts.
const datapathConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s, standIn: 10m}
pools:
- {name: lan, addresses: [198.51.100.100-198.51.100.159, "2001:db8:51::1000/120"], egress: true}
- {name: dmz, addresses: [203.0.113.100, "2001:db8:113::100"], autoAssign: false}
advertisements:
- {name: lan, pools: [lan], linger: 1h, layer2: {}}
- {name: dmz, pools: [dmz], linger: 1h, layer2: {interfaces: [eth1], gateways: [203.0.113.1/24, "2001:db8:113::1/64"]}}
`

// mailer has one pod, which serves on while it terminates.
const mailer = `apiVersion: apps/v1
kind: Deployment
metadata: {name: mail, namespace: shop}
spec:
  selector: {matchLabels: {app: mail}}
  template:
    metadata: {labels: {app: mail}}
    spec:
      nodeName: %s
      terminationGracePeriodSeconds: 600
      dnsPolicy: Default
      containers: [{name: mail, image: "` + lab.PodImage + `", args: [pod], lifecycle: {preStop: {sleep: {seconds: 600}}}}]
`

// tableCluster has the nftables rules, and Services of both families.
type tableCluster struct {
	*cluster
	plugin     string
	web        []netip.Addr // with both policies, and on the second link
	mail, stay []netip.Addr // of mailer: with egress, and with stay-with-pod
}

// newTableCluster returns a cluster whose Services all answer.
func newTableCluster(t *testing.T) *tableCluster {
	c := &tableCluster{cluster: newCluster(t, lab.Options{Name: "datapath", Nodes: 3}), plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}
	expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
	c.addSecondLink(t)
	c.deploy(t, product.Options{Config: datapathConfiguration})
	c.runApplication(t)
	c.kubectl(t, "apply", "-f", writeFile(t, fmt.Sprintf(mailer, "n1")))
	c.waitReady(t)
	c.web = slices.Concat(
		c.exposeBoth(t, "cluster", "web", corev1.ServiceExternalTrafficPolicyCluster, nil),
		c.exposeBoth(t, "local", "web", corev1.ServiceExternalTrafficPolicyLocal, nil),
		c.exposeBoth(t, "dmz", "web", corev1.ServiceExternalTrafficPolicyCluster, map[string]string{"ccm-baremetal.io/pool": "dmz"}))
	c.mail = c.exposeBoth(t, "mail", "mail", corev1.ServiceExternalTrafficPolicyLocal, map[string]string{"ccm-baremetal.io/egress": "true"})
	c.stay = c.exposeBoth(t, "stay", "mail", corev1.ServiceExternalTrafficPolicyLocal, map[string]string{"ccm-baremetal.io/stay-with-pod": "true"})
	for _, address := range slices.Concat(c.web, c.mail, c.stay) {
		expect.Eventually(t, "an answer from "+urlOf(address), func(ctx context.Context) error {
			_, err := c.Get(ctx, lab.Client, urlOf(address))
			return err
		})
	}
	return c
}

// The nftables table beside real pods and kube-proxy. CCM_PROXY_MODE=iptables chooses that mode.
func TestDatapath(t *testing.T) {
	c := newTableCluster(t)
	t.Run("PingAndClosedPorts", c.pingAndClosedPorts)
	t.Run("Doctor", c.doctor)
	t.Run("Monitoring", c.monitoring)
	t.Run("SourceRanges", c.sourceRanges)
	t.Run("DrainsRestartsAndRebalance", c.drainsRestartsAndRebalance)
	t.Run("ForwardingOff", c.forwardingOff)
	t.Run("RolloutWithEgress", c.rolloutWithEgress)
	t.Run("OwnerIsTakenForDead", c.ownerIsTakenForDead)
	t.Run("FormerOwnerDies", c.formerOwnerDies)
	if t.Failed() {
		return // after the last step, nobody could read the product's logs
	}
	if suite.All() {
		t.Run("Lapse", c.lapse)
		return
	}
	// Each of these two leaves no cluster behind. Outside CI, TestTableAvoidsADeadNode replaces this one.
	t.Run("NodeAndAPIServerDie", func(t *testing.T) {
		c.waitReady(t)
		c.loseNodeAndAPI(t, promises.DeadNodeWithTable)
	})
}

// Each release takes over the other's nftables rules, while a drained node finishes its connections.
func TestUpgradeAndRollbackKeepLingeringConnections(t *testing.T) {
	c := &tableCluster{cluster: newCluster(t, lab.Options{Nodes: 2}), plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}
	expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
	configuration := strings.Replace(dualStackConfiguration, "settle: 0s", "settle: 0s, standIn: 10m", 1) + "advertisements: [{linger: 1h, layer2: {}}]\n"
	c.deployPrevious(t, "base", configuration)
	c.runApplication(t)
	c.waitReady(t)
	web := c.exposeBoth(t, "web", "web", corev1.ServiceExternalTrafficPolicyCluster, nil)
	for _, address := range web {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
	}
	all := c.connect(t, web...)
	c.baremetal(t, `[1-9]\d* connections are left`, "drain", c.owner(t, web[0]))
	const countedAndLingering = `(?s)[1-9]\d* packets from clients.*lingering`
	c.baremetal(t, countedAndLingering, "explain", web[0].String())

	c.deploy(t, product.Options{Config: configuration})
	c.waitReady(t)
	c.baremetal(t, countedAndLingering, "explain", web[0].String())

	c.deployPrevious(t, "base", configuration)
	c.waitReady(t)
	c.baremetal(t, countedAndLingering, "explain", web[0].String())
	endAll(t, all)
}

func (c *cluster) run(t *testing.T, host, script string) string {
	t.Helper()
	said, err := c.Output(expect.Bounded(t), host, "sh", "-ec", script)
	expect.Must(t, err)
	return said
}

// addSecondLink gives the nodes a link without addresses to the router. The client takes
// that link's addresses only from the router, which checks sources.
func (c *tableCluster) addSecondLink(t *testing.T) {
	c.run(t, lab.Router, `ip link add dmz up address `+lab.RouterBridgeMAC+` type bridge; ip addr add 203.0.113.1/24 dev dmz; ip addr add 2001:db8:113::1/64 dev dmz
		echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter`)
	for _, n := range c.Nodes() {
		c.configureNode(t, n)
	}
	c.run(t, lab.Client, fmt.Sprintf(`nft 'table inet sources { chain in { type filter hook prerouting priority 0
		ip saddr 203.0.113.0/24 ether saddr != %s drop; ip6 saddr 2001:db8:113::/64 ether saddr != %[1]s drop; }; }'`, c.host(t, lab.Router).MAC))
}

// configureNode gives a node its second link, and a CNI's masquerade rule.
func (c *tableCluster) configureNode(t *testing.T, n lab.Host) {
	c.run(t, lab.Router, fmt.Sprintf("ip link add to-%s type veth peer name eth1 netns %s; ip link set to-%[1]s master dmz up", n.Name, n.Namespace))
	c.run(t, n.Name, `for link in all eth1; do echo 0 > /proc/sys/net/ipv4/conf/$link/rp_filter; done; ip link set eth1 up
		iptables -t nat -A POSTROUTING -s 10.244.0.0/16 ! -d 10.244.0.0/16 -j MASQUERADE
		ip6tables -t nat -A POSTROUTING -s fd00:244::/56 ! -d fd00:244::/56 -j MASQUERADE`)
}

// reviveConfigured powers a node on, and repeats configureNode, whose settings do not survive a
// reboot.
func (c *tableCluster) reviveConfigured(t *testing.T, node string) {
	c.run(t, lab.Router, "ip link delete to-"+node) // the kernel may keep the node's former namespace for minutes
	c.revive(t, node)
	c.configureNode(t, c.host(t, node))
}

func (c *tableCluster) exposeBoth(t *testing.T, name, app string, policy corev1.ServiceExternalTrafficPolicy, annotations map[string]string) []netip.Addr {
	t.Helper()
	object := lab.LoadBalancer("shop", name, app)
	object.Annotations, object.Spec.ExternalTrafficPolicy, object.Spec.IPFamilyPolicy = annotations, policy, new(corev1.IPFamilyPolicyRequireDualStack)
	object, err := c.CreateService(expect.Bounded(t), object)
	expect.Must(t, err)
	addresses, err := c.WaitIngress(expect.Bounded(t), object)
	expect.Must(t, err)
	return addresses
}

// runPlugin runs the plugin with a long request timeout, because the machine may be busy.
func (c *tableCluster) runPlugin(ctx context.Context, args ...string) (string, error) {
	return c.Run(ctx, lab.ControlPlane, append([]string{c.plugin, "--kubeconfig", c.AdminKubeconfig(), "--request-timeout", "30s"}, args...)...)
}

// baremetal runs the plugin, and checks that it succeeds and that its output matches the pattern
// want.
func (c *tableCluster) baremetal(t *testing.T, want string, args ...string) {
	t.Helper()
	said, err := c.runPlugin(t.Context(), args...)
	if t.Logf("kubectl baremetal %s\n%s", strings.Join(args, " "), said); err != nil || !regexp.MustCompile(want).MatchString(said) {
		t.Errorf("want %q: %v", want, err)
	}
}

// owner returns the node that announces address. It uses a subtest, so that the client's ARP
// requests stop afterwards.
func (c *tableCluster) owner(t *testing.T, address netip.Addr) string {
	t.Helper()
	var owner string
	t.Run("Owner", func(t *testing.T) { owner = service{cluster: c.cluster, address: address}.owner(t) })
	return owner
}

func (c *tableCluster) pingAndClosedPorts(t *testing.T) {
	for _, address := range c.web {
		expect.Eventually(t, fmt.Sprint("a ping of ", address), func(ctx context.Context) error {
			_, err := c.Ping(ctx, lab.Client, address)
			return err
		})
		if _, err := c.dial(t, address, 10250); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a closed port of %s: %v, want a refusal", address, err)
		}
	}
}

// doctor waits until the doctor command finds the nftables rules. It ignores the verdicts of other
// checks.
func (c *tableCluster) doctor(t *testing.T) {
	expect.Eventually(t, "doctor to find the table", func(ctx context.Context) error {
		said, err := c.runPlugin(ctx, "doctor")
		if !strings.Contains(said, "the nftables table is in place") || strings.Contains(said, "leave by the default route") {
			return errors.Join(errors.New(said), err)
		}
		t.Log(said)
		return nil
	})
}

func (c *tableCluster) drainsRestartsAndRebalance(t *testing.T) {
	endRequests := c.requesting(t, c.web...)
	first := c.owner(t, c.web[0])
	all := c.connect(t, c.web...)
	c.baremetal(t, `\d+ connections are left`, "drain", first)
	const lingering = `lingering +(\S+ finishes its connections .*\n +)*` // also nodes that an earlier rebalance has relieved
	c.baremetal(t, lingering+first+` finishes its connections until .*: [1-9]\d* left`, "explain", c.web[0].String(), "--node", first)

	all = append(all, c.connect(t, c.web...)...)
	c.kubectl(t, "-n", product.Namespace, "rollout", "restart", "daemonset/"+product.Announcer)
	c.waitReady(t)
	second := c.owner(t, c.web[0])
	c.baremetal(t, `\d+ connections are left`, "drain", second)

	all = append(all, c.connect(t, c.web...)...)
	for _, node := range []string{first, second} {
		c.baremetal(t, "is gone", "undrain", node)
	}
	expect.Eventually(t, "something to rebalance", func(ctx context.Context) error {
		said, err := c.runPlugin(ctx, "rebalance", "--dry-run")
		if err == nil && !strings.Contains(said, "would move") {
			err = errors.New(said)
		}
		return err
	})
	c.baremetal(t, "moved from", "rebalance")
	endAll(t, all)
	endRequests()
	c.baremetal(t, "no connection is left", "drain", first, "--wait-connections=1m")
	c.baremetal(t, "is gone", "undrain", first)
}

// fromPod fetches url from the network namespace of pod, and returns curl's output.
func (c *tableCluster) fromPod(t *testing.T, pod lab.Pod, url string) string {
	t.Helper()
	curl, err := c.StartInPod(pod, fmt.Sprint("curl-", time.Now().UnixNano()), []string{"curl", "--silent", "--insecure", "--noproxy", "*", "--max-time", "10", url}, nil)
	expect.Must(t, err)
	if err := curl.Wait(expect.Bounded(t)); err != nil {
		t.Errorf("%s from %s: %v", url, pod.Name, err)
	}
	return curl.Log()
}

func (c *tableCluster) mailPod(t *testing.T, node string) lab.Pod {
	t.Helper()
	fields := strings.Fields(c.kubectl(t, "-n", "shop", "get", "pods", "-l", "app=mail", "--field-selector", "spec.nodeName="+node,
		"-o", "jsonpath={.items[0].metadata.name} {.items[0].status.podIP}"))
	return lab.Pod{Namespace: "shop", Name: fields[0], Node: node, IPv4: netip.MustParseAddr(fields[1])}
}

// leavesWith waits until a server outside sees a pod at these addresses.
func (c *tableCluster) leavesWith(t *testing.T, pod lab.Pod, want ...netip.Addr) {
	t.Helper()
	client := c.host(t, lab.Client)
	for family, server := range []netip.Addr{client.IPv4, client.IPv6} {
		expect.Eventually(t, fmt.Sprint(pod.Name, " to leave with ", want[family]), func(context.Context) error {
			if seen := c.fromPod(t, pod, urlOf(server)); !strings.Contains(seen, "<"+want[family].String()+">") {
				return fmt.Errorf("it is seen as %s", seen)
			}
			return nil
		})
	}
}

func (c *tableCluster) rolloutWithEgress(t *testing.T) {
	client := c.host(t, lab.Client)
	for _, address := range []netip.Addr{client.IPv4, client.IPv6} {
		listener, err := netns.Listen(client.Namespace, "tcp", netip.AddrPortFrom(address, 80).String())
		expect.Must(t, err)
		server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			host, _, _ := net.SplitHostPort(r.RemoteAddr)
			fmt.Fprintf(w, "<%s>", host)
		})}
		go func() { _ = server.Serve(listener) }() // it ends with an error
		defer server.Close()
	}
	old := c.mailPod(t, "n1")
	c.leavesWith(t, old, c.mail...)
	for url, want := range map[string]string{
		"http://" + c.kubectl(t, "-n", "shop", "get", "service", "cluster", "-o", "jsonpath={.spec.clusterIP}") + "/client":                old.IPv4.String(),
		"http://" + c.kubectl(t, "-n", "shop", "get", "pods", "-l", "app=web", "-o", "jsonpath={.items[2].status.podIP}") + ":8080/client": old.IPv4.String(),
		"https://10.96.0.1/version": "gitVersion",
	} {
		if got := c.fromPod(t, old, url); !strings.Contains(got, want) {
			t.Errorf("%s says %q, want %s", url, got, want)
		}
	}
	c.waitPrinted(t, fmt.Sprintf("egress with %s for 1 of 1 pods", c.mail[1]), "-n", "shop", "get", "service", "mail", "-o", "jsonpath={.status.conditions}")

	endRequests := c.requesting(t, c.mail...)
	all := c.connect(t, c.mail...)
	c.kubectl(t, "apply", "-f", writeFile(t, fmt.Sprintf(mailer, "n2")))
	c.kubectl(t, "-n", "shop", "wait", "--for=jsonpath={.metadata.deletionTimestamp}", "--timeout=2m", "pod", old.Name)
	c.leavesWith(t, c.mailPod(t, "n2"), c.mail...)
	c.leavesWith(t, old, c.host(t, "n1").IPv4, c.host(t, "n1").IPv6)
	for _, address := range slices.Concat(c.mail, c.stay) {
		got, err := c.Get(expect.Bounded(t), lab.Client, urlOf(address))
		if err != nil || strings.Contains(got, old.Name) != slices.Contains(c.stay, address) {
			t.Errorf("a new request to %s gets %q: %v", address, got, err)
		}
	}
	endAll(t, all)
	endRequests()
}

func (c *tableCluster) formerOwnerDies(t *testing.T) {
	address := c.web[2]
	former := c.owner(t, address)
	conn := c.dialEcho(t, address)
	c.baremetal(t, "left", "drain", former)
	expect.Must(t, echo(conn))
	expect.Must(t, c.KillNode(expect.Bounded(t), former))
	died := time.Now()
	if err := keepBusy(conn, nil); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection gets %v, want a reset", err)
	}
	t.Logf("it ends %.1f s after the death of %s", time.Since(died).Seconds(), former)
	c.reviveConfigured(t, former)
	c.baremetal(t, "is gone", "undrain", former)
}

// lapse removes the product. Gateways and the counters keep their entries for longer. The sets that
// the filter of node ports needs keep theirs for 30 minutes.
func (c *tableCluster) lapse(t *testing.T) {
	lastsLonger := regexp.MustCompile(`(?s)set (via-\d+|former|traffic) |set (links|node-macs|cluster) .* timeout 30m expires `)
	expect.Must(t, c.installed.Remove(t.Context()))
	for _, n := range c.Nodes() {
		expect.Within(t, 4*time.Minute, "the entries of "+n.Name+" to lapse", func(context.Context) error {
			time.Sleep(time.Second)
			for set := range strings.SplitSeq(c.run(t, n.Name, "nft list table ip ccm-baremetal || true"), "\n\n") {
				if strings.Contains(set, "elements") && !lastsLonger.MatchString(set) {
					return errors.New(set)
				}
			}
			return nil
		})
	}
	for _, n := range c.Nodes() {
		expect.Must(t, c.SetNeighbour(expect.Bounded(t), lab.Client, c.web[0], n.MAC))
		if _, err := c.Ping(t.Context(), lab.Client, c.web[0]); err == nil {
			t.Errorf("%s still answers ping", n.Name)
		}
		expect.Eventually(t, "kube-proxy to serve on "+n.Name, func(ctx context.Context) error {
			_, err := c.Get(ctx, lab.Client, urlOf(c.web[0]))
			return err
		})
	}
}
