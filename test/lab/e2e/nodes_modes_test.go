package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// balancersOnly is the flag from docs/nodes.md for clusters in which another program manages the
// Nodes.
const balancersOnly = "--controllers=configuration-controller,gossip-key-controller,service-lb-controller"

// nodesOnly is the flag for clusters in which another program manages the Services.
const nodesOnly = "--controllers=*,-service-lb-controller,-gossip-key-controller"

// restartCCMs stops the CCMs, and starts n new ones with additional flags. It may be called from a
// cleanup function.
func restartCCMs(t *testing.T, n int, flags ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for i := range 2 {
		if p := installed.CCM(i); p != nil && p.Running() {
			must(t, p.Stop(ctx))
		}
	}
	for i := range n {
		_, err := installed.StartCCM(i, flags...)
		must(t, err)
	}
}

// alone runs a single CCM with additional flags until the test ends. The returned function fails
// the test if that CCM has logged a warning or an error.
func alone(t *testing.T, flags ...string) (complaints func()) {
	t.Helper()
	t.Cleanup(func() { restartCCMs(t, 2) })
	for i := range 2 {
		must(t, installed.CCM(i).Stop(bounded(t)))
	}
	before := len(installed.CCM(0).Log())
	restartCCMs(t, 1, flags...)
	return func() {
		t.Helper()
		for line := range strings.SplitSeq(installed.CCM(0).Log()[before:], "\n") {
			if complaint(line) {
				t.Errorf("it complains: %s", line)
			}
		}
	}
}

// Without its node controllers, the CCM allocates addresses, modifies no Node, and logs no warning.
func TestBalancersOnly(t *testing.T) {
	atRest(t)
	complaints := alone(t, balancersOnly)
	join(t, "joined", "198.51.100.77")
	mark := time.Now()
	s := create(t, lab.LoadBalancer("balancers-only", "web", "web"))
	address(t, s)
	time.Sleep(6 * time.Second) // longer than any Node had to wait
	if n := node(t, "joined"); !tainted(n, cloudTaint) || n.Spec.ProviderID != "" {
		t.Errorf("taints %v, providerID %q", n.Spec.Taints, n.Spec.ProviderID)
	}
	log, err := cluster.Audit(mark)
	must(t, err)
	if w := log.User("kube-system/ccm-baremetal").Writes(); len(w.On("nodes"))+len(w.On("nodes/status")) > 0 {
		t.Errorf("it writes to Nodes:\n%s", w)
	}
	complaints()
}

// Without its service controller, the CCM accepts a configuration with pools, initializes Nodes,
// modifies no Service, and then stops writing.
func TestNodesOnly(t *testing.T) {
	atRest(t)
	complaints := alone(t, nodesOnly)
	mark := time.Now()
	temporarily(t, fmt.Sprintf(machines, "rack1", "one"))
	s := create(t, lab.LoadBalancer("nodes-only", "web", "web"))
	join(t, "joined", "198.51.100.77")
	initialized(t, "joined")
	if id := node(t, "joined").Spec.ProviderID; id != "baremetal://rack1-u7" {
		t.Errorf("its providerID is %q", id)
	}
	addressed(t, "joined", "InternalIP 198.51.100.77", "ExternalIP 192.0.2.77", "Hostname joined")
	labels(t, "joined", map[string]string{"topology.kubernetes.io/zone": "rack1", "one": "x"})
	calm(t, 3*time.Second)
	must(t, bare(get(t, s)))
	if tried := serviceAttempts(t, mark); len(tried) > 0 {
		t.Errorf("it writes to Services:\n%s", tried)
	}
	complaints()
}

// complaint reports whether a klog or slog line is a warning or an error. It ignores leader
// election, because slow Lease renewals depend on the test machine.
func complaint(line string) bool {
	if strings.Contains(line, " leaderelection.go:") {
		return false
	}
	return strings.HasPrefix(line, "W") || strings.HasPrefix(line, "E") ||
		strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR")
}

// The kubelet's value of --cloud-provider is refused, with advice on how to fix it.
func TestExternalIsForTheKubelet(t *testing.T) {
	out, err := installed.Command(bounded(t), "--cloud-provider=external", "--kubeconfig", cluster.AdminKubeconfig())
	if err == nil || !strings.Contains(out, "is for the kubelet") || !strings.Contains(out, "leave the flag out") {
		t.Errorf("%v: %s", err, out)
	}
}

// A Node that joined without the taint is left as it is, until somebody adds
// the taint.
func TestNodeWithoutTheTaintIsBroughtUnderManagement(t *testing.T) {
	atRest(t)
	bare := registered("joined", "198.51.100.77")
	bare.Spec.Taints = nil
	nodes := cluster.Client().CoreV1().Nodes()
	_, err := nodes.Create(bounded(t), bare, metav1.CreateOptions{})
	must(t, err)
	t.Cleanup(func() {
		if err := nodes.Delete(context.Background(), "joined", metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
	time.Sleep(5 * time.Second) // longer than any Node had to wait
	if n := node(t, "joined"); n.Spec.ProviderID != "" {
		t.Errorf("not asked for, it has the providerID %q", n.Spec.ProviderID)
	}
	_, err = cluster.Kubectl(bounded(t), "taint", "node", "joined", cloudTaint+"=true:NoSchedule")
	must(t, err)
	initialized(t, "joined")
	if n := node(t, "joined"); n.Spec.ProviderID != "baremetal://joined" {
		t.Errorf("its providerID is %q", n.Spec.ProviderID)
	}
}

// The Node of a kubelet that gets a second --node-ip has both addresses within 15 s.
func TestSecondStackIsAddedLater(t *testing.T) {
	atRest(t)
	join(t, "joined", "198.51.100.77")
	initialized(t, "joined")
	nodes := cluster.Client().CoreV1().Nodes()
	// As the kubelet does: it restarts with both, and leaves the status to us.
	patch := `{"metadata":{"annotations":{"alpha.kubernetes.io/provided-node-ip":"198.51.100.77,2001:db8:51::77"}}}`
	_, err := nodes.Patch(bounded(t), "joined", types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	must(t, err)
	want := []string{"198.51.100.77", "2001:db8:51::77"}
	eventuallyWithin(t, 15*time.Second, "both addresses", func(context.Context) error {
		var got []string
		for _, a := range node(t, "joined").Status.Addresses {
			if a.Type == corev1.NodeInternalIP {
				got = append(got, a.Address)
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("they are %q, want %q", got, want)
		}
		return nil
	})
}

// A cluster that manages itself has the hosts beside the CCM, and needs no
// kubeconfig.
func TestHostsInTheSameCluster(t *testing.T) {
	atRest(t)
	serveHosts(t, cluster.Kubectl)
	overlay(t, "metal3")
	restore(t)
	client := hostsOf(t, cluster.RESTConfig())
	put(t, client, host{name: "host-self", consumer: [2]string{"Metal3Machine", "joined"}})
	enforce(t, strings.Replace(fmt.Sprintf(metal3, false, "nothing"), "kubeconfigSecret: nothing, ", "", 1))
	join(t, "joined", "198.51.100.77")
	initialized(t, "joined")
	if n := node(t, "joined"); n.Spec.ProviderID != "metal3://hosts/host-self/joined" {
		t.Errorf("its providerID is %q", n.Spec.ProviderID)
	}
	labels(t, "joined", map[string]string{"rack": "a7", "topology.kubernetes.io/region": "dc1"})
	must(t, client.Resource(hostResource).Namespace(hostNamespace).Delete(bounded(t), "host-self", metav1.DeleteOptions{}))
}
