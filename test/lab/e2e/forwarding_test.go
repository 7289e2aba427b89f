package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

const (
	addDropPolicy    = "nft 'add table inet strict; add chain inet strict forward { type filter hook forward priority 0; policy drop; }'"
	removeDropPolicy = "nft delete table inet strict"
)

// TestOwnerThatDoesNotForward breaks forwarding on a node that stays Ready and keeps its announcer,
// and checks that a client's requests recover.
func TestOwnerThatDoesNotForward(t *testing.T) {
	atRest(t)
	t.Cleanup(func() { printLogsOnFailure(t) })
	p := newPlugin(t)
	serve(t, "forwarding", "web")
	s := lab.LoadBalancer("forwarding", "web", "web")
	s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	a := address(t, create(t, s))
	reachable(t, a)
	isReported := func(t *testing.T, node, words string) {
		p.t = t
		waitEvent(t, "default", node, "Warning ForwardingFault", words)
		for _, command := range [][]string{{"status"}, {"explain", a.String()}, {"history"}} {
			p.shows(command, -1, strings.ReplaceAll(words, " ", `\s+`))
		}
	}

	t.Run("Sysctl", func(t *testing.T) {
		node := breakOwner(t, a, promises.SysctlStopsForwarding, "sysctl net.ipv4.ip_forward=0", "sysctl net.ipv4.ip_forward=1")
		isReported(t, node, "net.ipv4.ip_forward is 0")
		page, err := layer2Metrics(t.Context(), node)
		must(t, err)
		if want := `announcer_forwarding_fault{cause="net.ipv4.ip_forward"} 1`; !strings.Contains(page, want) {
			t.Errorf("the metrics of %s lack %s", node, want)
		}
	})
	t.Run("Firewall", func(t *testing.T) {
		t.Cleanup(func() {
			enforce(t, document+"synCheck: off\n") // or the node would rank lower for ten minutes
			enforce(t, document)
		})
		node := breakOwner(t, a, promises.OwnerStopsForwarding, addDropPolicy, removeDropPolicy)
		isReported(t, node, "through "+node+", but got one")
	})
	t.Run("BrokenWorkload", func(t *testing.T) {
		o := watch(t, a)
		time.Sleep(settleBaseline)
		node, mark, before := owner(t, o), time.Now(), suspicions()
		patch(t, s, `{"spec":{"ports":[{"port":80,"targetPort":9}]}}`)
		time.Sleep(promises.OwnerStopsForwarding.Figure + 2*time.Second)
		if suspicions() == before {
			t.Error("no node has noticed that the Service fails")
		}
		if macs := o.MACs(mark, time.Now()); !slices.Equal(macs, []string{macOf(node)}) {
			t.Errorf("%v answered for the address of %s", macs, node)
		}
	})
}

// Both releases must elect the same owners.
func TestOwnerThatDoesNotForwardBesideThePreviousRelease(t *testing.T) {
	atRest(t)
	f := launch(t, "forwarding-previous", func(_ int, s *corev1.Service) {
		s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	})
	a := f.addresses[0]
	downgrade(t, without(owner(t, f.watcher.Of(a)))[0])
	broken := breakOwner(t, a, promises.OwnerStopsForwarding, addDropPolicy, removeDropPolicy)
	for a, node := range f.settled(t, time.Now(), healBound) {
		if node == broken {
			t.Errorf("%s has kept %s", node, a)
		}
	}
}

// A node has its firewall before it owns anything, so no Service has ever answered through it.
func TestNewOwnerThatDoesNotForward(t *testing.T) {
	atRest(t)
	t.Cleanup(func() { printLogsOnFailure(t); restarted(t, document) })
	serve(t, "never", "web")
	broken := names()[0]
	runUntilTheEnd(t, broken, addDropPolicy, removeDropPolicy)
	for i := range names() { // a new address goes to a node that has the fewest
		s := lab.LoadBalancer("never", fmt.Sprint("web-", i), "web")
		s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
		a := address(t, create(t, s))
		mark := time.Now()
		if owner(t, watch(t, a)) != broken {
			continue
		}
		reachable(t, a)
		took := time.Since(mark)
		if t.Logf("it is served after %s", took.Round(100*time.Millisecond)); took > promises.NewOwnerDoesNotForward.Figure {
			t.Errorf("want %s at most", promises.NewOwnerDoesNotForward.Figure)
		}
		return
	}
	t.Fatalf("%s has got no address", broken)
}

// The lab does not enforce NetworkPolicies. A rule on the owner imitates a policy that admits
// clients and pods on an overlay network: it drops SYNs from other nodes, unless a third node has
// masqueraded them.
func TestHealthyOwnerKeepsItsConnections(t *testing.T) {
	var sources []string
	for _, n := range cluster.Nodes() {
		sources = append(sources, n.IPv4.String())
	}
	addPolicy := "nft 'add table inet strict; add chain inet strict forward { type filter hook forward priority 0; }; " +
		"add rule inet strict forward ct status dnat ct direction original ip saddr { " + strings.Join(sources, ", ") + " } drop'"
	for name, affinity := range map[string]corev1.ServiceAffinity{"pods-on-the-owner": corev1.ServiceAffinityNone, "affinity": corev1.ServiceAffinityClientIP} {
		t.Run(name, func(t *testing.T) {
			atRest(t)
			t.Cleanup(func() { printLogsOnFailure(t) })
			pods := serve(t, name, "web")
			s := lab.LoadBalancer(name, "web", "web")
			s.Spec.SessionAffinity = affinity
			a := address(t, create(t, s))
			o := watch(t, a)
			node := owner(t, o)
			for _, pod := range pods {
				must(t, cluster.SetPodReady(bounded(t), pod, pod.Node == node || affinity == corev1.ServiceAffinityClientIP))
			}
			reachable(t, a)
			time.Sleep(settleBaseline)
			download, err := cluster.Download(t.Context(), lab.Client, a)
			must(t, err)
			mark, requests := time.Now(), cluster.Connects(lab.Client, pageOf(a), 200*time.Millisecond, 10*time.Second)
			runUntilTheEnd(t, node, addPolicy, removeDropPolicy)
			time.Sleep(promises.NewOwnerDoesNotForward.Figure)
			if all := requests.Stop(); len(all.Failed()) > 0 {
				t.Errorf("requests: %v", all)
			}
			if _, err := download.Stop(); err != nil {
				t.Errorf("the download has ended: %v", err)
			}
			if macs := o.MACs(mark, time.Now()); !slices.Equal(macs, []string{macOf(node)}) {
				t.Errorf("%v answered for the address of %s", macs, node)
			}
		})
	}
}

func TestOwnerWhoseKubeProxyEnds(t *testing.T) {
	atRest(t)
	p := newPlugin(t)
	f := launch(t, "proxy-ends")
	node := names()[1]
	a := owned(f.settled(t, time.Now(), healBound), node)[0]
	proxy, _ := cluster.Process(node, "kube-proxy")
	mark, requests := time.Now(), cluster.Connects(lab.Client, pageOf(a), 100*time.Millisecond, 10*time.Second)
	must(t, proxy.Kill())
	t.Cleanup(func() {
		_, err := cluster.Restart(proxy)
		must(t, err)
	})
	p.shows([]string{"status"}, -1, `kube-proxy\s+has\s+exited\s+on\s+`+node)
	t.Logf("status tells of it after %s", time.Since(mark).Round(100*time.Millisecond))

	ctx, cancel := context.WithDeadline(t.Context(), mark.Add(promises.KubeProxyEnds.Figure))
	defer cancel()
	_, err := f.watcher.Of(a).WaitOther(ctx, mark, macOf(node))
	must(t, err)
	t.Logf("the address moves after %s", time.Since(mark).Round(100*time.Millisecond))
	if kept := owned(f.settled(t, time.Now(), healBound), node); len(kept) > 0 {
		t.Errorf("%s has kept %v", node, kept)
	}
	t.Logf("requests: %v", requests.Stop())

	// The former owner's kube-proxy rules lack the new pod.
	old, err := cluster.Client().CoreV1().Pods("proxy-ends").List(bounded(t), metav1.ListOptions{})
	must(t, err)
	fresh := serve(t, "proxy-ends", "web", node)[0]
	for _, pod := range old.Items {
		must(t, cluster.DeletePods(bounded(t), lab.Pod{Namespace: pod.Namespace, Name: pod.Name, Node: pod.Spec.NodeName}))
	}
	for _, a := range f.addresses {
		eventually(t, "the new pod to answer", func(ctx context.Context) error {
			answer, err := cluster.Get(ctx, lab.Client, pageOf(a))
			if err == nil && !strings.Contains(answer, fresh.Name) {
				return fmt.Errorf("the answer is %q", answer)
			}
			return err
		})
	}
}

// downgrade runs the previous release's announcer on a node, until the test ends.
func downgrade(t *testing.T, node string) {
	t.Helper()
	program := previousAnnouncer(t)
	t.Cleanup(func() { restarted(t, document) })
	kill(t)(node)
	_, err := installed.StartFormerAnnouncer(program, node)
	must(t, err)
	whole(t)
}

// previousAnnouncer returns the path of the previous release's announcer.
func previousAnnouncer(t *testing.T) string {
	t.Helper()
	release, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
	must(t, err)
	return filepath.Join(release, "bin", product.Announcer)
}

// runUntilTheEnd runs command on node, and runs undo when the test ends.
func runUntilTheEnd(t *testing.T, node, command, undo string) {
	t.Helper()
	run := func(command string) {
		_, err := cluster.Run(bounded(t), node, "sh", "-c", command)
		must(t, err)
	}
	run(command)
	t.Cleanup(func() { run(undo) })
}

// settleBaseline lets a repaired node get its rank back, and other nodes send a SYN through the owner.
const settleBaseline = 4 * time.Second

// breakOwner runs command on the owner of a, and repair when the test ends. Requests must fail, and
// then recover within the promised time. It returns the former owner.
func breakOwner(t *testing.T, a netip.Addr, within promises.Promise[time.Duration], command, repair string) string {
	t.Helper()
	o := watch(t, a)
	time.Sleep(settleBaseline)
	node, mark := owner(t, o), time.Now()
	requests := cluster.Connects(lab.Client, pageOf(a), 100*time.Millisecond, 900*time.Millisecond)
	runUntilTheEnd(t, node, command, repair)
	_, err := o.WaitOther(bounded(t), mark, macOf(node))
	time.Sleep(time.Second)
	unreachable := outage(requests)
	must(t, err)
	t.Logf("requests failed for %s", unreachable.Round(100*time.Millisecond))
	if unreachable == 0 || unreachable > within.Figure {
		t.Errorf("want some to fail, for %s at most", within.Figure)
	}
	_, err = cluster.Get(bounded(t), lab.Client, pageOf(a))
	must(t, err)
	return node
}

// suspicions counts the peer checks of an owner that announcers have requested.
func suspicions() (n int) {
	for _, node := range names() {
		n += strings.Count(installed.Announcer(node).Log(), "report=Suspected")
	}
	return n
}
