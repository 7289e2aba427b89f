package installed

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// recovery bounds every wait for Kubernetes to put right what a test has broken: it
// gives a dead node up, evicts its pods and starts others.
const recovery = 4 * time.Minute

// atRest waits until every node is Ready and every pod of the product, too.
func atRest(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	for _, n := range cluster.Nodes() {
		expect.Must(t, cluster.WaitNode(ctx, n.Name, true))
	}
	expect.Must(t, installed.RolledOut(ctx))
}

// serving is a Service of the test's own with a pod on every node, its address, and
// an observer at the client that has heard its first answer.
func serving(t *testing.T, namespace string) (*corev1.Service, netip.Addr, *observe.Observation) {
	t.Helper()
	var nodes []string
	for _, n := range cluster.Nodes() {
		nodes = append(nodes, n.Name)
	}
	_, err := cluster.RunPods(expect.Bounded(t), namespace, "web", nodes...)
	t.Cleanup(func() { kubectl(t, "delete", "namespace", namespace, "--wait=false") })
	expect.Must(t, err)
	s, err := cluster.CreateService(expect.Bounded(t), lab.LoadBalancer(namespace, "web", "web"))
	expect.Must(t, err)
	addrs, err := cluster.WaitIngress(expect.Bounded(t), s)
	expect.Must(t, err)
	w, err := cluster.Watch(lab.Client, 20*time.Millisecond, addrs[0])
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, w.Close()) })
	o := w.Of(addrs[0])
	_, err = o.WaitReply(expect.Bounded(t), time.Time{})
	expect.Must(t, err)
	reachable(t, addrs[0])
	return s, addrs[0], o
}

// reachable waits until a request from the client to an address reaches a pod.
func reachable(t *testing.T, a netip.Addr) {
	t.Helper()
	expect.Eventually(t, "a request through "+a.String()+" to be answered", func(ctx context.Context) error {
		_, err := cluster.Get(ctx, lab.Client, "http://"+netip.AddrPortFrom(a, 80).String()+"/")
		return err
	})
}

// kill turns the power of a node off, until the end of the test.
func kill(t *testing.T, node string) {
	t.Helper()
	t.Cleanup(func() {
		expect.Must(t, cluster.ReviveNode(expect.Bounded(t), node))
	})
	expect.Must(t, cluster.KillNode(expect.Bounded(t), node))
}

// waitCCMs waits until n pods of the CCM are ready on nodes other than those named.
func waitCCMs(t *testing.T, limit time.Duration, n int, but ...string) {
	t.Helper()
	expect.Within(t, limit, fmt.Sprintf("%d CCMs to be ready without %v", n, but), func(ctx context.Context) error {
		pods, err := installed.Pods(ctx, product.CCM)
		if err != nil {
			return err
		}
		ready, all := 0, ""
		for _, p := range pods {
			all += fmt.Sprintf(" %s on %q %s ready=%v", p.Name, p.Spec.NodeName, p.Status.Phase, lab.PodReady(&p))
			if lab.PodReady(&p) && !slices.Contains(but, p.Spec.NodeName) {
				ready++
			}
		}
		if ready != n {
			return fmt.Errorf("%d are:%s", ready, all)
		}
		return nil
	})
}

// drain has the pods of a node evicted, and keeps new ones off it until the end of
// the test. It returns when they are gone.
func drain(t *testing.T, node string) {
	t.Helper()
	t.Cleanup(func() { kubectl(t, "uncordon", node) })
	kubectl(t, "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--force")
}

// kubectl returns what kubectl prints, and ends the test when it fails.
func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	said, err := cluster.Kubectl(expect.Bounded(t), args...)
	expect.Must(t, err)
	return said
}
