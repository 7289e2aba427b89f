package e2e

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	cloudprovider "k8s.io/cloud-provider"
	cloudnode "k8s.io/cloud-provider/controllers/node"
	controllermetrics "k8s.io/component-base/metrics/prometheus/controllers"
)

// refreshInterval is how often both controllers compare the addresses of Nodes. By
// default that is five minutes.
const refreshInterval = time.Second

// k3sCloud imitates the cloud provider of k3s. It recognizes a Node once the agent has reported its
// addresses, and gives it the ID k3s://NODE.
type k3sCloud struct {
	cloudprovider.Interface // the controller calls only the methods below
	addresses               sync.Map
}

func (*k3sCloud) Instances() (cloudprovider.Instances, bool)                 { return nil, false }
func (c *k3sCloud) InstancesV2() (cloudprovider.InstancesV2, bool)           { return c, true }
func (*k3sCloud) InstanceExists(context.Context, *corev1.Node) (bool, error) { return true, nil }
func (*k3sCloud) InstanceShutdown(context.Context, *corev1.Node) (bool, error) {
	return false, nil
}

func (c *k3sCloud) InstanceMetadata(_ context.Context, n *corev1.Node) (*cloudprovider.InstanceMetadata, error) {
	addresses, known := c.addresses.Load(n.Name)
	switch {
	case known:
		return &cloudprovider.InstanceMetadata{ProviderID: "k3s://" + n.Name, InstanceType: "k3s", NodeAddresses: addresses.([]corev1.NodeAddress)}, nil
	case tainted(n, cloudTaint):
		return nil, errors.New("the agent has not reported its addresses yet")
	}
	return &cloudprovider.InstanceMetadata{ProviderID: n.Spec.ProviderID}, nil // leaves the Node as it is
}

// report records a Node's addresses, like a k3s agent with --node-ip and --node-external-ip.
func (c *k3sCloud) report(name, internal, external string) {
	c.addresses.Store(name, []corev1.NodeAddress{
		{Type: corev1.NodeInternalIP, Address: internal},
		{Type: corev1.NodeExternalIP, Address: external},
		{Type: corev1.NodeHostName, Address: name},
	})
}

// startK3sController runs Kubernetes' cloud-node controller, which k3s embeds, until the test ends.
func startK3sController(t *testing.T) *k3sCloud {
	t.Helper()
	cloud := &k3sCloud{}
	factory := informers.NewSharedInformerFactory(cluster.Client(), 0)
	controller, err := cloudnode.NewCloudNodeController(factory.Core().V1().Nodes(), cluster.Client(), cloud, refreshInterval, 1, 1)
	must(t, err)
	factory.Start(t.Context().Done())
	go controller.RunWithContext(t.Context(), controllermetrics.NewControllerManagerMetrics("k3s"))
	return cloud
}

// k3s runs its own cloud controller, so two controllers see each new Node. The first one
// initializes it, the Node gets the addresses from k3s, and then both stop writing.
func TestSecondCloudControllerDoesNotFightWithOurs(t *testing.T) {
	atRest(t)
	k3s := startK3sController(t)
	t.Cleanup(func() { restartCCMs(t, 2) })

	restartCCMs(t, 0)
	k3s.report("k3s-first", "198.51.100.77", "192.0.2.77")
	join(t, "k3s-first", "198.51.100.77")
	initialized(t, "k3s-first")

	restartCCMs(t, 1, "--node-status-update-frequency="+refreshInterval.String())
	join(t, "ours-first", "198.51.100.78")
	initialized(t, "ours-first")
	k3s.report("ours-first", "198.51.100.78", "192.0.2.78")

	k3s.report("both", "198.51.100.79", "192.0.2.79")
	join(t, "both", "198.51.100.79")
	initialized(t, "both")

	versions := map[string]string{}
	for name, host := range map[string]string{"k3s-first": "77", "ours-first": "78", "both": "79"} {
		addressed(t, name, "InternalIP 198.51.100."+host, "ExternalIP 192.0.2."+host, "Hostname "+name)
		versions[name] = node(t, name).ResourceVersion
	}
	for name, want := range map[string]string{"k3s-first": "k3s://k3s-first", "ours-first": "baremetal://ours-first"} {
		if got := node(t, name).Spec.ProviderID; got != want {
			t.Errorf("the providerID of %s is %q, want %q", name, got, want)
		}
	}

	time.Sleep(5 * refreshInterval)
	for name, version := range versions {
		if n := node(t, name); n.ResourceVersion != version {
			t.Errorf("%s is still written to: %+v", name, n.ManagedFields)
		}
		warnings, err := cluster.Client().CoreV1().Events("").List(bounded(t), metav1.ListOptions{FieldSelector: "type=Warning,involvedObject.name=" + name})
		must(t, err)
		for _, e := range warnings.Items {
			t.Errorf("%s has the Warning %s: %s", name, e.Reason, e.Message)
		}
	}
}
