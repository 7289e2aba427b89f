package gather

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Examine adds to Services what their conditions do not say: whether those are outdated, why a
// Service has no ready pod or no node, and whether requests still go to a dead machine. What it
// may not read, or not in time, it leaves out.
func (g Gatherer) Examine(ctx context.Context, services []Service, seen cluster.Sight, fleet diagnose.Fleet) {
	down := seen.Err != nil && g.announcersDown(ctx)
	noteOwners(services, seen.Words.Corrected(seen.Plan))
	ctx, cancel := context.WithTimeout(ctx, g.cluster.Patience(cluster.OptionalWithin))
	defer cancel()
	var endpoints map[string][]discovery.Endpoint
	if len(fleet.Silent) > 0 || slices.ContainsFunc(services, Service.lacksEndpoints) {
		endpoints = g.endpoints(ctx, services)
	}
	namespaces, snapshot := map[string]*podsAndWorkloads{}, sync.OnceValues(seen.Plan.Snapshot)
	dead := deadMachines{
		silent: fleet.Silent, cluster: len(seen.Plan.World.Nodes), table: seen.Plan.Datapath,
		marking: sync.OnceValues(func() (diagnose.Marking, error) { return g.marking(ctx) }),
		proxy:   sync.OnceValue(func() diagnose.Avoidance { return diagnose.Avoidance{Proxy: g.proxy(ctx), Cilium: g.cilium(ctx)} }),
	}
	for i := range services {
		s := &services[i]
		if down {
			s.Announced = s.Announced.outdated()
		}
		if s.lacksEndpoints() {
			if _, read := namespaces[s.namespace]; !read && len(s.spec.Selector) > 0 {
				namespaces[s.namespace] = g.podsAndWorkloads(ctx, s.namespace)
			}
			s.Findings = namespaces[s.namespace].unserved(*s)
			s.Idle = endpoints != nil && len(endpoints[s.Service]) == 0 && len(s.Findings) == 0
		} else if len(s.Addresses) > 0 {
			s.Findings = append(s.unadvertised(seen.Plan.Verdicts, snapshot), g.stranded(ctx, *s, endpoints[s.Service], dead)...)
		}
		for _, remark := range s.remarks() {
			s.Findings = append(s.Findings, diagnose.Misspelt(remark)...)
		}
	}
}

func (s Service) lacksEndpoints() bool {
	return s.Allocated.Status == string(metav1.ConditionTrue) && s.Announced.Reason == string(plan.NoEndpoints)
}

// unadvertised returns a finding if the configuration keeps an address of the Service dark.
func (s Service) unadvertised(verdicts []plan.Verdict, snapshot func() (plan.Snapshot, error)) []diagnose.Check {
	for _, text := range s.Addresses {
		address, _ := netip.ParseAddr(text) // nonsense has no verdict
		i, found := plan.FindVerdict(verdicts, address)
		if !found || verdicts[i].Owner != "" || s.Announced.Status != string(metav1.ConditionFalse) {
			continue
		}
		if world, err := snapshot(); err == nil {
			return diagnose.Unadvertised(world, &verdicts[i], s.labels)
		}
	}
	return nil
}

// endpoints returns those of each Service in its first family, nil if they cannot be read.
func (g Gatherer) endpoints(ctx context.Context, services []Service) map[string][]discovery.Endpoint {
	all, err := g.client.DiscoveryV1().EndpointSlices("").List(ctx, metav1.ListOptions{})
	if namespace := commonNamespace(services); err != nil && namespace != "" { // the user may read only that one
		all, err = g.client.DiscoveryV1().EndpointSlices(namespace).List(ctx, metav1.ListOptions{})
	}
	if err != nil {
		return nil
	}
	second := map[string]string{}
	for _, s := range services {
		if len(s.spec.IPFamilies) > 1 {
			second[s.Service] = string(s.spec.IPFamilies[1])
		}
	}
	out := map[string][]discovery.Endpoint{}
	for _, slice := range all.Items {
		key := slice.Namespace + "/" + slice.Labels[discovery.LabelServiceName]
		if family, two := second[key]; !two || family != string(slice.AddressType) {
			out[key] = append(out[key], slice.Endpoints...)
		}
	}
	return out
}

// commonNamespace returns the namespace of the Services, empty unless they are all in one.
func commonNamespace(services []Service) string {
	if len(services) == 0 || slices.ContainsFunc(services, func(s Service) bool { return s.namespace != services[0].namespace }) {
		return ""
	}
	return services[0].namespace
}

// deadMachines is what all Services share of a Stranded finding.
type deadMachines struct {
	silent  []string
	cluster int                              // how many Nodes there are
	marking func() (diagnose.Marking, error) // takes many requests, so it is asked only for a finding

	table *debugpage.Datapath       // of the announcer that was asked; nil: it has none
	proxy func() diagnose.Avoidance // without the outcomes; also asked only when needed
}

// stranded returns a finding if ready endpoints of a Service are on silent machines. With
// policy Local they get no requests, as long as a living node has one too.
func (g Gatherer) stranded(ctx context.Context, s Service, endpoints []discovery.Endpoint, dead deadMachines) []diagnose.Check {
	found := diagnose.Stranded{Cluster: dead.cluster, Silent: len(dead.silent)}
	var pod string
	for _, e := range endpoints {
		if e.Conditions.Ready != nil && !*e.Conditions.Ready {
			continue
		}
		if found.Ready++; e.NodeName != nil && slices.Contains(dead.silent, *e.NodeName) {
			found.Pods, found.Nodes = found.Pods+1, append(found.Nodes, *e.NodeName)
			if e.TargetRef != nil {
				pod = e.TargetRef.Name
			}
		}
	}
	if found.Pods == 0 || found.Pods < found.Ready && s.spec.ExternalTrafficPolicy == v1.ServiceExternalTrafficPolicyLocal {
		return nil
	}
	found.Nodes, found.Marking = slices.Compact(slices.Sorted(slices.Values(found.Nodes))), known(dead.marking())
	if outcomes := dead.table.OnDeadNodes(s.Service); outcomes != nil {
		found.Table = dead.proxy()
		found.Table.Outcomes = outcomes
	}
	if choice, chosen := s.annotations[config.AnnotationMarkDeadPods]; chosen {
		found.OptedOut = choice != "true"
	} else if p, err := g.client.CoreV1().Pods(s.namespace).Get(ctx, pod, metav1.GetOptions{}); err == nil {
		owner := metav1.GetControllerOf(p)
		found.Unowned = owner == nil || owner.Kind != "ReplicaSet" && owner.Kind != "DaemonSet"
	}
	return []diagnose.Check{found.Finding()}
}

// podsAndWorkloads is what a selector could find in a namespace.
type podsAndWorkloads struct {
	pods      []v1.Pod
	workloads []workload
}

// workload is an object that makes pods.
type workload struct {
	name   string // KIND/NAME
	labels map[string]string
	wanted int32
}

// podsAndWorkloads reads a namespace. It returns nil if it cannot read all of it.
func (g Gatherer) podsAndWorkloads(ctx context.Context, namespace string) *podsAndWorkloads {
	apps, all := g.client.AppsV1(), metav1.ListOptions{}
	pods, err1 := g.client.CoreV1().Pods(namespace).List(ctx, all)
	deployments, err2 := apps.Deployments(namespace).List(ctx, all)
	statefulSets, err3 := apps.StatefulSets(namespace).List(ctx, all)
	daemonSets, err4 := apps.DaemonSets(namespace).List(ctx, all)
	replicaSets, err5 := apps.ReplicaSets(namespace).List(ctx, all) // of other rollout controllers too
	if errors.Join(err1, err2, err3, err4, err5) != nil {
		return nil
	}
	out := &podsAndWorkloads{pods: slices.DeleteFunc(pods.Items, func(p v1.Pod) bool {
		return p.DeletionTimestamp != nil || p.Status.Phase == v1.PodSucceeded || p.Status.Phase == v1.PodFailed
	})}
	add := func(name string, template v1.PodTemplateSpec, replicas *int32) {
		out.workloads = append(out.workloads, workload{name, template.Labels, *cmp.Or(replicas, new(int32(1)))})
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
	return out
}

// addedLabels are the keys that controllers add to pods, and that no template has.
var addedLabels = []string{"statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index", "controller-revision-hash", "pod-template-hash"}

// unserved says why a Service's selector finds no ready pod.
func (n *podsAndWorkloads) unserved(s Service) []diagnose.Check {
	selector := s.spec.Selector
	if n == nil || len(selector) == 0 {
		return nil
	}
	found := diagnose.Selection{Namespace: s.namespace, Selector: labels.FormatLabels(selector)}
	for _, p := range n.pods {
		if !matches(selector, p.Labels) {
			found.Nearest = cmp.Or(found.Nearest, nearMiss(selector, p.Labels))
			continue
		}
		found.Pods++
		if slices.ContainsFunc(p.Status.Conditions, func(c v1.PodCondition) bool { return c.Type == v1.PodReady && c.Status == v1.ConditionTrue }) {
			found.Ready++
		}
	}
	ofTemplate := maps.Clone(selector)
	maps.DeleteFunc(ofTemplate, func(key, _ string) bool { return slices.Contains(addedLabels, key) })
	for _, w := range n.workloads {
		if !matches(ofTemplate, w.labels) {
			continue
		}
		if found.Workload == "" || w.wanted > 0 {
			found.Workload = w.name
		}
		if len(ofTemplate) == len(selector) { // otherwise its pods may all be others than the one that is meant
			found.Wanted += int(w.wanted)
		}
	}
	return found.Unserved()
}

func matches(selector, of map[string]string) bool {
	return labels.SelectorFromValidatedSet(selector).Matches(labels.Set(of))
}

// nearMiss returns the labels of a pod that a selector was probably meant to have, empty if
// they are not alike.
func nearMiss(selector, of map[string]string) string {
	meant := map[string]string{}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(of)) {
		pairs = append(pairs, key+"="+of[key])
	}
	for key, value := range selector {
		pair := key + "=" + value
		if !slices.Contains(pairs, pair) {
			pair = config.Suggest(pair, pairs)
		}
		key, value, alike := strings.Cut(pair, "=")
		if !alike {
			return ""
		}
		meant[key] = value
	}
	return labels.FormatLabels(meant)
}
