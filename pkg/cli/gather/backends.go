package gather

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// wants selects the objects to read from a namespace.
type wants struct {
	pods, workloads, policies bool

	// unexplained are the Services that lack pods, and are not known to be scaled to zero. The pods
	// are read for them too, unless the workloads then show that they are.
	unexplained []*v1.Service
}

// needsPods reports whether the namespace's pods must be read, given its workloads.
func (w wants) needsPods(workloads []model.Workload) bool {
	return w.pods || slices.ContainsFunc(w.unexplained, func(svc *v1.Service) bool { return !model.ScaleOf(svc, workloads).Zero })
}

// backendNamespaces returns the namespaces that must be read: where a Service was requested by
// name, lacks pods without being scaled to zero, has a pod on an unreachable node, or failed a
// probe. Scope.NamedPorts, Scope.ProbedPods and Scope.Backends add more.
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
		hasNamedPort := isOurs(svc) && model.NamesTargetPort(svc) && !model.LacksEndpoints(svc)
		namedPort := (rd.scope.NamedPorts || podProbes[key]) && hasNamedPort
		_, probed := failed[key]
		named := len(rd.scope.Services) > 0 || rd.scope.ProbedPods && probed
		unready := model.LacksPods(svc) && len(endpoints[key]) > 0

		w := out[svc.Namespace]
		w.pods = w.pods || named || namedPort || unready || stranded || failed[key]
		w.policies = w.policies || failed[key]
		if model.LacksPods(svc) {
			scale := model.ScaleOf(svc, rd.m.Workloads[svc.Namespace])
			w.workloads = w.workloads || scale.Workload == ""
			if !scale.Zero {
				w.unexplained = append(w.unexplained, svc)
			}
		}
		if rd.scope.Backends {
			w.pods, w.workloads, w.policies = true, true, true
		}
		if w.pods || len(w.unexplained) > 0 {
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

// backends reads the objects that backendNamespaces selects, and records why a list failed.
//
// It has its own timeout, which restarts whenever a namespace with a failed probe has been read. The
// verdicts depend on these namespaces, and the client's rate limit allows only about 25 a second.
func (rd reading) backends(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	b := &backendReader{reading: rd, timeout: rd.cluster.RequestTimeout(cluster.OptionalRequestTimeout)}
	b.timer = time.AfterFunc(b.timeout, func() { cancel(context.DeadlineExceeded) })
	defer b.timer.Stop()

	wanted := rd.backendNamespaces()
	rd.m.Pods = map[string][]v1.Pod{}
	rd.m.NetworkPolicies = map[string][]networking.NetworkPolicy{}
	rd.m.UnreadBackends = map[string]model.UnreadLists{}

	var g errgroup.Group
	g.SetLimit(maxConcurrentReads)
	withPolicies := slices.DeleteFunc(inReadingOrder(wanted), func(namespace string) bool { return !wanted[namespace].policies })
	if len(withPolicies) > 0 {
		g.Go(func() error {
			rd.m.OtherPolicies = model.KnownIf(rd.otherPolicies(ctx, withPolicies))
			return nil
		})
	}
	for _, namespace := range inReadingOrder(wanted) {
		g.Go(func() error {
			began := time.Now()
			b.read(ctx, namespace, wanted[namespace])
			if wanted[namespace].policies {
				b.restartTimeout(began)
			}
			return nil
		})
	}
	_ = g.Wait() // no task returns an error
}

// inReadingOrder returns the namespaces of wanted. The time may not suffice for all, so the namespaces
// with a failed probe come first, and the namespaces that may only be scaled to zero come last.
func inReadingOrder(wanted map[string]wants) []string {
	var first, middle, last []string
	for _, namespace := range slices.Sorted(maps.Keys(wanted)) {
		switch w := wanted[namespace]; {
		case w.policies:
			first = append(first, namespace)
		case w.workloads && !w.pods:
			last = append(last, namespace)
		default:
			middle = append(middle, namespace)
		}
	}
	return slices.Concat(first, middle, last)
}

// backendReader reads several namespaces into the model concurrently.
type backendReader struct {
	reading
	timeout time.Duration
	timer   *time.Timer // cancels the reads

	mu sync.Mutex // guards the model's maps
}

// restartTimeout is called after a read that started at began. A read that has itself timed out is no
// progress, or an API server that hangs would cost one timeout for every few namespaces.
func (b *backendReader) restartTimeout(began time.Time) {
	if time.Since(began) < b.timeout {
		b.timer.Reset(b.timeout)
	}
}

// store calls update, which may change the model's maps and the errors of a namespace.
func (b *backendReader) store(namespace string, update func(*model.UnreadLists)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	unread := b.m.UnreadBackends[namespace]
	update(&unread)
	b.m.UnreadBackends[namespace] = unread
}

// read reads the objects that w selects into the model.
func (b *backendReader) read(ctx context.Context, namespace string, w wants) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	if w.policies {
		tasks.Go(func() { b.networkPolicies(ctx, namespace) })
	}
	podsFirst := w.pods || !w.workloads
	if podsFirst {
		tasks.Go(func() { b.pods(ctx, namespace) })
	}
	if !w.workloads {
		return
	}
	workloads, err := b.workloads(ctx, namespace)
	b.store(namespace, func(unread *model.UnreadLists) {
		if err != nil {
			unread.Workloads = err.Error()
			return
		}
		b.m.Workloads[namespace] = workloads[namespace]
	})
	if !podsFirst && w.needsPods(workloads[namespace]) {
		b.pods(ctx, namespace)
	}
}

func (b *backendReader) pods(ctx context.Context, namespace string) {
	list, err := b.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	b.store(namespace, func(unread *model.UnreadLists) {
		if err != nil {
			unread.Pods = listError(ctx, "pods", err).Error()
			return
		}
		b.m.Pods[namespace] = list.Items
	})
}

func (b *backendReader) networkPolicies(ctx context.Context, namespace string) {
	list, err := b.client.NetworkingV1().NetworkPolicies(namespace).List(ctx, metav1.ListOptions{})
	b.store(namespace, func(unread *model.UnreadLists) {
		if err != nil {
			unread.NetworkPolicies = listError(ctx, "NetworkPolicies", err).Error()
			return
		}
		b.m.NetworkPolicies[namespace] = list.Items
	})
}
