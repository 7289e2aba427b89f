// Package clusterapi tests manifests/capi with the Cluster API controllers, from clusterctl
// generate to a rollout. A fake infrastructure provider boots the lab's machines from their user
// data. The tests need two idle cores, and are too slow for CI:
//
//	cd test/lab && CCM_SOAK=once CGO_ENABLED=0 GOFLAGS=-trimpath go test -vet=off -v -timeout 1h ./clusterapi
package clusterapi

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	namespace, clusterName = "clusters", "prod"
	template               = "proxmox/cluster-template.yaml"
	version                = "v0.21.0" // the image tag in the templates

	endpoint       = "198.51.100.100"
	serviceAddress = "198.51.100.110"

	controlPlaneLabel = "cluster.x-k8s.io/control-plane"
	workerLabel       = "nodepool=worker"

	slowStep = 15 * time.Minute // a machine takes two minutes on two idle cores
)

// A cluster has one control-plane machine and one worker. The lab has a spare for each.
type cluster struct {
	*lab.Lab
	management *management
	provider   *provider
	variables  []string
}

func TestClusterAPI(t *testing.T) {
	suite.Slow(t, "compiles Cluster API and replaces machines for ten minutes")
	c := newCluster(t)
	if t.Run("create", c.create) && t.Run("Service", c.serve) && t.Run("missing image", c.missImage) {
		t.Run("control plane rollout", c.rollControlPlane)
		t.Run("worker rollout", c.rollWorker)
	}
	t.Run("every flavour", c.everyFlavour)
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{Lab: lab.New(t, lab.Options{Kubeadm: true, Nodes: 4})}
	c.management = startManagement(t, c.Lab)
	programs := filepath.Join(c.Dir(), "product")
	expect.Must(t, product.Build(t.Context(), c.management.root, programs, t.Output()))
	expect.Must(t, lab.PackImages(t.Context(), c.Dir(), programs, version, ""))
	expect.Must(t, c.LoadImages(t.Context(), lab.Archive(c.Dir(), product.CCM), lab.Archive(c.Dir(), product.Announcer)))
	c.provider = startProvider(t, c.management)
	c.variables = []string{
		"CLUSTER_NAME=" + clusterName, "NAMESPACE=" + namespace, "KUBERNETES_VERSION=v" + c.Kubernetes(),
		"IMAGE_REGISTRY=docker.io/library", // the machines have the images under this name
		"CONTROL_PLANE_ENDPOINT=" + endpoint, "SERVICE_ADDRESSES=" + serviceAddress + "/32",
		"CONTROL_PLANE_MACHINE_COUNT=1", "WORKER_MACHINE_COUNT=1",
		"NODE_IP_START=198.51.100.11", "NODE_IP_END=198.51.100.14", "NODE_GATEWAY=198.51.100.1", "PROXMOX_NODE=pve", "PROXMOX_TEMPLATE_ID=100",
	}
	t.Cleanup(func() {
		if t.Failed() {
			said, err := c.management.kubectl(expect.Bounded(t), "", "get", "cluster,kubeadmcontrolplane,machines", "-n", namespace, "-o", "wide")
			t.Log(said, err)
		}
	})
	return c
}

func (c *cluster) create(t *testing.T) {
	c.management.mustApply(t, "apiVersion: v1\nkind: Namespace\nmetadata: {name: "+namespace+"}\n")
	c.management.applyTemplates(t, c.variables, "addons/install.yaml", "addons/crs-generic.yaml", template)
	expect.Must(t, c.Adopt(t.Context(), c.onlyNode(t, controlPlaneLabel, "")))
	c.onlyNode(t, workerLabel, "")
}

// onlyNode waits until a selector matches one Machine, which is available and has
// another Node than old. It returns that Node.
func (c *cluster) onlyNode(t *testing.T, selector, old string) (node string) {
	t.Helper()
	expect.Within(t, slowStep, "one new Machine with "+selector, func(ctx context.Context) error {
		list, err := c.management.client.Resource(machines).Namespace(namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
		if err != nil {
			return err
		}
		if failures := c.provider.failures(); len(failures) > 0 {
			t.Fatalf("user data failed: %v", failures)
		}
		if len(list.Items) != 1 {
			return fmt.Errorf("there are %d", len(list.Items))
		}
		node, _, _ = unstructured.NestedString(list.Items[0].Object, "status", "nodeRef", "name")
		conditions, _, _ := unstructured.NestedSlice(list.Items[0].Object, "status", "conditions")
		if node == old || !slices.ContainsFunc(conditions, available) {
			return fmt.Errorf("its Node is %q, its conditions are %v", node, conditions)
		}
		return nil
	})
	return node
}

func available(condition any) bool {
	fields, _ := condition.(map[string]any)
	return fields["type"] == "Available" && fields["status"] == "True"
}

// web is the test's workload. The pods tolerate no taint, and the budget keeps one of them during a
// drain.
const web = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      dnsPolicy: Default
      containers:
      - name: web
        image: ` + lab.PodImage + `
        args: [pod]
        env: [{name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        securityContext: {capabilities: {add: [NET_ADMIN]}}
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
        lifecycle: {preStop: {sleep: {seconds: 3}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
`

func (c *cluster) serve(t *testing.T) {
	_, err := c.management.run(t.Context(), web, nil, "kubectl", "--kubeconfig", c.AdminKubeconfig(), "apply", "-f", "-")
	expect.Must(t, err)
	c.servedBy(t, c.onlyNode(t, workerLabel, ""))
}

func (c *cluster) servedBy(t *testing.T, node string) {
	t.Helper()
	expect.Within(t, slowStep, "an answer from "+node, func(ctx context.Context) error {
		body, err := c.Get(ctx, lab.Client, "http://"+serviceAddress)
		if err == nil && !strings.Contains(body, " on "+node) {
			return errors.New(body)
		}
		return err
	})
}

// missImage tests a missing image. A machine that cannot pull the announcer must not join, or it
// would replace the only machine that has the address. The test then follows the README's recovery
// steps.
func (c *cluster) missImage(t *testing.T) {
	old := c.onlyNode(t, controlPlaneLabel, "")
	c.management.applyTemplates(t, append(slices.Clone(c.variables), "IMAGE_REGISTRY=registry.invalid"), template)
	var stuck string
	expect.Within(t, slowStep, "a failed pull", func(context.Context) error {
		for machine, said := range c.provider.failures() {
			if stuck = machine; !strings.Contains(said, "cannot pull registry.invalid/announcer") {
				t.Fatal(said)
			}
			return nil
		}
		return errors.New("no user data has failed")
	})
	nodes, err := c.Client().CoreV1().Nodes().List(t.Context(), metav1.ListOptions{LabelSelector: "node-role.kubernetes.io/control-plane"})
	expect.Must(t, err)
	if len(nodes.Items) != 1 || nodes.Items[0].Name != old || nodes.Items[0].Spec.Unschedulable {
		t.Fatalf("want %s alone and not cordoned, got %v", old, nodes.Items)
	}
	c.management.applyTemplates(t, c.variables, template)
	_, err = c.management.kubectl(t.Context(), "", "delete", "machine", stuck, "-n", namespace, "--ignore-not-found", "--timeout", slowStep.String())
	expect.Must(t, err)
}

func (c *cluster) rollControlPlane(t *testing.T) {
	old := c.onlyNode(t, controlPlaneLabel, "")
	c.whileRequestsRun(t, func() {
		c.management.applyTemplates(t, append(slices.Clone(c.variables), `SSH_KEYS=["ssh-ed25519 AAAA me@example"]`), template)
		t.Logf("from %s to %s", old, c.onlyNode(t, controlPlaneLabel, old))
	})
}

// rollWorker replaces a worker. The new worker asks for a cloud controller, so it runs pods only
// once the controller has initialized its Node, whose ID is proxmox://.
func (c *cluster) rollWorker(t *testing.T) {
	old := c.onlyNode(t, workerLabel, "")
	const flags = `{"op": "add", "path": "/spec/template/spec/joinConfiguration/nodeRegistration/kubeletExtraArgs/-", "value": {"name": %q, "value": %q}}`
	external := "[" + fmt.Sprintf(flags, "cloud-provider", "external") + "," + fmt.Sprintf(flags, "node-ip", "{{ ds.meta_data.local_ipv4 }}") + "]"
	c.whileRequestsRun(t, func() {
		_, err := c.management.kubectl(t.Context(), "", "patch", "kubeadmconfigtemplate", clusterName+"-worker", "-n", namespace, "--type=json", "-p", external)
		expect.Must(t, err)
		now := fmt.Sprintf(`{"spec": {"rollout": {"after": %q}}}`, time.Now().UTC().Format(time.RFC3339))
		_, err = c.management.kubectl(t.Context(), "", "patch", "machinedeployment", clusterName+"-worker", "-n", namespace, "--type=merge", "-p", now)
		expect.Must(t, err)
		name := c.onlyNode(t, workerLabel, old)
		c.servedBy(t, name)
		node, err := c.Client().CoreV1().Nodes().Get(t.Context(), name, metav1.GetOptions{})
		expect.Must(t, err)
		if node.Annotations["alpha.kubernetes.io/provided-node-ip"] == "" || !strings.HasPrefix(node.Spec.ProviderID, "proxmox://") {
			t.Errorf("%s has the ID %q and the annotations %v", name, node.Spec.ProviderID, node.Annotations)
		}
	})
}
