package instances

import (
	"context"

	v1 "k8s.io/api/core/v1"
	cloudprovider "k8s.io/cloud-provider"
)

// ForFramework returns an InstancesV2 that never returns errors, because the framework would log
// them every five seconds for each NotReady Node. Instead it logs each error once, and returns a
// result that leaves the Node unchanged.
func (i *Instances) ForFramework() cloudprovider.InstancesV2 { return frameworkAdapter{i} }

type frameworkAdapter struct{ *Instances }

// InstanceExists reports whether node's machine exists, and assumes that it does if the check
// fails.
func (a frameworkAdapter) InstanceExists(ctx context.Context, node *v1.Node) (bool, error) {
	exists, err := a.Instances.InstanceExists(ctx, node)
	a.logUnknown(node, "whether its machine exists", err)
	return exists || err != nil, nil
}

// InstanceShutdown reports whether node's machine is off, and assumes that it is not if the check
// fails.
func (a frameworkAdapter) InstanceShutdown(ctx context.Context, node *v1.Node) (bool, error) {
	off, err := a.Instances.InstanceShutdown(ctx, node)
	a.logUnknown(node, "whether its machine is off", err)
	return off && err == nil, nil
}

// InstanceMetadata returns node's metadata. If the lookup fails, it returns metadata that changes
// nothing, or nil for an uninitialized Node, which then keeps waiting.
func (a frameworkAdapter) InstanceMetadata(ctx context.Context, node *v1.Node) (*cloudprovider.InstanceMetadata, error) {
	metadata, err := a.Instances.InstanceMetadata(ctx, node)
	if Uninitialized(node) {
		return metadata, nil // an event explains why the Node waits
	}
	a.logUnknown(node, "which addresses it should have", err)
	if err != nil {
		return &cloudprovider.InstanceMetadata{ProviderID: node.Spec.ProviderID}, nil
	}
	return metadata, nil
}

// logUnknown logs err, the failure of the check on node that question describes, unless err is nil
// or repeats the last error. It logs nothing while the configuration is missing, which affects all
// Nodes and is logged elsewhere.
func (i *Instances) logUnknown(node *v1.Node, question string, err error) {
	i.mu.Lock()
	m, message := i.stateOf(node), ""
	if err != nil && i.config != nil {
		message = err.Error()
	}
	changed := message != "" && m.unknown[question] != message
	m.unknown[question] = message
	i.mu.Unlock()
	if changed {
		i.log.Warn("cannot check node", "node", node.Name, "question", question, "err", err)
	}
}
