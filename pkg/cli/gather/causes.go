package gather

import (
	"context"
	"slices"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// maxConcurrentReads is how many namespaces or single Services are read at a time.
const maxConcurrentReads = 8

// causes reads the endpoints, pods, events and other objects that may explain why Services fail. A
// read that is forbidden or times out does not fail the command.
func (rd reading) causes(ctx context.Context) {
	limited, cancel := rd.optional(ctx)
	defer cancel()
	unreachable := len(rd.m.UnreachableNodes()) > 0

	readEndpoints := func() {
		if unreachable || rd.scope.Endpoints || rd.anyService(model.LacksEndpoints) {
			rd.m.EndpointSlices = model.KnownIf(rd.endpointSlices(limited))
		}
	}
	tasks := []func(){
		func() { rd.otherWriters(limited) },
		func() {
			cluster.Parallel(readEndpoints, func() { rd.m.Workloads = rd.clusterWorkloads(limited) })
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
		return nil, listError(ctx, "EndpointSlices", err)
	}
	return list.Items, nil
}
