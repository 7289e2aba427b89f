package instances

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// LabelController is the name of a Labeller among the framework's controllers.
// Changing it is an API change.
const LabelController = "node-label-controller"

// AnnotationLabels is the Node annotation that lists the labels set from the inventory or a
// BareMetalHost, so that they can be removed later. Changing it is an API change.
const AnnotationLabels = "ccm-baremetal.io/node-labels" // the labels set from the inventory or a host

// Bounds of the exponential backoff after a failed write.
const (
	minLabelRetryDelay = 100 * time.Millisecond
	maxLabelRetryDelay = 5 * time.Minute
)

// A Labeller keeps the labels of initialized Nodes in sync with the inventory and the
// BareMetalHosts. The framework sets labels only once.
type Labeller struct {
	instances *Instances
	queue     workqueue.TypedRateLimitingInterface[string] // names of Nodes
	synced    cache.InformerSynced
}

// NewLabeller returns a Labeller. Call Watch and then Run to start it.
func NewLabeller(i *Instances) *Labeller {
	return &Labeller{instances: i, queue: workqueue.NewTypedRateLimitingQueueWithConfig(
		workqueue.NewTypedItemExponentialFailureRateLimiter[string](minLabelRetryDelay, maxLabelRetryDelay),
		workqueue.TypedRateLimitingQueueConfig[string]{Name: "node_labels"})}
}

// Name returns the controller's name for --controllers.
func (l *Labeller) Name() string { return LabelController }

// Watch subscribes to changes in Nodes, the configuration and BareMetalHosts. It must be called
// before the Node informer starts.
func (l *Labeller) Watch() error {
	enqueue := func(obj any) { l.queue.Add(obj.(*v1.Node).Name) }
	registration, err := l.instances.shared.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    enqueue,
		UpdateFunc: func(_, obj any) { enqueue(obj) },
	})
	if err != nil {
		return fmt.Errorf("subscribe to Nodes: %w", err)
	}
	l.synced = registration.HasSynced
	l.instances.OnChange(l.enqueueAll)
	return nil
}

// enqueueAll queues all Nodes.
func (l *Labeller) enqueueAll() {
	nodes, _ := l.instances.nodes.List(labels.Everything()) // reads from memory
	for _, node := range nodes {
		l.queue.Add(node.Name)
	}
}

// Run reconciles the labels of queued Nodes until ctx is cancelled.
func (l *Labeller) Run(ctx context.Context) {
	defer l.queue.ShutDown()
	if !cache.WaitForCacheSync(ctx.Done(), l.synced) {
		return
	}
	go func() {
		<-ctx.Done()
		l.queue.ShutDown()
	}()
	for {
		name, shutdown := l.queue.Get()
		if shutdown {
			return
		}
		l.reconcile(ctx, name)
		l.queue.Done(name)
	}
}

// reconcile updates the labels of the named Node, and requeues the Node if the write fails.
func (l *Labeller) reconcile(ctx context.Context, name string) {
	node, err := l.instances.nodes.Get(name)
	if err != nil {
		l.queue.Forget(name)
		return
	}
	change, wanted := l.instances.labelChange(node)
	if wanted {
		err = l.write(ctx, node, change)
	}
	switch {
	case err == nil || apierrors.IsNotFound(err):
		l.queue.Forget(name)
	case ctx.Err() == nil:
		if apierrors.IsInvalid(err) || apierrors.IsForbidden(err) {
			l.instances.emit(node, v1.EventTypeWarning, reasonLabelsRefused, err.Error())
		}
		l.instances.log.Debug("cannot write node labels, will retry", "node", name, "err", err)
		l.queue.AddRateLimited(name)
	}
}

// labelChange returns the label changes that node needs, and reports whether there are any. It
// returns none while the data about its machine is missing or may be stale.
func (i *Instances) labelChange(node *v1.Node) (decide.LabelChange, bool) {
	c, err := i.activeConfig()
	if err != nil || Uninitialized(node) {
		return decide.LabelChange{}, false
	}
	m, err := i.machineOf(c, node)
	if err != nil || m.foreign || m.hostErr != nil {
		return decide.LabelChange{}, false
	}
	change := decide.Labels(node.Labels, ownedLabels(node), m.describe(c, node))
	if m.hosted(c, node) && m.host == nil {
		// A missing host proves nothing: clusterctl move removes hosts whose
		// machines still run.
		change = change.KeepAll(ownedLabels(node))
	}
	changed := len(change.Set) > 0 || len(change.Remove) > 0 || !slices.Equal(change.Owned, ownedLabels(node))
	return change, changed
}

// ownedLabels returns the sorted keys of the labels that we previously set on node.
func ownedLabels(node *v1.Node) []string {
	text := node.Annotations[AnnotationLabels]
	if text == "" {
		return nil
	}
	return strings.Split(text, ",")
}

// write applies c to node's labels and updates AnnotationLabels in a single patch. The UID
// precondition guards against a Node that was recreated under the same name.
func (l *Labeller) write(ctx context.Context, node *v1.Node, c decide.LabelChange) error {
	set := map[string]any{}
	for key, value := range c.Set {
		set[key] = value
	}
	for _, key := range c.Remove {
		set[key] = nil
	}
	metadata := map[string]any{"uid": node.UID, "labels": set}
	if owned := strings.Join(c.Owned, ","); owned != node.Annotations[AnnotationLabels] {
		metadata["annotations"] = map[string]any{AnnotationLabels: orNull(owned)}
	}
	patch, err := json.Marshal(map[string]any{"metadata": metadata})
	if err != nil {
		return err
	}
	_, err = l.instances.client.CoreV1().Nodes().Patch(ctx, node.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: config.ControllerManager})
	if err != nil {
		return fmt.Errorf("patch the labels of node %s: %w", node.Name, err)
	}
	l.instances.counts.labelled()
	l.instances.log.Info("node labels updated", "node", node.Name, "set", c.Set, "removed", c.Remove)
	return nil
}

// orNull returns text, or nil if text is empty. In a merge patch, null removes the key.
func orNull(text string) any {
	if text == "" {
		return nil
	}
	return text
}
