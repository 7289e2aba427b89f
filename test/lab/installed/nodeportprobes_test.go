package installed

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// An officeCluster has only Services whose source ranges admit the lab's client, and no node. They
// have both families, and both policies with both kinds of pods.
type officeCluster struct {
	*tableCluster
	ips []netip.Addr // the first has the policy Cluster, and pods with their own network
}

func newOfficeCluster(t *testing.T) *officeCluster {
	c := &tableCluster{cluster: newCluster(t, lab.Options{Nodes: 3}), plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}
	expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
	return &officeCluster{tableCluster: c}
}

// serve creates the pods and Services, and waits until they serve the client.
func (c *officeCluster) serve(t *testing.T) {
	client := c.host(t, lab.Client)
	for _, app := range []string{"web", "host"} {
		expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", app))
	}
	c.kubectl(t, "-n", "shop", "patch", "daemonset", "host", "-p",
		`{"spec": {"updateStrategy": {"rollingUpdate": {"maxUnavailable": 3}}, "template": {"spec": {"hostNetwork": true}}}}`)
	c.kubectl(t, "-n", "shop", "rollout", "status", "daemonset", "host")
	c.waitReady(t)
	for _, app := range []string{"web", "host"} {
		for _, policy := range []corev1.ServiceExternalTrafficPolicy{"Cluster", "Local"} {
			s := c.createEdited(t, "shop", app+"-"+strings.ToLower(string(policy)), dualStack, limitedTo(client.IPv4.String()+"/32", client.IPv6.String()+"/128"),
				func(s *corev1.Service) {
					s.Spec.ExternalTrafficPolicy, s.Spec.Selector[lab.AppLabel], s.Spec.Ports = policy, app, s.Spec.Ports[:1]
				})
			c.ips = append(c.ips, c.waitIPs(t, s)...)
		}
	}
	for _, ip := range c.ips {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(ip)))
	}
}

// prints runs the plugin, whose output must match each pattern, and returns that output.
func (c *officeCluster) prints(t *testing.T, succeeds bool, command string, patterns ...string) string {
	t.Helper()
	said, err := c.runPlugin(expect.Bounded(t), strings.Fields(command)...)
	if err != nil {
		said += err.Error()
	}
	t.Logf("%s:\n%s", command, said)
	if succeeds != (err == nil) {
		t.Errorf("%s succeeds: %t", command, err == nil)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(strings.ReplaceAll(pattern, " ", `\s+`)).MatchString(said) {
			t.Errorf("%s does not print %q", command, pattern)
		}
	}
	return said
}

// answersEveryProbe checks that no probe through a healthy node is lost or skipped.
func (c *officeCluster) answersEveryProbe(t *testing.T) {
	c.prints(t, true, "status --exit-code", "probed 4 of 4")
	c.prints(t, true, "check shop/web-cluster", `node port \d+ through 18/18 18/18 18/18`)
	said := c.prints(t, true, "check")
	opens := regexp.MustCompile(`ok +tcp/80 .* at node port \d+; the source ranges themselves are untested`).FindAllString(said, -1)
	if len(opens) != len(c.ips) || regexp.MustCompile(`(?m)^(warn|unknown) `).MatchString(said) {
		t.Errorf("%d of %d IPs open, or a step is not ok", len(opens), len(c.ips))
	}
}

// firewall adds a chain with rules to a hook of each node, until the test ends.
func (c *officeCluster) firewall(t *testing.T, hook, rules string, nodes ...string) {
	for _, node := range nodes {
		c.run(t, node, fmt.Sprintf("nft 'table inet strict { chain %s { type filter hook %[1]s priority -150; %s; }; }'", hook, rules))
		t.Cleanup(func() { c.run(t, node, "nft 'add table inet strict; delete table inet strict'") })
	}
}

// movesNothing runs a step during which each IP must keep its MAC, and the client must be served.
func (c *officeCluster) movesNothing(t *testing.T, name string, do func(*testing.T)) {
	step(t, name, func(t *testing.T) {
		w, err := c.Watch(lab.Client, 200*time.Millisecond, c.ips...)
		expect.Must(t, err)
		defer func() { expect.Must(t, w.Close()) }()
		begin, endRequests := time.Now(), c.requesting(t, c.ips[:2]...)
		do(t)
		endRequests()
		for _, ip := range c.ips {
			if macs := w.Of(ip).MACs(begin, time.Now()); len(macs) != 1 {
				t.Errorf("%v answered for %s", macs, ip)
			}
		}
	})
}

// movesInTime runs a step in which fault breaks the owner of the first IP. That IP must move within
// the promised time.
func (c *officeCluster) movesInTime(t *testing.T, name string, fault func(t *testing.T, owner string) (begin time.Time)) {
	step(t, name, func(t *testing.T) {
		owner := c.host(t, c.owner(t, c.ips[0]))
		time.Sleep(baselineTime)
		w, err := c.Watch(lab.Client, 200*time.Millisecond, c.ips[0])
		expect.Must(t, err)
		defer func() { expect.Must(t, w.Close()) }()
		begin := fault(t, owner.Name)
		reply, err := w.Of(c.ips[0]).WaitOther(expect.Bounded(t), begin, owner.MAC)
		expect.Must(t, err)
		took := reply.Time.Sub(begin)
		if t.Logf("the IP moves after %.1f s", took.Seconds()); took > promises.OwnerStopsForwarding.Figure {
			t.Errorf("want %s at most", promises.OwnerStopsForwarding.Figure)
		}
		for _, ip := range c.ips[:4] {
			c.waitRequest(t, lab.Client, urlOf(ip), nil)
		}
		said := c.prints(t, true, "status", "its node port and cluster IP", "restart it after a firewall reload")
		if strings.Contains(said, "forwards again") {
			t.Error("status reports the node as repaired")
		}
	})
}

// nodePorts matches the new connections to a node's ports. Replies to masqueraded connections may have
// the same destination.
const nodePorts = "ct state new fib daddr type local tcp dport 30000-32767 "

// baselineTime lets other nodes probe each owner once.
const baselineTime = 11 * time.Second

// restartProxy restarts a node's kube-proxy. In iptables mode, it then needs 30 s to notice a flush.
func (c *officeCluster) restartProxy(t *testing.T, node string) {
	proxy, _ := c.Process(node, "kube-proxy")
	expect.Must(t, proxy.Kill())
	_, err := c.Restart(proxy)
	expect.Must(t, err)
	time.Sleep(5 * time.Second)
}

func TestRestrictedServicesInLayer2Mode(t *testing.T) {
	longerThanAMove := promises.NewOwnerDoesNotForward.Figure + 5*time.Second
	c := newOfficeCluster(t)
	c.deployPrevious(t, "base", dualStackConfiguration)
	c.serve(t)
	owner := c.owner(t, c.ips[0])
	configure := func(t *testing.T, document string) {
		expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, document))
	}
	rollOut := func(t *testing.T, deploy func()) {
		deploy()
		c.prints(t, true, "status")
		c.waitReady(t)
		time.Sleep(baselineTime)
		c.prints(t, true, "status --exit-code")
	}
	upgrade := func(t *testing.T) {
		rollOut(t, func() { c.deploy(t, product.Options{Config: dualStackConfiguration}) })
	}

	c.movesNothing(t, "Upgrade", upgrade)
	step(t, "Healthy", c.answersEveryProbe)
	c.movesNothing(t, "RollBackAsNodePortsClose", func(t *testing.T) {
		c.firewall(t, "prerouting", nodePorts+"drop", owner)
		rollOut(t, func() { c.deployPrevious(t, "base", dualStackConfiguration) })
	})
	c.movesNothing(t, "UpgradeAgain", upgrade)

	for _, verdict := range []string{"drop", "reject with tcp reset"} {
		c.movesNothing(t, "NodePortsOnTheOwner/"+verdict, func(t *testing.T) {
			time.Sleep(baselineTime)
			c.firewall(t, "prerouting", nodePorts+verdict, owner)
			time.Sleep(longerThanAMove)
			c.prints(t, true, "status --exit-code", "not probed: only its cluster IP answers")
			c.prints(t, true, "check shop/web-cluster", "is not probed: only its cluster IP answers")
			c.previousPluginPasses(t)
		})
	}
	c.movesNothing(t, "OfficeOnlyFirewall", func(t *testing.T) {
		time.Sleep(baselineTime)
		client := c.host(t, lab.Client)
		office := fmt.Sprintf("ip saddr %s accept; ip6 saddr %s accept; ", client.IPv4, client.IPv6)
		// Nodes still pass the office's connections on to each other's pods.
		toServices := "ct state new iifname " + lab.FirstLink + " tcp dport { 80, 30000-32767 } drop"
		c.firewall(t, "prerouting", office+toServices, "n1", "n2", "n3")
		time.Sleep(longerThanAMove)
		c.prints(t, true, "status --exit-code", `not probed: it has source ranges, and its node port \d+ accepts no probe`)
		c.prints(t, true, "check shop/web-cluster")
	})

	// Turning the probes off ends their backoff, and the ten minutes in which no second node loses its IPs.
	forgetProbes := func(services int) {
		configure(t, dualStackConfiguration+"synCheck: off\n")
		c.waitStatus(t, "synCheck is off")
		configure(t, dualStackConfiguration)
		c.waitStatus(t, fmt.Sprintf("probed %d of %[1]d", services))
	}
	forgetProbes(4)
	c.movesInTime(t, "RulesetIsFlushed", func(t *testing.T, owner string) time.Time {
		t.Cleanup(func() { c.restartProxy(t, owner) })
		return c.flushRuleset(t, owner)
	})

	// A pod in the host's network needs no forwarding, and an owner that serves any Service keeps its IPs.
	c.kubectl(t, "-n", "shop", "delete", "service", "host-cluster", "host-local")
	forgetProbes(2)
	c.movesInTime(t, "ForwardedPacketsAreDropped", func(t *testing.T, owner string) time.Time {
		begin := time.Now()
		c.firewall(t, "forward", "drop", owner)
		return begin
	})
}

// flushRuleset deletes all rules of a node, and returns when it did so.
func (c *officeCluster) flushRuleset(t *testing.T, node string) time.Time {
	c.restartProxy(t, node)
	begin := time.Now()
	expect.Must(t, c.FlushRuleset(expect.Bounded(t), node))
	return begin
}

// waitStatus waits until status prints a text.
func (c *officeCluster) waitStatus(t *testing.T, text string) {
	t.Helper()
	expect.Eventually(t, "status to print "+text, func(ctx context.Context) error {
		time.Sleep(2 * time.Second) // each attempt starts a program
		if said, err := c.runPlugin(ctx, "status"); !strings.Contains(said, text) {
			return fmt.Errorf("it prints (%v):\n%s", err, said)
		}
		return nil
	})
}

// previousPluginPasses checks that the previous release's plugin finds no fault.
func (c *officeCluster) previousPluginPasses(t *testing.T) {
	release, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
	expect.Must(t, err)
	previous := officeCluster{tableCluster: &tableCluster{cluster: c.cluster, plugin: filepath.Join(release, "bin", "kubectl-baremetal")}}
	previous.prints(t, true, "check shop/web-cluster", "is not probed: only its cluster IP answers")
}

func TestRestrictedServicesWithBGP(t *testing.T) {
	c := newOfficeCluster(t)
	c.startDualStackRouter(t)
	c.deploy(t, product.Options{Config: dualStackBGP})
	c.serve(t)
	c.waitStatus(t, "probed 4 of 4")
	step(t, "Healthy", c.answersEveryProbe)
	step(t, "NodePortsAreClosedOnOneNode", func(t *testing.T) {
		c.firewall(t, "prerouting", nodePorts+"drop", "n2")
		c.prints(t, true, "status --exit-code")
		c.prints(t, true, "check shop/web-cluster", "opens through n1 and n3", "is not probed: only its cluster IP answers")
	})
	step(t, "RulesetIsFlushed", func(t *testing.T) {
		c.flushRuleset(t, "n2")
		c.prints(t, false, "check shop/web-local", `node port \d+ through 18/18 0/18 18/18`)
	})
}
