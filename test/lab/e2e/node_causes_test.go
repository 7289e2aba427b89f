package e2e

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// TestStatusNamesCausesOnANode breaks nodes in several ways, and reads the plugin's advice.
func TestStatusNamesCausesOnANode(t *testing.T) {
	atRest(t)
	p := newPlugin(t)
	local := func(t *testing.T, name string, nodes ...string) netip.Addr {
		serve(t, "causes", name, nodes...)
		s := lab.LoadBalancer("causes", name, name)
		s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
		a := address(t, create(t, s))
		reachable(t, a)
		return a
	}

	t.Run("KubeProxyHasAnotherNodeName", func(t *testing.T) {
		p.t = t
		a := local(t, "one", "n3")
		renameKubeProxy(t, "n3")
		eventually(t, "requests to fail", func(ctx context.Context) error {
			if answer, err := cluster.Get(ctx, lab.Client, pageOf(a)); err == nil {
				return fmt.Errorf("the answer is %q", answer)
			}
			return nil
		})
		const firstAdvice = `-> possible:\s+kube-proxy's\s+--hostname-override`
		p.shows([]string{"status"}, -1, firstAdvice)
		p.shows([]string{"check", a.String()}, 1, firstAdvice)
	})
	t.Run("RulesAreFlushedOnAllNodes", func(t *testing.T) {
		p.t = t
		a := local(t, "flushed")
		for _, n := range cluster.Nodes() {
			must(t, cluster.FlushRuleset(bounded(t), n.Name))
		}
		p.shows([]string{"status"}, -1, `firewall\s+reload`)
		for _, n := range cluster.Nodes() {
			proxy, _ := cluster.Process(n.Name, "kube-proxy")
			must(t, proxy.Kill())
			_, err := cluster.Restart(proxy)
			must(t, err)
		}
		reachable(t, a)
	})
	t.Run("FaultIsOver", func(t *testing.T) {
		p.t = t
		t.Cleanup(func() {
			enforce(t, document+"synCheck: off\n") // or the node would rank lower for ten minutes
			enforce(t, document)
		})
		a := local(t, "web")
		node := breakOwner(t, a, promises.OwnerStopsForwarding, addDropPolicy, "true")
		p.shows([]string{"status"}, -1, `check\s+the\s+node's\s+firewall`)
		_, err := cluster.Run(bounded(t), node, "sh", "-c", removeDropPolicy)
		must(t, err)
		p.shows([]string{"status"}, 0, `(?s)`+node+`: it forwards again.*-> no repair is needed`)
	})
	t.Run("ConntrackIsFull", func(t *testing.T) {
		p.t = t
		fillConntrack(t, "n2")
		p.shows([]string{"status"}, -1, `conntrack +warn +n2: the conntrack table has`, "nf_conntrack_max")
	})
}

// renameKubeProxy runs the kube-proxy of a node with a wrong node name, until the test ends.
func renameKubeProxy(t *testing.T, node string) {
	original, _ := cluster.Process(node, "kube-proxy")
	must(t, original.Kill())
	argv := slices.Clone(original.Argv)
	argv[slices.Index(argv, "--hostname-override")+1] += ".lan.example"
	renamed, err := cluster.Restart(&lab.Process{Host: node, Name: original.Name, Argv: argv, Env: original.Env, Own: true})
	must(t, err)
	t.Cleanup(func() {
		must(t, renamed.Kill())
		_, err := cluster.Restart(original)
		must(t, err)
	})
}

// fillConntrack sends one datagram on a node's loopback for each entry that its conntrack table can
// hold. The entries expire after 30 s. New connections evict them, so the node keeps working.
func fillConntrack(t *testing.T, node string) {
	text, err := cluster.Output(bounded(t), node, "cat", "/proc/sys/net/netfilter/nf_conntrack_max")
	must(t, err)
	limit, err := strconv.Atoi(strings.TrimSpace(text))
	must(t, err)
	host, err := cluster.Host(node)
	must(t, err)
	var conn *net.UDPConn
	must(t, netns.Do(host.Namespace, func() (err error) {
		conn, err = net.ListenUDP("udp4", &net.UDPAddr{})
		return err
	}))
	defer conn.Close()
	const discard = 9
	for i := range limit {
		to := netip.AddrFrom4([4]byte{127, byte(1 + i>>16), byte(i >> 8), byte(i)})
		_, _ = conn.WriteToUDPAddrPort(nil, netip.AddrPortFrom(to, discard)) // the last ones fail if the table is full
	}
}
