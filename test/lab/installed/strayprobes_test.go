package installed

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// A node without kube-proxy's rules routes a probe on to the owner, which must not answer for it.
// CCM_PROXY_MODE=iptables chooses that mode.
func TestNodeWithoutProxyRulesAnswersNoProbeInLayer2Mode(t *testing.T) {
	c := newProbedCluster(t, newCluster(t, lab.Options{Nodes: 3}), dualStackConfiguration)
	web := c.exposeBoth(t, "web", "web", corev1.ServiceExternalTrafficPolicyCluster, nil)

	step(t, "HealthyNodes", func(t *testing.T) {
		local := c.exposeBoth(t, "local", "web", corev1.ServiceExternalTrafficPolicyLocal, nil)
		for _, address := range slices.Concat(web, local, c.exposeHostNetwork(t)) {
			c.waitAnsweredThrough(t, address, "n1", "n2", "n3")
		}
		c.kubectl(t, "-n", "shop", "delete", "service", "local")
	})

	allBut := func(nodes ...string) []string {
		return slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(node string) bool { return slices.Contains(nodes, node) })
	}
	broken := c.owner(t, web[0])
	standby := allBut(broken, c.owner(t, web[1]))[0]
	step(t, "FlushOnAStandby", func(t *testing.T) {
		c.removeProxyRules(t, standby)
		for _, address := range web {
			c.waitAnsweredThrough(t, address, allBut(standby)...)
		}
		c.restartProxy(t, standby)
		for _, address := range web {
			c.waitAnsweredThrough(t, address, allBut()...)
		}
	})
	step(t, "FlushOnTheOwner", func(t *testing.T) {
		c.removeProxyRules(t, broken)
		c.waitStatus(t, restartAdvice)
		for end := time.Now().Add(45 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
			if said, _ := c.runPlugin(t.Context(), "status"); !strings.Contains(said, restartAdvice) {
				t.Fatalf("%s still lacks kube-proxy's rules, and status prints:\n%s", broken, said)
			}
		}
		for _, address := range web {
			expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
		}
	})
	step(t, "RestartOfKubeProxy", func(t *testing.T) {
		c.restartProxy(t, broken)
		c.waitStatus(t, "no repair is needed")
	})
}

const restartAdvice = "restart it after a firewall reload"

// The probe returns from the router to another node.
func TestNodeWithoutProxyRulesAnswersNoProbeWithBGP(t *testing.T) {
	nodes := newCluster(t, lab.Options{Nodes: 3})
	router := ecmp.Start(t, nodes.Lab, ecmp.RouterConfig(t))
	c := newProbedCluster(t, nodes, ecmp.ProductConfig+"membership: {settle: 0s}\n")
	web := c.expose(t, "web")
	router.WaitNextHops(t, 3, web.address)
	web.waitServed(t)
	c.waitAnsweredThrough(t, web.address, "n1", "n2", "n3")

	c.removeProxyRules(t, "n2")
	c.waitAnsweredThrough(t, web.address, "n1", "n3")

	c.restartProxy(t, "n2")
	web.waitServed(t)
}

// newProbedCluster installs the product and the application in c, and builds the plugin.
func newProbedCluster(t *testing.T, nodes *cluster, configuration string) *tableCluster {
	c := &tableCluster{cluster: nodes, plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}
	expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
	c.deploy(t, product.Options{Config: configuration})
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	return c
}

// removeProxyRules flushes a node's ruleset. In iptables mode, kube-proxy would restore its rules
// within 30 s, unless the chains by which it notices a flush are back at once.
func (c *cluster) removeProxyRules(t *testing.T, node string) {
	t.Helper()
	time.Sleep(5 * time.Second) // kube-proxy applies the last change of a Service
	expect.Must(t, c.FlushRuleset(expect.Bounded(t), node))
	c.run(t, node, "for program in iptables ip6tables; do for table in mangle nat filter; do $program -t $table -N KUBE-PROXY-CANARY; done; done")
}

func (c *cluster) restartProxy(t *testing.T, node string) {
	t.Helper()
	proxy, found := c.Process(node, "kube-proxy")
	if !found {
		t.Fatalf("%s has no kube-proxy", node)
	}
	expect.Must(t, proxy.Kill())
	_, err := c.Restart(proxy)
	expect.Must(t, err)
}

func (c *tableCluster) waitStatus(t *testing.T, text string) {
	t.Helper()
	expect.Eventually(t, "status to print "+text, func(ctx context.Context) error {
		if said, err := c.runPlugin(ctx, "status"); !strings.Contains(said, text) {
			return fmt.Errorf("%s\n%w", said, err)
		}
		return nil
	})
}

// probeTable matches the heading of check's table for port 80, and its row of answers by node.
var probeTable = regexp.MustCompile(`(?m)^ANSWERED +(.*)OWN NODE\n\S+:80 through +(.*)`)

// waitAnsweredThrough waits until check shows that all probes of address are answered through the
// given nodes, and none through the others.
func (c *tableCluster) waitAnsweredThrough(t *testing.T, address netip.Addr, nodes ...string) {
	t.Helper()
	expect.Eventually(t, fmt.Sprint("answers from ", address, " only through ", nodes), func(ctx context.Context) error {
		said, _ := c.runPlugin(ctx, "check", address.String()) // its table decides
		table := probeTable.FindStringSubmatch(said)
		if table == nil {
			return fmt.Errorf("no table in:\n%s", said)
		}
		columns, cells := regexp.MustCompile(`n\d`).FindAllString(table[1], -1), strings.Fields(table[2])
		var complete []string
		for i, node := range columns {
			switch answered, sent, _ := strings.Cut(cells[i], "/"); answered {
			case sent:
				complete = append(complete, node)
			case "0":
			default:
				return fmt.Errorf("some answers through %s:\n%s", node, said)
			}
		}
		if slices.Sort(complete); !slices.Equal(complete, nodes) {
			return fmt.Errorf("answers through %v:\n%s", complete, said)
		}
		return nil
	})
}
