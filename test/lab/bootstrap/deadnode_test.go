package bootstrap

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const beside = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
excludeLabel: ignore # kubeadm sets that label on every control-plane Node
membership: {settle: 0s}
pools: [{addresses: [198.51.100.110-198.51.100.119]}]
`

// Three nodes are both control plane and workers, and each loses power in turn. Marking pods not
// ready helps only after etcd, kube-controller-manager and kube-proxy have failed over. Until then
// the nftables rules must save the requests of a client that keeps retrying.
func TestDeadMachineOfTheControlPlane(t *testing.T) {
	suite.Slow(t, "makes three control planes and takes ten minutes")
	c := newCluster(t)
	c.init(t)
	c.join(t)
	d, err := product.Deploy(t.Context(), c.Lab, product.Options{Programs: c.programs, Config: beside})
	expect.Must(t, err)
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	urls := map[corev1.ServiceExternalTrafficPolicy]string{}
	for _, policy := range []corev1.ServiceExternalTrafficPolicy{"Cluster", "Local"} {
		s := lab.LoadBalancer("shop", strings.ToLower(string(policy)), "web")
		s.Spec.ExternalTrafficPolicy = policy
		s, err := c.CreateService(expect.Bounded(t), s)
		expect.Must(t, err)
		addresses, err := c.WaitIngress(expect.Bounded(t), s)
		expect.Must(t, err)
		urls[policy] = "http://" + addresses[0].String() + "/"
	}
	for _, node := range machines {
		t.Run(node, func(t *testing.T) {
			c.waitWhole(t, d)
			t.Logf("%s owns the API address; %s", c.owner(t, machines...), c.controllerManager(t))
			c.countRequests(t, node, urls)
		})
	}
}

// waitWhole waits until all pods are ready, and the controllers run on two machines.
func (c *cluster) waitWhole(t *testing.T, d *product.Deployment) {
	expect.Within(t, 2*recovery, "all pods to be ready", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		pods, err := c.Client().CoreV1().Pods("").List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, p := range pods.Items {
			if !lab.PodReady(&p) {
				return fmt.Errorf("%s is not ready", p.Name)
			}
		}
		return nil
	})
	expect.Must(t, d.WaitSpread(expect.Bounded(t)))
}

func (c *cluster) controllerManager(t *testing.T) string {
	lease, err := c.Client().CoordinationV1().Leases(metav1.NamespaceSystem).Get(expect.Bounded(t), "kube-controller-manager", metav1.GetOptions{})
	expect.Must(t, err)
	node, _, _ := strings.Cut(*lease.Spec.HolderIdentity, "_")
	return node + " leads kube-controller-manager"
}

// countRequests cuts the power of a machine for longer than Kubernetes' grace period.
func (c *cluster) countRequests(t *testing.T, node string, urls map[corev1.ServiceExternalTrafficPolicy]string) {
	clients := map[corev1.ServiceExternalTrafficPolicy]*observe.Series{}
	for policy, url := range urls {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), url))
		clients[policy] = c.PatientVisitors(url)
		defer clients[policy].Stop()
	}
	fault := time.Now()
	expect.Must(t, c.KillNode(t.Context(), node))
	defer func() { expect.Must(t, c.ReviveNode(t.Context(), node)) }()
	time.Sleep(20 * time.Second)
	observe.StopAll(slices.Collect(maps.Values(clients))...)
	for policy, client := range clients {
		outage := client.Stop().Outage(fault)
		t.Logf("policy %s: %s; %d had no answer within a second", policy, outage, outage.Slow)
		if err := promises.DeadNodeWithTable.Check(outage.Failed); err != nil {
			t.Errorf("policy %s: %v\n%v", policy, err, []observe.Attempt(client.Stop().Failed()))
		}
	}
	time.Sleep(time.Until(fault.Add(75 * time.Second)))
	said, err := c.Kubectl(expect.Bounded(t), "get", "pods", "-n", "shop", "--field-selector", "spec.nodeName="+node,
		"-o", `jsonpath={..conditions[?(@.type=="Ready")]['reason','lastTransitionTime']}`)
	expect.Must(t, err)
	if t.Logf("died at %s; its pod: %s", fault.UTC().Format(time.RFC3339), said); !strings.Contains(said, product.DeadPodReason) {
		t.Error("the controller has not marked the pod")
	}
}
