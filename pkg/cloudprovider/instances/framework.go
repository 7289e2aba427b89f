package instances

import (
	"context"

	v1 "k8s.io/api/core/v1"
	cloudprovider "k8s.io/cloud-provider"
)

// ForFramework returns the InstancesV2 for the framework's controllers. They would
// log an error every five seconds for each NotReady Node. So this one returns no
// errors: it logs each once, and leaves the Node as it is.
func (i *Instances) ForFramework() cloudprovider.InstancesV2 { return frameworkAdapter{i} }

type frameworkAdapter struct{ *Instances }

// InstanceExists is true as well if that is not known.
func (a frameworkAdapter) InstanceExists(ctx context.Context, node *v1.Node) (bool, error) {
	exists, err := a.Instances.InstanceExists(ctx, node)
	a.logUnknown(node, "whether its machine exists", err)
	return exists || err != nil, nil
}

// InstanceShutdown is false as well if that is not known.
func (a frameworkAdapter) InstanceShutdown(ctx context.Context, node *v1.Node) (bool, error) {
	off, err := a.Instances.InstanceShutdown(ctx, node)
	a.logUnknown(node, "whether its machine is off", err)
	return off && err == nil, nil
}

// InstanceMetadata has nothing to change if it is not known. For a Node that
// waits to be initialized it is nil then, which lets it wait.
func (a frameworkAdapter) InstanceMetadata(ctx context.Context, node *v1.Node) (*cloudprovider.InstanceMetadata, error) {
	metadata, err := a.Instances.InstanceMetadata(ctx, node)
	if Uninitialized(node) {
		return metadata, nil // an event says why it waits
	}
	a.logUnknown(node, "which addresses it should have", err)
	if err != nil {
		return &cloudprovider.InstanceMetadata{ProviderID: node.Spec.ProviderID}, nil
	}
	return metadata, nil
}

// logUnknown logs why a question about a Node has no answer, unless it did so before.
// A missing configuration affects all Nodes, and is logged elsewhere.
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
