package lab

import (
	"context"
	"errors"
)

// DelayPodNetwork makes a node boot without its routes to the pods of other nodes, until
// StartPodNetwork is called. On a real node, the CNI adds these routes from a pod, many seconds after
// the boot. The node's own pods start and become ready, but other nodes may not reach them.
func (l *Lab) DelayPodNetwork(node string) error {
	if l.hasRealCNI() {
		return errors.New("only the lab's own pod network can be delayed")
	}
	if _, err := l.node(node); err != nil {
		return err
	}
	l.withoutPodRoutes.Store(node, true)
	return nil
}

// StartPodNetwork adds the routes that a node has lacked since its boot, and ends the effect of
// DelayPodNetwork.
func (l *Lab) StartPodNetwork(ctx context.Context, node string) error {
	h, err := l.node(node)
	if err != nil {
		return err
	}
	l.withoutPodRoutes.Delete(node)
	return ip(ctx, h.Namespace, l.routeCommands(h))
}

// isPodNetworkDelayed reports whether DelayPodNetwork is in effect for node.
func (l *Lab) isPodNetworkDelayed(node string) bool {
	_, delayed := l.withoutPodRoutes.Load(node)
	return delayed
}
