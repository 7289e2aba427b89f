package cloudprovider

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/tools/record"
	"k8s.io/cloud-provider/controllers/node"
	"k8s.io/cloud-provider/controllers/nodelifecycle"
	controllersmetrics "k8s.io/component-base/metrics/prometheus/controllers"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/service"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// nodeCluster runs the framework's Node controllers and our Labeller in a synctest bubble, where
// their long sync periods take no real time.
type nodeCluster struct {
	*Provider
	t        *testing.T
	ctx      context.Context
	client   *fake.Clientset
	events   *record.FakeRecorder
	balancer service.LoadBalancer
}

// inBubble runs test in a synctest bubble, on a cluster that starts with nodes.
func inBubble(t *testing.T, test func(t *testing.T, c *nodeCluster), nodes ...*v1.Node) {
	t.Helper()
	// The second handler rate-limits errors with a timestamp that all tests share, including tests
	// outside bubbles.
	handlers := utilruntime.ErrorHandlers
	utilruntime.ErrorHandlers = handlers[:1]
	t.Cleanup(func() { utilruntime.ErrorHandlers = handlers })
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		client := fake.NewClientset()
		shared := informers.NewSharedInformerFactory(client, 0)
		events := record.NewFakeRecorder(1000)
		lb := service.LoadBalancer{Balancer: balancer.New(func(string) map[string]string { return nil })}
		c := &nodeCluster{Provider: forNodes(client, shared, events, lb), t: t, ctx: ctx, client: client, events: events, balancer: lb}
		for _, n := range nodes {
			c.create(n)
		}
		c.start(shared)
		defer func() {
			cancel()
			shared.Shutdown()
			synctest.Wait()
		}()
		test(t, c)
	})
}

// start starts the same Node controllers as the binary, without leader election.
func (c *nodeCluster) start(shared informers.SharedInformerFactory) {
	c.t.Helper()
	if err := c.startInstances(c.ctx); err != nil {
		c.t.Fatal(err)
	}
	if err := c.labels.Watch(); err != nil {
		c.t.Fatal(err)
	}
	nodes := &resyncInformer{NodeInformer: shared.Core().V1().Nodes()}
	c.instances.OnChange(nodes.resync)
	if err := c.instances.FollowNodeIPs(c.ctx, c.client); err != nil {
		c.t.Fatal(err)
	}
	initializer, err := node.NewCloudNodeController(nodes, c.instances.NodeControllerClient(c.client), c, 5*time.Minute, 1, 1)
	if err != nil {
		c.t.Fatal(err)
	}
	lifecycle, err := nodelifecycle.NewCloudNodeLifecycleController(shared.Core().V1().Nodes(), c.client, c, 5*time.Second, 1)
	if err != nil {
		c.t.Fatal(err)
	}
	metrics := controllersmetrics.NewControllerManagerMetrics("test")
	shared.Start(c.ctx.Done())
	go initializer.RunWithContext(c.ctx, metrics)
	go lifecycle.Run(c.ctx, metrics)
	go c.labels.Run(c.ctx)
	c.settle(time.Second)
}

// settle advances the fake clock by d and waits until all goroutines are idle.
func (c *nodeCluster) settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (c *nodeCluster) configure(nodes string) {
	c.t.Helper()
	read, err := config.Load([]byte(config.Smallest + nodes))
	if err != nil {
		c.t.Fatal(err)
	}
	c.instances.Apply(read)
	c.settle(time.Second)
}

func (c *nodeCluster) create(n *v1.Node) {
	c.t.Helper()
	if _, err := c.client.CoreV1().Nodes().Create(c.ctx, n, metav1.CreateOptions{}); err != nil {
		c.t.Fatal(err)
	}
}

// get returns the named Node, or nil if it was deleted.
func (c *nodeCluster) get(name string) *v1.Node {
	c.t.Helper()
	n, err := c.client.CoreV1().Nodes().Get(c.ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil
	}
	return n
}

// writes returns the writes to Nodes since the last call.
func (c *nodeCluster) writes() []string {
	var out []string
	for _, a := range c.client.Actions() {
		if verb := a.GetVerb(); a.GetResource().Resource == "nodes" && !slices.Contains([]string{"get", "list", "watch"}, verb) {
			out = append(out, strings.TrimSuffix(verb+" "+a.GetSubresource(), " "))
		}
	}
	c.client.ClearActions()
	return out
}

func (c *nodeCluster) emitted() []string {
	var out []string
	for {
		select {
		case e := <-c.events.Events:
			out = append(out, e)
		default:
			return out
		}
	}
}

// registered returns a Node as a kubelet with --cloud-provider=external and --node-ip=ips registers
// it.
func registered(name, ips string) *v1.Node {
	n := &v1.Node{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, UID: types.UID("uid-" + name), CreationTimestamp: longAgo,
			Labels:      map[string]string{v1.LabelHostname: name},
			Annotations: map[string]string{"alpha.kubernetes.io/provided-node-ip": ips},
		},
		Spec: v1.NodeSpec{Taints: []v1.Taint{
			{Key: "node.cloudprovider.kubernetes.io/uninitialized", Value: "true", Effect: v1.TaintEffectNoSchedule},
		}},
		Status: v1.NodeStatus{Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue, LastTransitionTime: longAgo}}},
	}
	for ip := range strings.SplitSeq(ips, ",") {
		n.Status.Addresses = append(n.Status.Addresses, v1.NodeAddress{Type: v1.NodeInternalIP, Address: ip})
	}
	n.Status.Addresses = append(n.Status.Addresses, v1.NodeAddress{Type: v1.NodeHostName, Address: name})
	return n
}

// longAgo is one day before the synctest clock starts.
var longAgo = metav1.NewTime(time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC))

// notReadyNode returns an initialized Node that has not been Ready for a day.
func notReadyNode(name, providerID string) *v1.Node {
	n := registered(name, "198.51.100.11")
	n.Spec = v1.NodeSpec{ProviderID: providerID}
	n.Status.Conditions[0].Status = v1.ConditionUnknown
	return n
}

const inventoryConfig = `nodes:
  inventory:
  - {name: n1, providerID: "baremetal://rack1-u7", addresses: [203.0.113.7], zone: rack1, region: dc1, instanceType: r650, labels: {rack: a7}}
`

func TestUpstreamNodeControllerInitializesANode(t *testing.T) {
	n1 := registered("n1", "198.51.100.11")
	n1.Spec.Taints = append(n1.Spec.Taints, v1.Taint{Key: "node.cluster.x-k8s.io/uninitialized", Effect: v1.TaintEffectNoSchedule})
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		if n := c.get("n1"); len(n.Spec.Taints) != 2 || len(c.emitted()) > 0 {
			t.Fatalf("before there is a configuration: taints %v", n.Spec.Taints)
		}
		c.configure(inventoryConfig) // the only trigger, because the Node does not change
		n := c.get("n1")
		if len(n.Spec.Taints) != 1 || n.Spec.Taints[0].Key != "node.cluster.x-k8s.io/uninitialized" {
			t.Errorf("taints are %v", n.Spec.Taints)
		}
		if n.Spec.ProviderID != "baremetal://rack1-u7" {
			t.Errorf("providerID is %q", n.Spec.ProviderID)
		}
		for key, want := range map[string]string{
			"topology.kubernetes.io/zone": "rack1", "failure-domain.beta.kubernetes.io/zone": "rack1", "topology.kubernetes.io/region": "dc1",
			"node.kubernetes.io/instance-type": "r650", "rack": "a7", v1.LabelHostname: "n1",
		} {
			if n.Labels[key] != want {
				t.Errorf("label %s is %q, want %q", key, n.Labels[key], want)
			}
		}
		want := []v1.NodeAddress{{Type: v1.NodeInternalIP, Address: "198.51.100.11"}, {Type: v1.NodeExternalIP, Address: "203.0.113.7"}, {Type: v1.NodeHostName, Address: "n1"}}
		if !slices.Equal(n.Status.Addresses, want) {
			t.Errorf("addresses are %v", n.Status.Addresses)
		}
	}, n1)
}

// The framework patches a Node with two addresses of one type on every sync, unless the provider
// returns no addresses.
func TestSteadyStateWritesNothingOnDualStackNodes(t *testing.T) {
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		c.configure(inventoryConfig)
		c.writes()
		c.settle(time.Hour)
		if w := c.writes(); len(w) > 0 {
			t.Errorf("in an hour: %v", w)
		}
	}, registered("n1", "198.51.100.11,2001:db8:51::11"), registered("n2", "2001:db8:51::12,198.51.100.12"))
}

// own returns a Node whose kubelet manages its addresses, one of which is in a pool.
func own(name string) *v1.Node { return joined(name, "192.0.2.100,2001:db8:51::11") }

// joined returns a Node that joined without the uninitialized taint.
func joined(name, ips string) *v1.Node {
	n := registered(name, ips)
	delete(n.Annotations, "alpha.kubernetes.io/provided-node-ip")
	n.Spec.Taints = nil
	return n
}

// If the Node lost the address, the allocator could give it to a Service.
func TestPoolTakesNoAddressFromItsNode(t *testing.T) {
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		ready(t, c.balancer, 100)
		c.configure("")
		c.writes()
		c.settle(time.Hour)
		if w := c.writes(); len(w) > 0 {
			t.Errorf("in an hour: %v", w)
		}
		if got := c.get("n1").Status.Addresses; len(got) != 3 {
			t.Errorf("addresses are %v", got)
		}
	}, own("n1"))
}

// A kubelet that finds a Service IP on an interface mistakes it for a Node address.
func TestAddressOfAServiceIsTakenOffTheNode(t *testing.T) {
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		c.configure("")
		c.settle(10 * time.Minute)
		if got := c.get("n1").Status.Addresses; len(got) != 3 {
			t.Errorf("before it is known what Services hold, addresses are %v", got)
		}
		ready(t, c.balancer, 100)
		svc := lb("vip")
		svc.Annotations = map[string]string{"ccm-baremetal.io/addresses": "192.0.2.100"}
		if _, err := c.balancer.Decide(svc, time.Now()); err != nil {
			t.Fatal(err)
		}
		c.settle(10 * time.Minute)
		if got := c.get("n1").Status.Addresses; len(got) != 2 || got[0].Address != "2001:db8:51::11" {
			t.Errorf("addresses are %v", got)
		}
	}, own("n1"))
}

// Without --cloud-provider=external, a kubelet overwrites any addresses that differ from its own.
func TestKubeletWithoutCloudProviderKeepsItsAddresses(t *testing.T) {
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		c.configure("nodes: {inventory: [{name: n1, addresses: [203.0.113.7]}]}\n")
		c.writes()
		replaced := 0
		for range 6 * 60 {
			if n := c.get("n1"); n.Status.Addresses[0].Address != "198.51.100.11" {
				replaced++
				n.Status.Addresses[0].Address = "198.51.100.11"
				if _, err := c.client.CoreV1().Nodes().UpdateStatus(c.ctx, n, metav1.UpdateOptions{}); err != nil {
					t.Fatal(err)
				}
			}
			c.settle(10 * time.Second)
		}
		if replaced != 1 {
			t.Errorf("its addresses were replaced %d times in an hour", replaced)
		}
		if emitted := c.emitted(); len(emitted) != 1 || !strings.Contains(emitted[0], "--cloud-provider=external") {
			t.Errorf("told %q", emitted)
		}
		c.configure("nodes: {inventory: [{name: n1, addresses: [203.0.113.8]}]}\n")
		c.settle(6 * time.Minute)
		if got := c.get("n1").Status.Addresses[0].Address; got != "203.0.113.8" {
			t.Errorf("another address is not tried: %s", got)
		}
	}, joined("n1", "198.51.100.11"))
}

func TestLabelsFollowTheConfiguration(t *testing.T) {
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		c.configure(inventoryConfig)
		c.configure("nodes: {inventory: [{name: n1, zone: rack2, labels: {disk: nvme}}]}\n")
		n := c.get("n1")
		if n.Labels["topology.kubernetes.io/zone"] != "rack2" || n.Labels["failure-domain.beta.kubernetes.io/zone"] != "rack2" || n.Labels["disk"] != "nvme" {
			t.Errorf("labels are %v", n.Labels)
		}
		if _, ok := n.Labels["rack"]; ok {
			t.Errorf("a label that nobody speaks of any more is still there: %v", n.Labels)
		}
		if n.Labels["topology.kubernetes.io/region"] != "dc1" || n.Spec.ProviderID != "baremetal://rack1-u7" {
			t.Errorf("what nobody has changed has changed: %v, %s", n.Labels, n.Spec.ProviderID)
		}
		c.writes()
		c.settle(time.Hour)
		if w := c.writes(); len(w) > 0 {
			t.Errorf("in an hour: %v", w)
		}
	}, registered("n1", "198.51.100.11"))
}

func TestNothingUnknownIsDeleted(t *testing.T) {
	fresh := registered("n9", "198.51.100.19") // not Ready from the start, and without a providerID
	fresh.Status.Conditions = nil
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		for _, document := range []string{
			"nodes: {deleteGone: true, goneAfter: 10s}\n", // an empty inventory
			"nodes: {deleteGone: true, goneAfter: 10s, inventory: [{name: else, decommissioned: true}]}\n",
			"nodes: {deleteGone: true, goneAfter: 10s, source: metal3, metal3: {namespace: hosts, kubeconfigSecret: absent, onMissingHost: delete}}\n", // unreadable hosts
		} {
			c.configure(document)
			c.settle(time.Hour)
		}
		if w := c.writes(); slices.Contains(w, "delete") {
			t.Errorf("writes: %v", w)
		}
		if n := c.get("foreign"); n == nil || n.Spec.ProviderID != "other://x" || len(n.Labels) != 1 {
			t.Errorf("the Node of another provider was touched: %+v", n)
		}
	}, notReadyNode("foreign", "other://x"), notReadyNode("host", "metal3://hosts/host/m"), notReadyNode("ours", "baremetal://ours"), notReadyNode("none", ""), fresh)
}

func TestDecommissionedNodeIsDeletedIfThatIsAllowed(t *testing.T) {
	decommissioned := "inventory: [{name: n1, decommissioned: true}, {name: n2, decommissioned: true}, {name: n3, decommissioned: true}]"
	ready := notReadyNode("n3", "baremetal://n3")
	ready.Status.Conditions[0].Status = v1.ConditionTrue
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		c.configure("nodes: {" + decommissioned + "}\n")
		c.settle(time.Hour)
		if w := c.writes(); slices.Contains(w, "delete") {
			t.Errorf("without deleteGone: %v", w)
		}
		if emitted := c.emitted(); len(emitted) != 2 || !strings.Contains(emitted[0], "PossibleNodeDeletion") {
			t.Errorf("told %q", emitted)
		}
		c.configure("nodes: {deleteGone: true, " + decommissioned + "}\n")
		c.settle(9 * time.Minute)
		if got := len(slices.DeleteFunc(c.writes(), func(w string) bool { return w != "delete" })); got != 1 {
			t.Errorf("%d deletions within ten minutes, want one", got)
		}
		c.settle(10 * time.Minute)
		if c.get("n1") != nil || c.get("n2") != nil || c.get("n3") == nil {
			t.Error("not just the two that are not Ready are gone")
		}
	}, notReadyNode("n1", "baremetal://n1"), notReadyNode("n2", "baremetal://n2"), ready)
}

func TestNodeWithoutAddressGetsOneEvent(t *testing.T) {
	n := registered("n1", "198.51.100.11")
	delete(n.Annotations, "alpha.kubernetes.io/provided-node-ip")
	n.Status.Addresses = n.Status.Addresses[1:]
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		c.configure("")
		c.settle(2 * time.Hour)
		emitted := c.emitted()
		if len(emitted) != 1 || !strings.Contains(emitted[0], "NodeNotInitialized") || !strings.Contains(emitted[0], "--node-ip") {
			t.Errorf("told %q", emitted)
		}
		c.configure("nodes: {inventory: [{name: n1, addresses: [198.51.100.11]}]}\n")
		if n := c.get("n1"); len(n.Spec.Taints) != 0 {
			t.Errorf("with an address it still has the taints %v", n.Spec.Taints)
		}
	}, n)
}
