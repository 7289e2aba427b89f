package cleanup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	coordination "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// workloads is the label selector for controller and announcer pods.
const workloads = config.LabelName + " in (" + config.ControllerName + ", " + config.AnnouncerName + ")"

// A cleaner removes the conditions, finalizers and objects that ccm-baremetal left in a cluster.
type cleaner struct {
	options
	client kubeclient.Client

	class config.Services // selects the Services that ccm-baremetal manages
}

// activity lists the controllers and announcers that still run, in any namespace. They block the
// cleanup, because they depend on the conditions that it removes.
type activity struct {
	running       []string
	installed     bool     // at least one running pod is not terminating
	terminatingOn []string // the Nodes of the running pods that are terminating
	stranded      []strandedPod
}

// activity finds the controllers and announcers that still run, from their pods and from the
// leader's Lease.
func (c *cleaner) activity(ctx context.Context, now time.Time) (activity, error) {
	out := activity{running: []string{}, stranded: []strandedPod{}}
	pods, err := c.client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{LabelSelector: workloads})
	if err != nil {
		return out, fmt.Errorf("list Pods of all namespaces: %w", err)
	}
	var unreachable map[string]bool
	if slices.ContainsFunc(pods.Items, func(p v1.Pod) bool { return p.DeletionTimestamp != nil }) {
		if unreachable, err = c.unreachableNodes(ctx); err != nil {
			return out, err
		}
	}
	for _, p := range pods.Items {
		name, terminating := p.Namespace+"/"+p.Name, p.DeletionTimestamp != nil
		switch {
		case p.Status.Phase != v1.PodRunning, c.isOtherProgram(p):
		case terminating && unreachable[p.Spec.NodeName]:
			out.stranded = append(out.stranded, strandedPod{Pod: name, Node: p.Spec.NodeName})
		case terminating:
			out.running = append(out.running, "pod "+name)
			out.terminatingOn = append(out.terminatingOn, p.Spec.NodeName)
		default:
			out.running = append(out.running, "pod "+name)
			out.installed = true
		}
	}
	lease, err := c.lease(ctx)
	if err != nil || lease == nil {
		return out, err
	}
	if left := leaseLeft(lease, now); left > 0 {
		out.running = append(out.running, fmt.Sprintf("a controller that holds lease %s/%s (%s); it counts as gone after %d s without a renewal",
			lease.Namespace, lease.Name, *lease.Spec.HolderIdentity, int(left.Seconds())+1))
	}
	return out, nil
}

// isOtherProgram reports whether p, which matches workloads, is certainly not ours. Any application
// may be named announcer, and so may its image and its service account. But our announcer uses the
// host's network, in every release and however it is installed. In doubt, a pod counts as ours.
func (c *cleaner) isOtherProgram(p v1.Pod) bool {
	onPodNetwork := len(p.Spec.Containers) > 0 && !p.Spec.HostNetwork
	return onPodNetwork && p.Labels[config.LabelName] == config.AnnouncerName && p.Namespace != c.namespace
}

// unreachableNodes reports for each Node whether its kubelet has stopped posting its status. It
// returns nil if the user may not list Nodes, so all pods then count as running.
func (c *cleaner) unreachableNodes(ctx context.Context) (map[string]bool, error) {
	nodes, err := c.client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list Nodes: %w", err)
	}
	out := map[string]bool{}
	for _, n := range nodes.Items {
		out[n.Name] = slices.ContainsFunc(n.Status.Conditions, func(c v1.NodeCondition) bool {
			return c.Type == v1.NodeReady && c.Status == v1.ConditionUnknown
		})
	}
	return out, nil
}

// leaseLeft returns the time until l expires, or 0 if it has expired or has no holder.
func leaseLeft(l *coordination.Lease, now time.Time) time.Duration {
	s := l.Spec
	if s.HolderIdentity == nil || *s.HolderIdentity == "" || s.RenewTime == nil || s.LeaseDurationSeconds == nil {
		return 0
	}
	return max(0, s.RenewTime.Add(time.Duration(*s.LeaseDurationSeconds)*time.Second).Sub(now))
}

// lease returns the controllers' leader election Lease, or nil if it does not exist.
func (c *cleaner) lease(ctx context.Context) (*coordination.Lease, error) {
	l, err := c.client.CoordinationV1().Leases(c.namespace).Get(ctx, config.LeaseName, metav1.GetOptions{})
	return ignoreNotFound(l, err, "lease "+c.namespace+"/"+config.LeaseName)
}

// ignoreNotFound converts the results of a Get call: a NotFound error becomes (nil, nil), and any
// other error is wrapped with the object's description, what.
func ignoreNotFound[T any](object *T, err error, what string) (*T, error) {
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("get %s: %w", what, err)
	}
	return object, nil
}

// traces returns the leftovers of ccm-baremetal (conditions, finalizer, IPs) for each Service that
// has any. It also sets c.class from the active configuration.
func (c *cleaner) traces(ctx context.Context) ([]balancer.Traces, error) {
	active, err := inspect.ActiveConfig(ctx, c.client, c.namespace, "")
	if err != nil {
		return nil, err
	}
	if active == nil {
		smallest, err := config.Load([]byte(config.Smallest))
		if err != nil {
			return nil, fmt.Errorf("read the defaults: %w", err)
		}
		active = &smallest
	}
	c.class = active.Services
	all, err := c.client.CoreV1().Services(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Services: %w", err)
	}
	var out []balancer.Traces
	for i := range all.Items {
		if t := balancer.TracesOn(&all.Items[i], c.class); t.Any() {
			out = append(out, t)
		}
	}
	return out, nil
}

// An object is an API object that the controller created.
type object struct {
	kind, name string
	uid        types.UID
	remove     func(context.Context, string, metav1.DeleteOptions) error
}

// objects returns the API objects that the controller created and that still exist: the accepted
// ConfigMap, the gossip Secret and the Lease.
func (c *cleaner) objects(ctx context.Context) ([]object, error) {
	var out []object
	maps, secrets := c.client.CoreV1().ConfigMaps(c.namespace), c.client.CoreV1().Secrets(c.namespace)
	m, err := maps.Get(ctx, config.AcceptedConfigMap, metav1.GetOptions{})
	if m, err = ignoreNotFound(m, err, "configmap "+config.AcceptedConfigMap); err != nil {
		return nil, err
	} else if m != nil && m.Labels[config.LabelManagedBy] == config.ControllerManager {
		out = append(out, object{"ConfigMap", m.Name, m.UID, maps.Delete})
	}
	s, err := secrets.Get(ctx, config.GossipSecret, metav1.GetOptions{})
	if s, err = ignoreNotFound(s, err, "secret "+config.GossipSecret); err != nil {
		return nil, err
	} else if s != nil && s.Labels[config.LabelManagedBy] == config.ControllerManager {
		out = append(out, object{"Secret", s.Name, s.UID, secrets.Delete})
	}
	l, err := c.lease(ctx)
	if err == nil && l != nil {
		out = append(out, object{"Lease", l.Name, l.UID, c.client.CoordinationV1().Leases(c.namespace).Delete})
	}
	return out, err
}

// remove cleans the Services in traces and then deletes objects, at a limited rate. It records each
// failure in result. If a Service fails, no object is deleted, because the next run needs the
// accepted configuration to find our load balancer class.
func (c *cleaner) remove(ctx context.Context, result *report, traces []balancer.Traces, objects []object) error {
	tick := time.NewTicker(max(time.Second/time.Duration(c.pace), time.Nanosecond))
	defer tick.Stop()
	failed := 0
	for i, t := range traces {
		if err := c.clean(ctx, t, tick.C); err != nil {
			result.Services[i].Error = err.Error()
			failed++
		}
	}
	if failed > 0 {
		return fmt.Errorf("not cleaned: %d of %d Services; the objects stay until all are clean", failed, len(traces))
	}
	for i, o := range objects {
		err := wait(ctx, tick.C)
		if err == nil {
			err = o.remove(ctx, o.name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &o.uid}})
		}
		if err != nil && !apierrors.IsNotFound(err) {
			result.Objects[i].Error = err.Error()
			failed++
		}
	}
	if failed > 0 {
		return fmt.Errorf("not deleted: %d of %d objects", failed, len(objects))
	}
	return nil
}

// clean patches one Service to remove the leftovers in t. It waits for tick before each write.
// After a conflict, it rereads the Service and retries.
func (c *cleaner) clean(ctx context.Context, t balancer.Traces, tick <-chan time.Time) error {
	const attempts = 5
	client := c.client.CoreV1().Services(t.Service().Namespace)
	var errs []error
	for range attempts {
		patch, err := t.Removal(c.release)
		if err != nil {
			return err
		}
		if err := wait(ctx, tick); err != nil {
			return err
		}
		_, err = client.Patch(ctx, t.Service().Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{FieldManager: config.ControllerManager}, "status")
		switch {
		case err == nil || apierrors.IsNotFound(err):
			return nil
		case !apierrors.IsConflict(err):
			return err
		}
		errs = append(errs, err)
		fresh, err := client.Get(ctx, t.Service().Name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		if err != nil {
			return err
		}
		if t = balancer.TracesOn(fresh, c.class); !t.Any() {
			return nil
		}
	}
	return errors.Join(errs...)
}

// wait blocks until tick fires, or returns an error if ctx is cancelled first.
func wait(ctx context.Context, tick <-chan time.Time) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-tick:
		return nil
	}
}

// describe returns the report entry for one Service: the conditions and finalizer to remove, and
// the IPs to release or keep.
func (c *cleaner) describe(t balancer.Traces) cleanedService {
	d := cleanedService{
		Service: t.Service().Namespace + "/" + t.Service().Name, Conditions: append([]string{}, t.Conditions...), Finalizer: t.Finalizer,
		Released: []string{}, Kept: []string{},
	}
	for _, a := range t.Given {
		if c.release {
			d.Released = append(d.Released, a.String())
		} else {
			d.Kept = append(d.Kept, a.String())
		}
	}
	for _, a := range t.Foreign {
		d.Kept = append(d.Kept, a.String())
	}
	return d
}

// removedItems returns a comma-separated list of the conditions, finalizer and IPs that are removed
// from the Service.
func (s cleanedService) removedItems() string {
	parts := append([]string{}, s.Conditions...)
	if s.Finalizer {
		parts = append(parts, "the finalizer")
	}
	return strings.Join(append(parts, s.Released...), ", ")
}
