package instances

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	cloudapi "k8s.io/cloud-provider/api"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
)

// The backoff after a failed write of a Node's addresses.
const (
	minAddressRetryDelay = 100 * time.Millisecond
	maxAddressRetryDelay = 5 * time.Minute
)

// FollowNodeIPs starts to update a Node's addresses as soon as its kubelet has another --node-ip,
// until ctx is cancelled. The framework alone would take up to five minutes, during which no
// announcer runs at the Node's address. Changes stay queued until there is a configuration.
func (i *Instances) FollowNodeIPs(ctx context.Context, client kubernetes.Interface) error {
	queue := workqueue.NewTypedRateLimitingQueue(
		workqueue.NewTypedItemExponentialFailureRateLimiter[string](minAddressRetryDelay, maxAddressRetryDelay))
	context.AfterFunc(ctx, queue.ShutDown)
	enqueue := func(was, is *v1.Node) {
		if hasNewNodeIP(was, is) {
			queue.Add(is.Name)
		}
	}
	_, err := i.shared.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(is any) { enqueue(nil, is.(*v1.Node)) },
		UpdateFunc: func(was, is any) { enqueue(was.(*v1.Node), is.(*v1.Node)) },
	})
	if err != nil {
		return fmt.Errorf("subscribe to Nodes: %w", err)
	}
	go i.refreshQueuedNodes(ctx, queue, addressPatcher{NodeInterface: client.CoreV1().Nodes(), instances: i})
	return nil
}

// hasNewNodeIP reports whether an update from was to is shows a change of the kubelet's --node-ip.
// was is nil for a Node that this process has not seen before.
//
// A change of only the addresses does not count. Another program writes them, and undoing each of
// its writes at once could cause an endless loop.
func hasNewNodeIP(was, is *v1.Node) bool {
	const annotation = cloudapi.AnnotationAlphaProvidedIPAddr
	switch {
	case Uninitialized(is):
		return false
	case was != nil && !Uninitialized(was):
		return was.Annotations[annotation] != is.Annotations[annotation]
	}
	// The annotation may have changed while no controller was leading, or during the initialization.
	preferred, err := preferNodeIP(is, is.Status.Addresses)
	return err != nil || !slices.Equal(ipsOf(preferred), ipsOf(is.Status.Addresses))
}

// refreshQueuedNodes waits for a configuration, and then updates the addresses of the Nodes in queue
// until the queue is shut down.
func (i *Instances) refreshQueuedNodes(ctx context.Context, queue workqueue.TypedRateLimitingInterface[string], patcher addressPatcher) {
	select {
	case <-i.configured:
	case <-ctx.Done():
		return
	}
	for {
		name, shutDown := queue.Get()
		if shutDown {
			return
		}
		err := i.refreshAddresses(ctx, name, patcher)
		switch {
		case err == nil, apierrors.IsNotFound(err), errors.Is(err, dryrun.ErrBlocked), ctx.Err() != nil:
			queue.Forget(name)
		default:
			i.log.Warn("cannot update the node's addresses, will retry", "node", name, "err", err)
			queue.AddRateLimited(name)
		}
		queue.Done(name)
	}
}

// refreshAddresses does for one Node what the framework's periodic pass does for all. It sends no
// request if the Node needs no change.
func (i *Instances) refreshAddresses(ctx context.Context, name string, patcher addressPatcher) error {
	node, err := i.nodes.Get(name)
	if err != nil || Uninitialized(node) {
		return err
	}
	metadata, err := i.ForFramework().InstanceMetadata(ctx, node)
	if err != nil || len(metadata.NodeAddresses) == 0 {
		return err
	}
	_, err = patcher.refresh(ctx, name, metav1.PatchOptions{})
	return err
}
