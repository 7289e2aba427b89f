package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

// n1 and n2 have kubeadm's control-plane labels, so only n3 and n4 announce. The client reaches all
// nodes, so two majorities would show as two MACs.
func TestQuorumOnKubeadmNodes(t *testing.T) {
	atRest(t)
	enforce(t, withMembership("settle: 0s, quorum: majority"))
	defer enforce(t, document)
	labelAsControlPlanes(t, "n1", "n2")
	serve(t, "quorum", "web", "n4")
	a := address(t, create(t, lab.LoadBalancer("quorum", "web", "web")))
	o := watch(t, a)
	defer heal(t, names()...)

	t.Log("two against two: neither side is a majority, also after a restart")
	must(t, cluster.Partition(t.Context(), "n1", "n3"))
	staysSilent(t, o)
	kill(t)("n1", "n3")
	revive(t)("n1", "n3")
	eventually(t, "n3 to meet n1 again", func(ctx context.Context) error { return nodeSees(ctx, "n3", "n1", "n3") })
	staysSilent(t, o)
	heal(t, names()...)
	reachable(t, a)

	t.Log("one against three: the majority serves")
	must(t, cluster.Partition(t.Context(), "n3"))
	eventually(t, "n3 to lose the others", func(ctx context.Context) error { return nodeSees(ctx, "n3", "n3") })
	if who := single(t, o, time.Now(), healBound); who != "n4" {
		t.Errorf("%s answers, want n4\n%s", who, o)
	}
	reachable(t, a)
}

func labelAsControlPlanes(t *testing.T, nodes ...string) {
	t.Helper()
	keys := []string{"node-role.kubernetes.io/control-plane", corev1.LabelNodeExcludeBalancers}
	edit := func(change func(labels map[string]string, key string)) {
		for _, name := range nodes {
			must(t, cluster.EditNode(context.Background(), name, func(n *corev1.Node) {
				for _, key := range keys {
					change(n.Labels, key)
				}
			}))
		}
	}
	t.Cleanup(func() { edit(func(labels map[string]string, key string) { delete(labels, key) }) })
	edit(func(labels map[string]string, key string) { labels[key] = "" })
}

func nodeSees(ctx context.Context, node string, members ...string) error {
	page, err := debug(ctx, node)
	if err != nil {
		return err
	}
	return page.sees(members...)
}

// staysSilent waits until both workers lack a quorum, and checks that no node replies afterwards.
func staysSilent(t *testing.T, o *observe.Observation) {
	t.Helper()
	eventually(t, "both workers to lack the quorum", func(ctx context.Context) error {
		for _, n := range []string{"n3", "n4"} {
			text, err := installed.Debug(ctx, n, "/debug/plan?format=text")
			if err != nil || !strings.Contains(text, "nobody: NoQuorum") {
				return fmt.Errorf("%s: %v\n%s", n, err, text)
			}
		}
		return nil
	})
	since := time.Now().Add(200 * time.Millisecond) // for the answers under way
	time.Sleep(2 * time.Second)
	silent(t, o, since)
}
