package service

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/internal/placement"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func readyNode(name string) *v1.Node {
	return &v1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Status:     v1.NodeStatus{Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}},
	}
}

// home returns the assigned node of 192.0.2.10 from a Service's Placed condition.
func (api *apiserver) home(t *testing.T, key string) string {
	t.Helper()
	svc, err := api.get(key)
	if err != nil {
		t.Fatal(err)
	}
	return homesService(svc).Stored.Of(addrs("192.0.2.10")[0])
}

func TestHomeComesWithTheAddressAndFollowsIt(t *testing.T) {
	api := newAPIServer(readyNode("n1"), readyNode("n2"))
	l := lead(t, api, pool(1))
	for i, name := range []string{"a", "b"} {
		api.create(lb(name, func(svc *v1.Service) {
			svc.Annotations, svc.Spec.Ports[0].Port = map[string]string{lbrequest.AnnotationSharingKey: "k"}, int32(80+i)
		}))
		api.awaitAddress(t, "web/"+name)
	}
	first := api.home(t, "web/a")
	other := map[string]string{"n1": "n2", "n2": "n1"}[first]
	bothAt := func(node string) func() bool {
		return func() bool { return api.home(t, "web/a") == node && api.home(t, "web/b") == node }
	}
	api.edit(t, "web/b", func(svc *v1.Service) {
		meta.SetStatusCondition(&svc.Status.Conditions, metav1.Condition{Type: config.ConditionAnnounced, Message: "announcing 192.0.2.10 from " + other})
	})
	if l.settle(t); first == "" || !bothAt(first)() || api.writes() != 2 {
		t.Fatalf("while the home is Ready: %d writes\n%s", api.writes(), api.picture())
	}

	lost := readyNode(first)
	lost.Status.Conditions[0].Status = v1.ConditionUnknown
	if _, err := api.CoreV1().Nodes().Update(t.Context(), lost, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the home follows the address", bothAt(other))

	l.stop()
	if _, err := api.CoreV1().Nodes().Update(t.Context(), readyNode(first), metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	if lead(t, api, pool(1)).settle(t); !bothAt(other)() || api.writes() != 4 {
		t.Fatalf("under a new leader: %d writes\n%s", api.writes(), api.picture())
	}
	api.edit(t, "web/a", func(svc *v1.Service) { balancer.Placed(svc).Message = "192.0.2.10 has its home on " + first })
	eventually(t, "the younger holder follows the older", bothAt(first))

	api.edit(t, "web/a", func(svc *v1.Service) { svc.Spec.Type = v1.ServiceTypeClusterIP })
	eventually(t, "a released Service has no home", func() bool { return api.home(t, "web/a") == "" })
}

// Each time, the controller stores the same home that it has stored before.
func TestFailoverAfterARebalanceIsNoRepair(t *testing.T) {
	nodes := []string{"n1", "n2", "n3", "n4"}
	api := newAPIServer(readyNode(nodes[0]), readyNode(nodes[1]), readyNode(nodes[2]), readyNode(nodes[3]))
	l := lead(t, api, pool(1))
	api.create(lb("a"))
	api.awaitAddress(t, "web/a")
	survivor := api.home(t, "web/a")
	api.edit(t, "web/a", func(svc *v1.Service) {
		meta.SetStatusCondition(&svc.Status.Conditions, metav1.Condition{Type: config.ConditionAnnounced, Message: "announcing 192.0.2.10 from " + survivor})
	})
	for _, node := range slices.DeleteFunc(nodes, func(n string) bool { return n == survivor }) {
		api.edit(t, "web/a", func(svc *v1.Service) { balancer.Placed(svc).Message = "192.0.2.10 has its home on " + node })
		l.settle(t)
		lost := readyNode(node)
		lost.Status.Conditions[0].Status = v1.ConditionUnknown
		if _, err := api.CoreV1().Nodes().Update(t.Context(), lost, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the home follows the address", func() bool { return api.home(t, "web/a") == survivor })
	}
	if l.settle(t); l.counts.repairs.Load() != 0 || len(l.events.With("Warning StatusOverwritten web/a")) != 0 {
		t.Errorf("%d writes count as repairs", l.counts.repairs.Load())
	}
}

func TestCordonMovesHomesOnlyWithTheKey(t *testing.T) {
	for _, counts := range []bool{false, true} {
		api := newAPIServer(readyNode("n1"), readyNode("n2"))
		l := lead(t, api, pool(1)+fmt.Sprintf("drainOnCordon: %t\n", counts))
		api.create(lb("a"))
		api.awaitAddress(t, "web/a")
		cordoned := readyNode(api.home(t, "web/a"))
		cordoned.Spec.Unschedulable = true
		if _, err := api.CoreV1().Nodes().Update(t.Context(), cordoned, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		l.settle(t)
		eventually(t, "the home is as the key says", func() bool { return (api.home(t, "web/a") != cordoned.Name) == counts })
	}
}

func TestWhatANodeMeansForHomes(t *testing.T) {
	noNetwork := v1.NodeCondition{Type: v1.NodeNetworkUnavailable, Status: v1.ConditionTrue}
	for name, c := range map[string]struct {
		change func(*v1.Node)
		want   placement.Node
	}{
		"cordoned": {func(n *v1.Node) {
			n.Spec.Unschedulable, n.Spec.Taints = true, []v1.Taint{{Key: v1.TaintNodeUnschedulable}}
		}, placement.Node{}},
		"undrained":  {func(n *v1.Node) { n.Annotations = map[string]string{"ccm-baremetal.io/drain": "false"} }, placement.Node{}},
		"drained":    {func(n *v1.Node) { n.Annotations = map[string]string{"ccm-baremetal.io/drain": "true"} }, placement.Node{Drained: true}},
		"no Cilium":  {func(n *v1.Node) { n.Spec.Taints = []v1.Taint{{Key: "node.cilium.io/agent-not-ready"}} }, placement.Node{NoNetwork: true}},
		"no network": {func(n *v1.Node) { n.Status.Conditions = append(n.Status.Conditions, noNetwork) }, placement.Node{NoNetwork: true}},
		"not Ready":  {func(n *v1.Node) { n.Status.Conditions[0].Status = v1.ConditionFalse }, placement.Node{Lost: true}},
		"deleted":    {func(n *v1.Node) { n.DeletionTimestamp = &metav1.Time{Time: time.Now()} }, placement.Node{Lost: true}},
		"tainted":    {func(n *v1.Node) { n.Spec.Taints = []v1.Taint{{Key: v1.TaintNodeOutOfService}} }, placement.Node{Lost: true}},
	} {
		n := readyNode("")
		c.change(n)
		if got := placement.NodeOf(kubenode.Convert(n), config.Config{}); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
