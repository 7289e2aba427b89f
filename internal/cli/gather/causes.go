package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// maxConcurrentReads is how many namespaces or single Services are read at a time.
const maxConcurrentReads = 8

// causes reads the endpoints, pods, events and other objects that may explain why Services fail. It
// skips reads that are forbidden or time out.
func (rd reading) causes(ctx context.Context) {
	limited, cancel := rd.optional(ctx)
	defer cancel()
	unreachable := len(rd.m.UnreachableNodes()) > 0

	tasks := []func(){
		func() { rd.otherWriters(limited) },
		func() {
			if unreachable || rd.scope.Endpoints || rd.anyService(model.LacksEndpoints) {
				rd.m.EndpointSlices = model.KnownIf(rd.endpointSlices(limited))
			}
			rd.backends(ctx)
		},
	}
	if rd.anyService(isOurs) {
		tasks = append(tasks, func() { rd.externalIPs(limited) })
	}
	if (unreachable || rd.m.Proxy() == serviceproxy.MaybeCilium) && !rd.scope.Environment {
		tasks = append(tasks, func() { rd.cilium(limited) })
	}
	if unreachable && !rd.scope.Environment {
		tasks = append(tasks, func() { rd.deniedMarking(limited) })
	}
	if unreachable && !rd.scope.Installation {
		tasks = append(tasks, func() { rd.heartbeats(limited) })
	}
	if (unreachable || rd.anyService(isLocal)) && !rd.scope.Installation {
		tasks = append(tasks, func() { rd.kubeProxy(limited) })
	}
	if rd.anyService(rd.m.IsUnprocessed) {
		tasks = append(tasks, func() {
			rd.m.NotWritten = rd.events(limited, rd.commonNamespace(rd.m.IsUnprocessed), "Service", config.ReasonNotWritten)
		})
	}
	if rd.anyService(rd.mayWantUsedAddress) && !rd.scope.Installation {
		tasks = append(tasks, func() { rd.uses(limited) })
	}
	cluster.Parallel(tasks...)
	if rd.anyService(model.LacksFamily) {
		rd.m.Nodes = model.KnownIf(rd.lists.Nodes())
	}
}

// otherWriters reads the events about overwritten Service statuses. If another product overwrites a
// status or announces a Service IP, it also reads the pods and Nodes, which identify the product.
func (rd reading) otherWriters(ctx context.Context) {
	if !rd.anyService(isOurs) {
		return
	}
	events := func() {
		rd.m.Overwritten = rd.events(ctx, rd.commonNamespace(isOurs), "Service", config.ReasonOverwritten)
	}
	var readOthers []func()
	if !rd.scope.Environment {
		readOthers = append(readOthers, func() { rd.allPods(ctx) })
	}
	if !rd.scope.Installation {
		readOthers = append(readOthers, func() { rd.m.Nodes = model.KnownIf(rd.lists.Nodes()) })
	}
	if rd.anyService(model.ShowsOtherAddresses) || rd.anyService(conflictsWithProgram) {
		cluster.Parallel(append(readOthers, events)...)
		return
	}
	events()
	if rd.anyService(rd.m.RecentlyOverwritten) {
		cluster.Parallel(readOthers...)
	}
}

func isOurs(svc *v1.Service) bool { return balancer.Allocated(svc) != nil }

// conflictsWithProgram reports whether another program on a node announces an IP of the Service.
func conflictsWithProgram(svc *v1.Service) bool {
	announced := balancer.Announced(svc)
	if announced == nil {
		return false
	}
	for _, c := range condition.ConflictsIn(announced.Message) {
		if c.ProgramNode != "" {
			return true
		}
	}
	return false
}

func isLocal(svc *v1.Service) bool {
	return isOurs(svc) && svc.Spec.ExternalTrafficPolicy == v1.ServiceExternalTrafficPolicyLocal
}

func (rd reading) anyService(is func(*v1.Service) bool) bool {
	return slices.ContainsFunc(rd.m.Services.Value, func(s v1.Service) bool { return is(&s) })
}

// commonNamespace returns the namespace of the Services that satisfy is, if they share one, and
// NamespaceAll otherwise. The user may have access only to that namespace.
func (rd reading) commonNamespace(is func(*v1.Service) bool) string {
	all := rd.m.Services.Value
	first := slices.IndexFunc(all, func(s v1.Service) bool { return is(&s) })
	if first < 0 || rd.anyService(func(s *v1.Service) bool { return is(s) && s.Namespace != all[first].Namespace }) {
		return metav1.NamespaceAll
	}
	return all[first].Namespace
}

func (rd reading) endpointSlices(ctx context.Context) ([]discovery.EndpointSlice, error) {
	list, err := rd.client.DiscoveryV1().EndpointSlices("").List(ctx, metav1.ListOptions{})
	if namespace := rd.commonNamespace(isOurs); err != nil && namespace != "" {
		list, err = rd.client.DiscoveryV1().EndpointSlices(namespace).List(ctx, metav1.ListOptions{})
	}
	if err != nil {
		return nil, fmt.Errorf("list EndpointSlices: %w", err)
	}
	return list.Items, nil
}

// wants selects the objects to read from a namespace in addition to its pods.
type wants struct{ workloads, policies bool }

// backendNamespaces returns the namespaces whose pods must be read: where a Service was requested
// by name, has no ready pod, has a pod on an unreachable node, or failed a probe. Scope.NamedPorts
// and Scope.ProbedPods add more.
func (rd reading) backendNamespaces() map[string]wants {
	failed := failedServices(rd.m.Probes.Value)
	podProbes := servicesWithPodProbes(rd.m.Probes.Value)
	unreachable := rd.m.UnreachableNodes()
	endpoints := rd.m.Endpoints()
	onUnreachableNode := func(e discovery.Endpoint) bool { return e.NodeName != nil && slices.Contains(unreachable, *e.NodeName) }

	out := map[string]wants{}
	for i := range rd.m.Services.Value {
		svc := &rd.m.Services.Value[i]
		key := model.Key(svc)
		stranded := isOurs(svc) && slices.ContainsFunc(endpoints[key], onUnreachableNode)
		namedPort := (rd.scope.NamedPorts || podProbes[key]) && isOurs(svc) && model.NamesTargetPort(svc)
		_, probed := failed[key]
		named := len(rd.scope.Services) > 0 || rd.scope.ProbedPods && probed
		if named || namedPort || model.LacksEndpoints(svc) || stranded || failed[key] {
			w := out[svc.Namespace]
			w.workloads = w.workloads || model.LacksEndpoints(svc)
			w.policies = w.policies || failed[key]
			out[svc.Namespace] = w
		}
	}
	return out
}

// servicesWithPodProbes returns the Services whose pods an announcer was to probe. It skips a pod
// that lacks the named targetPort, so no failed probe reveals that mistake on a single node.
func servicesWithPodProbes(probes []model.Probe) map[string]bool {
	services := map[string]bool{}
	for _, probe := range probes {
		for _, c := range probe.Compared {
			for service := range c.ReadyPods {
				services[service] = true
			}
		}
	}
	return services
}

// failedServices maps each probed Service to whether any connection attempt to it or its pods
// failed.
func failedServices(probes []model.Probe) map[string]bool {
	failed := map[string]bool{}
	for _, probe := range probes {
		for _, c := range probe.Compared {
			for _, p := range c.AddressPorts() {
				fine := p.State == debugapi.PortNotTried || p.State == debugapi.PortOpen && p.Opened == p.Sent
				failed[p.Service] = failed[p.Service] || !fine
			}
			for _, p := range c.Pods {
				failed[p.Service] = failed[p.Service] || p.Opened < p.Sent
			}
		}
	}
	return failed
}

// backends reads the pods, and if needed the workloads and NetworkPolicies, of the namespaces that
// backendNamespaces returns. It has its own timeout, and skips failed reads.
func (rd reading) backends(ctx context.Context) {
	ctx, cancel := rd.optional(ctx)
	defer cancel()
	rd.m.Pods = map[string][]v1.Pod{}
	rd.m.Workloads = map[string][]model.Workload{}
	rd.m.NetworkPolicies = map[string][]networking.NetworkPolicy{}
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
	wanted := rd.backendNamespaces()
	if slices.ContainsFunc(slices.Collect(maps.Values(wanted)), func(w wants) bool { return w.policies }) {
		g.Go(func() error {
			rd.m.APIGroups = model.KnownIf(rd.apiGroups(ctx))
			return nil
		})
	}
	for namespace, w := range wanted {
		g.Go(func() error {
			tasks := []func(){func() {
				pods, err := rd.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
				store(err, func() { rd.m.Pods[namespace] = pods.Items })
			}}
			if w.workloads {
				tasks = append(tasks, func() {
					workloads, err := rd.workloads(ctx, namespace)
					store(err, func() { rd.m.Workloads[namespace] = workloads })
				})
			}
			if w.policies {
				tasks = append(tasks, func() {
					policies, err := rd.client.NetworkingV1().NetworkPolicies(namespace).List(ctx, metav1.ListOptions{})
					store(err, func() { rd.m.NetworkPolicies[namespace] = policies.Items })
				})
			}
			cluster.Parallel(tasks...)
			return nil
		})
	}
	_ = g.Wait() // failed reads are skipped
}

// workloads lists the Deployments, StatefulSets and DaemonSets of a namespace, and the ReplicaSets
// that no Deployment owns.
func (rd reading) workloads(ctx context.Context, namespace string) (out []model.Workload, err error) {
	apps, all := rd.client.AppsV1(), metav1.ListOptions{}
	deployments, err1 := apps.Deployments(namespace).List(ctx, all)
	statefulSets, err2 := apps.StatefulSets(namespace).List(ctx, all)
	daemonSets, err3 := apps.DaemonSets(namespace).List(ctx, all)
	replicaSets, err4 := apps.ReplicaSets(namespace).List(ctx, all) // other rollout controllers use them too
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
