package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// maxOutage is how long an address may be unreachable after Kubernetes dies on its owner.
const maxOutage = 5 * time.Second

// TestAddressesDoNotStayUnreachable injects faults that neither gossip nor pings detect, and checks
// that a client's requests recover.
func TestAddressesDoNotStayUnreachable(t *testing.T) {
	atRest(t)
	t.Cleanup(func() { printLogsOnFailure(t); startMissing(t) })
	text := strings.Replace(document, "198.51.100.159]", `198.51.100.159, "2001:db8:51::100/124"]`, 1)
	temporarily(t, text)
	p := newPlugin(t)
	serve(t, "checks", "web")
	s := lab.LoadBalancer("checks", "web", "web")
	s.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack)
	addresses, err := cluster.WaitIngress(bounded(t), create(t, s))
	must(t, err)
	for _, a := range addresses {
		reachable(t, a)
	}
	t.Run("NewAddress", testNewAddress)
	t.Run("Check", func(t *testing.T) { p.t = t; p.testCheck() })
	t.Run("KubernetesKilled", func(t *testing.T) { killKubernetes(t, addresses[1], func() {}) })
	t.Run("KubeletIsASign", func(t *testing.T) {
		enforce(t, text+"synCheck: off\n")
		defer enforce(t, text)
		testKubeletIsASign(t, addresses[0])
	})
	t.Run("StandInUnheard", func(t *testing.T) { p.t = t; p.testStandInUnheard(addresses[0]) })
	t.Run("SecondLAN", func(t *testing.T) { p.t = t; p.testSecondLAN(text) })
	t.Run("KubernetesKilledWithTheAPIServer", func(t *testing.T) {
		enforce(t, text)
		killKubernetes(t, addresses[0], func() {
			must(t, cluster.CutAPI(bounded(t), names()...))
			t.Cleanup(func() { plug(t)(names()...) })
		})
	})
}

func pageOf(a netip.Addr) string { return "http://" + netip.AddrPortFrom(a, 80).String() + "/" }

// outage stops requests, and returns the time from the first that failed to the last.
func outage(requests *observe.Series) time.Duration {
	failed := requests.Stop().Failed()
	if len(failed) == 0 {
		return 0
	}
	return failed[len(failed)-1].Begin.Sub(failed[0].Begin)
}

// movesOn calls disturb while a client sends requests to a. The address must move, and the outage
// must not exceed maxOutage, or twice that on a shared machine.
func movesOn(t *testing.T, o *observe.Observation, a netip.Addr, disturb func()) {
	t.Helper()
	before, err := o.WaitReply(bounded(t), time.Now())
	must(t, err)
	requests := cluster.Connects(lab.Client, pageOf(a), 100*time.Millisecond, 900*time.Millisecond)
	mark := time.Now()
	disturb()
	_, err = o.WaitOther(bounded(t), mark, before.MAC)
	time.Sleep(time.Second)
	unreachable := outage(requests)
	must(t, err)
	if t.Logf("requests failed for %s", unreachable.Round(100*time.Millisecond)); unreachable > suite.Bound(2*maxOutage, maxOutage) {
		t.Errorf("want at most %s", maxOutage)
	}
	_, err = cluster.Get(bounded(t), lab.Client, pageOf(a))
	must(t, err)
}

// testNewAddress checks that every connection that is opened once a Service shows its address gets
// through. Services come one after the other, so that kube-proxy has to wait for its next sync.
func testNewAddress(t *testing.T) {
	var all []*observe.Series
	for i := range 5 {
		a := address(t, create(t, lab.LoadBalancer("checks", fmt.Sprint("new", i), "web")))
		all = append(all, cluster.Connects(lab.Client, pageOf(a), 250*time.Millisecond, 10*time.Second))
	}
	time.Sleep(time.Second)
	for _, requests := range all {
		attempts := requests.Stop()
		if t.Log(attempts); len(attempts.Failed()) > 0 {
			t.Error("want none to fail")
		}
	}
}

// shows waits until a plugin command exits with code and its output matches all patterns. A
// negative code accepts any exit code.
func (p *plugin) shows(args []string, code int, patterns ...string) {
	p.t.Helper()
	eventually(p.t, fmt.Sprintf("%v to show %q", args, patterns), func(context.Context) error {
		out, got := p.run(args...)
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(out) || code >= 0 && got != code {
				return fmt.Errorf("it ends with %d, and says\n%s", got, out)
			}
		}
		return nil
	})
}

func (p *plugin) testCheck() {
	p.shows([]string{"check", "web", "-n", "checks"}, 0, `ok +arp .*the MAC of n\d`, `ok +ndp `, `(?s)ok +tcp/80 +checks/web opens.*ok +tcp/80 `)
	p.shows([]string{"doctor"}, -1, `ok +clients +no connection from another node has failed; probed [1-9]`)
	s := lab.LoadBalancer("checks", "closed", "web")
	s.Spec.Ports[0].TargetPort = intstr.FromInt32(9)
	a := address(p.t, create(p.t, s))
	p.shows([]string{"check", a.String()}, 1, `ok +arp`, `fail +tcp/80 +checks/closed is refused`, "targetPort")
}

// killKubernetes destroys the data path on the owner of a, like the kill-all scripts of k3s and
// RKE2. The kubelet keeps running, and must not count as evidence of health.
func killKubernetes(t *testing.T, a netip.Addr, before func()) {
	o := watch(t, a)
	node := owner(t, o)
	proxy, _ := cluster.Process(node, "kube-proxy")
	time.Sleep(2 * time.Second) // for the baseline
	t.Cleanup(func() {
		if !proxy.Running() {
			_, err := cluster.Restart(proxy)
			must(t, err)
		}
		// Nodes do not settle here. An owner without rules would rank lower for ten minutes.
		eventually(t, "kube-proxy's rules on "+node, func(ctx context.Context) error {
			_, err := cluster.Run(ctx, node, "nft", "list table ip kube-proxy")
			return err
		})
		revive(t)(node)
		whole(t)
		eventually(t, "kube-proxy on "+node, func(ctx context.Context) error {
			_, err := cluster.Get(ctx, node, pageOf(a))
			return err
		})
	})
	before()
	movesOn(t, o, a, func() {
		must(t, proxy.Kill())
		kill(t)(node)
		// A stale neighbour entry would make the node forward requests to a former owner.
		_, err := cluster.Run(bounded(t), node, "sh", "-c", "nft 'delete table ip kube-proxy; delete table ip6 kube-proxy' && ip neighbour flush all")
		must(t, err)
	})
	if !slices.ContainsFunc(without(node), func(n string) bool {
		return strings.Contains(installed.Announcer(n).Log(), "member="+node+` because="it no longer answers a SYN"`)
	}) {
		t.Error("no announcer says that a SYN ended the hold")
	}
}

func testKubeletIsASign(t *testing.T, a netip.Addr) {
	o := watch(t, a)
	node := owner(t, o)
	kill(t)(node)
	defer whole(t)
	defer revive(t)(node)
	time.Sleep(maxOutage)
	if stoodInFor(t, node); owner(t, o) != node {
		t.Errorf("%s has lost %s\n%s", node, a, o)
	}
}

// testStandInUnheard tests a network that drops a stand-in's answers. Each node's port lets only
// ARP pass that names the node's own MAC, as oVirt's do.
func (p *plugin) testStandInUnheard(a netip.Addr) {
	t := p.t
	defer plug(t)(names()...)
	for _, n := range names() {
		must(t, cluster.Drop(bounded(t), fmt.Sprintf("ether saddr %[1]s arp saddr ether != %[1]s", macOf(n)), n))
	}
	o := watch(t, a)
	node, mark := owner(t, o), time.Now()
	movesOn(t, o, a, func() { kill(t)(node) })
	t.Logf("%d of the client's ARP requests had no answer", len(unanswered(o, mark)))
	revive(t)(node)
	whole(t)
	p.shows([]string{"doctor"}, -1, `warn +machines +stand-ins are off.*n1.*n2.*n3.*n4`)

	node, mark = owner(t, o), time.Now()
	terminate(t, node)
	if next := single(t, o, time.Now(), healBound); next == node || len(unanswered(o, mark)) > 0 {
		t.Errorf("at the next restart of %s, want a hand-over without loss\n%s", node, o)
	}
	revive(t)(node)
	whole(t)
}

// testSecondLAN runs a scenario in which addresses are announced on a second link of each node,
// which has no address. Gossip stays on the first.
func (p *plugin) testSecondLAN(text string) {
	t := p.t
	addSecondLAN(t)
	for _, n := range names() {
		reversePath(t, n, "eth1", 2)
	}
	enforce(t, text+secondPool+namedLinks("eth1"))
	s := lab.LoadBalancer("checks", "second", "web")
	s.Annotations = map[string]string{"ccm-baremetal.io/pool": "second"}
	a := address(t, create(t, s))

	saysAnnounced(t, s, metav1.ConditionFalse, "ReversePathFilter", "net/ipv4/conf/eth1/rp_filter to 0")
	p.shows([]string{"doctor"}, 1, `fail +rp_filter +all IPv4 is dropped`, `unknown +replies .*\(eth1\)`)
	for _, n := range names() {
		reversePath(t, n, "eth1", 0)
	}
	reachable(t, a)
	p.shows([]string{"check", a.String()}, 0, `ok +arp +the answer on eth1`, `ok +tcp/80`)

	var trace struct {
		Addresses []struct{ Steps []struct{ Seen string } }
	}
	p.decode(&trace, "check", a.String())
	node, _, _ := strings.Cut(trace.Addresses[0].Steps[0].Seen, " ")
	requests := cluster.Connects(lab.Client, pageOf(a), 100*time.Millisecond, 900*time.Millisecond)
	ipOn(t, lab.Router, "link set to-"+node+" nomaster") // the port leaves the VLAN
	reachable(t, a)
	unreachable := outage(requests)
	if t.Logf("requests failed for %s after %s left the VLAN", unreachable.Round(100*time.Millisecond), node); unreachable < time.Second || unreachable > 4*maxOutage {
		t.Error("want about 6 s")
	}
}
