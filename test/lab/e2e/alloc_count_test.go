package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestNodeThatTakesOneOfThreeAddressesSilencesOnlyThat(t *testing.T) {
	atRest(t)
	serve(t, "count", "web")
	s := create(t, asking("count", "web", "address-count", "3"))
	all, err := cluster.WaitIngress(bounded(t), s)
	must(t, err)
	if len(all) != 3 {
		t.Fatalf("it has %v", all)
	}
	taken, second, third := watch(t, all[0]), watch(t, all[1]), watch(t, all[2])
	announces(t, s, "Layer2", 3)

	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "newcomer"}}
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: all[0].String()}}
	nodes := cluster.Client().CoreV1().Nodes()
	_, err = nodes.Create(bounded(t), node, metav1.CreateOptions{})
	must(t, err)
	t.Cleanup(func() { must(t, nodes.Delete(context.Background(), node.Name, metav1.DeleteOptions{})) })
	waitEvent(t, "count", "web", "Warning NodeAddress", "Node newcomer")
	announces(t, s, "PartlyAnnounced", 2)
	mark := time.Now()
	answered(t, second, mark)
	answered(t, third, mark)

	annotate(t, s, "address-count", "2")
	has(t, s, all[1].String(), all[2].String())
	announces(t, s, "Layer2", 2)
	reachable(t, all[1])
	reachable(t, all[2])
	silent(t, taken, mark)
}

// announces waits until the condition Announced has a reason, and names a node
// for n addresses.
func announces(t *testing.T, s *corev1.Service, reason string, n int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s with %d addresses", reason, n), func(context.Context) error {
		c := meta.FindStatusCondition(get(t, s).Status.Conditions, "ccm-baremetal.io/Announced")
		if c == nil || c.Reason != reason || strings.Count("; "+c.Message, "; announcing ") != n {
			return fmt.Errorf("its condition is %+v", c)
		}
		return nil
	})
}
