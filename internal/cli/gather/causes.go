package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// maxConcurrentReads is how many namespaces or single Services are read at a time.
const maxConcurrentReads = 8

// causes reads what may explain why Services do not work. What it may not read, or not in
// time, it leaves out.
func (x reading) causes(ctx context.Context) {
	limited, cancel := x.optional(ctx)
	defer cancel()
	silent := len(x.m.SilentMachines()) > 0

	tasks := []func(){
		func() { x.otherWriters(limited) },
		func() {
			if silent || x.anyService(model.LacksEndpoints) {
				x.m.EndpointSlices = model.KnownIf(x.endpointSlices(limited))
			}
			x.backends(ctx)
		},
	}
	if x.anyService(isOurs) {
		tasks = append(tasks, func() { x.externalIPs(limited) })
	}
	if (silent || x.m.Proxy() == serviceproxy.MaybeCilium) && !x.scope.Environment {
		tasks = append(tasks, func() { x.cilium(limited) })
	}
	if silent && !x.scope.Environment {
		tasks = append(tasks, func() { x.deniedMarking(limited) })
	}
	if silent && !x.scope.Installation {
		tasks = append(tasks, func() { x.kubeProxy(limited) }, func() { x.heartbeats(limited) })
	}
	cluster.Parallel(tasks...)
	if x.anyService(model.LacksFamily) {
		x.m.Nodes = model.KnownIf(x.lists.Nodes())
	}
}

// otherWriters reads whether another controller writes the status of a Service, and if so,
// what shows which one that is.
func (x reading) otherWriters(ctx context.Context) {
	if !x.anyService(isOurs) {
		return
	}
	events := func() { x.m.Overwritten = x.events(ctx, x.commonNamespace(), "Service", config.ReasonOverwritten) }
	var readOthers []func()
	if !x.scope.Environment {
		readOthers = append(readOthers, func() { x.allPods(ctx) })
	}
	if !x.scope.Installation {
		readOthers = append(readOthers, func() { x.m.Nodes = model.KnownIf(x.lists.Nodes()) })
	}
	if x.anyService(model.ShowsOtherAddresses) {
		cluster.Parallel(append(readOthers, events)...)
		return
	}
	events()
	if x.anyService(x.m.RecentlyOverwritten) {
		cluster.Parallel(readOthers...)
	}
}

func isOurs(svc *v1.Service) bool { return balancer.Allocated(svc) != nil }

func (x reading) anyService(is func(*v1.Service) bool) bool {
	return slices.ContainsFunc(x.m.Services.Value, func(s v1.Service) bool { return is(&s) })
}

// commonNamespace returns that of our Services if they are all in one, which may be the only
// one that the user may read. Otherwise it returns the name for all.
func (x reading) commonNamespace() string {
	all := x.m.Services.Value
	first := slices.IndexFunc(all, func(s v1.Service) bool { return isOurs(&s) })
	if first < 0 || x.anyService(func(s *v1.Service) bool { return isOurs(s) && s.Namespace != all[first].Namespace }) {
		return metav1.NamespaceAll
	}
	return all[first].Namespace
}

func (x reading) endpointSlices(ctx context.Context) ([]discovery.EndpointSlice, error) {
	list, err := x.client.DiscoveryV1().EndpointSlices("").List(ctx, metav1.ListOptions{})
	if namespace := x.commonNamespace(); err != nil && namespace != "" {
		list, err = x.client.DiscoveryV1().EndpointSlices(namespace).List(ctx, metav1.ListOptions{})
	}
	if err != nil {
		return nil, fmt.Errorf("list EndpointSlices: %w", err)
	}
	return list.Items, nil
}

// wants is what is to be read of a namespace besides its pods.
type wants struct{ workloads, policies bool }

// wanted returns the namespaces in which a Service was asked for by name, has no ready pod,
// has one on a silent machine, or did not answer every SYN. Scope.NamedPorts adds more.
func (x reading) wanted() map[string]wants {
	unanswered := map[string]bool{}
	for _, probe := range x.m.Probes.Value {
		for _, l := range probe.Check.Value.Links {
			for _, p := range l.Ports {
				fine := p.State == debugapi.PortNotTried || p.State == debugapi.PortOpen && p.Opened == p.Sent
				unanswered[p.Service] = unanswered[p.Service] || !fine
			}
		}
	}
	silent := x.m.SilentMachines()
	endpoints := x.m.Endpoints()
	onSilentMachine := func(e discovery.Endpoint) bool { return e.NodeName != nil && slices.Contains(silent, *e.NodeName) }

	out := map[string]wants{}
	for i := range x.m.Services.Value {
		svc := &x.m.Services.Value[i]
		key := model.Key(svc)
		stranded := isOurs(svc) && slices.ContainsFunc(endpoints[key], onSilentMachine)
		namedPort := x.scope.NamedPorts && isOurs(svc) && model.NamesTargetPort(svc)
		if len(x.scope.Services) > 0 || namedPort || model.LacksEndpoints(svc) || stranded || unanswered[key] {
			w := out[svc.Namespace]
			w.workloads = w.workloads || model.LacksEndpoints(svc)
			w.policies = w.policies || unanswered[key]
			out[svc.Namespace] = w
		}
	}
	return out
}

// backends reads the wanted namespaces, within a time of its own.
func (x reading) backends(ctx context.Context) {
	ctx, cancel := x.optional(ctx)
	defer cancel()
	x.m.Pods = map[string][]v1.Pod{}
	x.m.Workloads = map[string][]model.Workload{}
	x.m.NetworkPolicies = map[string][]networking.NetworkPolicy{}
	var mu sync.Mutex
	store := func(err error, do func()) {
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			do()
		}
	}
	var g errgroup.Group
	g.SetLimit(maxConcurrentReads)
	for namespace, w := range x.wanted() {
		g.Go(func() error {
			tasks := []func(){func() {
				pods, err := x.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
				store(err, func() { x.m.Pods[namespace] = pods.Items })
			}}
			if w.workloads {
				tasks = append(tasks, func() {
					workloads, err := x.workloads(ctx, namespace)
					store(err, func() { x.m.Workloads[namespace] = workloads })
				})
			}
			if w.policies {
				tasks = append(tasks, func() {
					policies, err := x.client.NetworkingV1().NetworkPolicies(namespace).List(ctx, metav1.ListOptions{})
					store(err, func() { x.m.NetworkPolicies[namespace] = policies.Items })
				})
			}
			cluster.Parallel(tasks...)
			return nil
		})
	}
	_ = g.Wait() // what could not be read is left out
}

// workloads returns all that make pods in a namespace.
func (x reading) workloads(ctx context.Context, namespace string) (out []model.Workload, err error) {
	apps, all := x.client.AppsV1(), metav1.ListOptions{}
	deployments, err1 := apps.Deployments(namespace).List(ctx, all)
	statefulSets, err2 := apps.StatefulSets(namespace).List(ctx, all)
	daemonSets, err3 := apps.DaemonSets(namespace).List(ctx, all)
	replicaSets, err4 := apps.ReplicaSets(namespace).List(ctx, all) // of other rollout controllers too
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return nil, err
	}
	add := func(name string, template v1.PodTemplateSpec, replicas *int32) {
		out = append(out, model.Workload{Name: name, Labels: template.Labels, Wanted: int(*cmp.Or(replicas, new(int32(1))))})
	}
	for _, w := range deployments.Items {
		add("deployment/"+w.Name, w.Spec.Template, w.Spec.Replicas)
	}
	for _, w := range statefulSets.Items {
		add("statefulset/"+w.Name, w.Spec.Template, w.Spec.Replicas)
	}
	for _, w := range daemonSets.Items {
		add("daemonset/"+w.Name, w.Spec.Template, &w.Status.DesiredNumberScheduled)
	}
	for _, w := range replicaSets.Items {
		if owner := metav1.GetControllerOf(&w); owner == nil || owner.Kind != "Deployment" {
			add("replicaset/"+w.Name, w.Spec.Template, w.Spec.Replicas)
		}
	}
	return out, nil
}
