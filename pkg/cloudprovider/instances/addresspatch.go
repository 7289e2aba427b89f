package instances

import (
	"context"
	"encoding/json"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/util/retry"
	cloudnode "k8s.io/cloud-provider/controllers/node"
)

// NodeControllerClient wraps client for the framework's node controller. That controller chooses a
// Node's addresses from its cache and patches them without a precondition, so it can remove an
// address that another controller, such as that of k3s, has just added. The returned client
// replaces that patch with one that is based on the current Node.
func (i *Instances) NodeControllerClient(client kubernetes.Interface) kubernetes.Interface {
	core := client.CoreV1()
	nodes := addressPatcher{NodeInterface: core.Nodes(), instances: i}
	return clientWithCore{Interface: client, core: coreWithNodes{CoreV1Interface: core, nodes: nodes}}
}

type clientWithCore struct {
	kubernetes.Interface
	core corev1.CoreV1Interface
}

// CoreV1 implements kubernetes.Interface.
func (c clientWithCore) CoreV1() corev1.CoreV1Interface { return c.core }

type coreWithNodes struct {
	corev1.CoreV1Interface
	nodes corev1.NodeInterface
}

// Nodes implements corev1.CoreV1Interface.
func (c coreWithNodes) Nodes() corev1.NodeInterface { return c.nodes }

type addressPatcher struct {
	corev1.NodeInterface
	instances *Instances
}

// Patch treats a patch of the status as a request to update the Node's addresses, which are the
// only part of the status that the node controller writes. It forwards other patches unchanged.
func (p addressPatcher) Patch(ctx context.Context, name string, patchType types.PatchType, data []byte, options metav1.PatchOptions, subresources ...string) (*v1.Node, error) {
	if len(subresources) != 1 || subresources[0] != "status" {
		return p.NodeInterface.Patch(ctx, name, patchType, data, options, subresources...)
	}
	return p.refresh(ctx, name, options)
}

// refresh corrects the named Node's addresses if necessary, and retries after a conflict.
func (p addressPatcher) refresh(ctx context.Context, name string, options metav1.PatchOptions) (*v1.Node, error) {
	var node *v1.Node
	err := retry.RetryOnConflict(cloudnode.UpdateNodeSpecBackoff, func() (err error) {
		node, err = p.updateAddresses(ctx, name, options)
		return err
	})
	return node, err
}

// updateAddresses reads the named Node from the API server, and corrects its addresses if
// necessary. It returns a conflict error if the Node changes in between.
func (p addressPatcher) updateAddresses(ctx context.Context, name string, options metav1.PatchOptions) (*v1.Node, error) {
	node, err := p.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	metadata, err := p.instances.InstanceMetadata(ctx, node)
	if err != nil {
		return nil, err
	}
	if len(metadata.NodeAddresses) == 0 {
		return node, nil
	}
	addresses, err := preferNodeIP(node, metadata.NodeAddresses)
	if err != nil {
		return nil, err
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": node.ResourceVersion},
		"status":   map[string]any{"addresses": addresses},
	})
	if err != nil {
		return nil, err
	}
	return p.NodeInterface.Patch(ctx, name, types.MergePatchType, patch, options, "status")
}
