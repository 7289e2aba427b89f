// Package gather reads the facts that the plugin's commands report. Package diagnose
// judges them.
package gather

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	coordination "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Gatherer collects the facts that a diagnosis needs. Whatever cannot be read
// becomes a fact that is not known, and says why.
type Gatherer struct {
	cluster   *cluster.Cluster
	client    kubernetes.Interface
	namespace string // of the installation
	clock     *clockRecorder
}

// New returns a Gatherer for a cluster. It sends no request yet.
func New(c *cluster.Cluster) (Gatherer, error) {
	g := Gatherer{cluster: c, namespace: c.Namespace(), clock: &clockRecorder{}}
	var err error
	g.client, err = c.WrappedClient(g.clock.wrap)
	return g, err
}

// Ping fails unless the API server answers.
func (g Gatherer) Ping(ctx context.Context) error { return cluster.Ping(ctx, g.client) }

func known[T any](value T, err error) diagnose.Known[T] {
	if err != nil {
		return diagnose.Known[T]{Why: err.Error()}
	}
	return diagnose.Known[T]{Value: value}
}

// All returns all facts for doctor. It gives what each announcer says to see.
func (g Gatherer) All(ctx context.Context, see func(cluster.PageResult)) diagnose.Facts {
	var (
		facts  diagnose.Facts
		seen   []diagnose.View
		plane  diagnose.ControlPlane
		traces diagnose.Known[[]diagnose.Trace]
		best   cluster.Sight
	)
	cluster.Together(
		func() { facts = g.apiFacts(ctx) },
		func() { seen = views(ctx, g.cluster, func(h cluster.PageResult) { best.Consider(h); see(h) }) },
		func() { plane = g.ControlPlane(ctx) },
		func() {
			state, _ := g.State(ctx, "") // the Services only add findings
			traces = known(g.Trace(ctx, state, sample()))
		},
	)
	facts.Views, facts.ControlPlane, facts.Fleet, facts.Traces = seen, plane, g.Fleet(ctx, best), traces
	return facts
}

// apiFacts asks the API server for everything. Each right takes a request of its own, so the
// rights are asked for beside the rest.
func (g Gatherer) apiFacts(ctx context.Context) (f diagnose.Facts) {
	var (
		denied   diagnose.Known[[]diagnose.Right]
		policies diagnose.Known[[]diagnose.Policy]
		marking  diagnose.Known[diagnose.Marking]
	)
	cluster.Together(
		func() { denied = g.denied(ctx) },
		func() { policies, marking = known(g.policies(ctx)), known(g.marking(ctx)) },
		func() {
			f = g.Installed(ctx)
			services, _, err := g.services(ctx, "", inspect.Allocations{})
			f.Conflicts, f.Sticky = known(ConflictsOf(services), err), sticky(services)
			f.Pods, f.Cilium = g.pods(ctx), g.cilium(ctx)
		},
	)
	f.Denied, f.Policies, f.Marking, f.Clock = denied, policies, marking, g.clock.seen().skew
	return f
}

// absent tells whether the API server knows that we are not installed.
func (g Gatherer) absent(ctx context.Context) bool {
	_, controller := g.client.AppsV1().Deployments(g.namespace).Get(ctx, config.ControllerName, metav1.GetOptions{})
	_, announcer := g.client.AppsV1().DaemonSets(g.namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
	return apierrors.IsNotFound(controller) && apierrors.IsNotFound(announcer)
}

// elsewhere returns the other namespaces that have our DaemonSet, as far as it may look.
func (g Gatherer) elsewhere(ctx context.Context) (namespaces []string) {
	sets, err := g.client.AppsV1().DaemonSets("").List(ctx, metav1.ListOptions{LabelSelector: cluster.AnnouncerPods})
	if err != nil {
		return nil
	}
	for _, set := range sets.Items {
		if set.Namespace != g.namespace && set.Name == config.AnnouncerName {
			namespaces = append(namespaces, set.Namespace)
		}
	}
	return namespaces
}

func (g Gatherer) controller(ctx context.Context) diagnose.Known[diagnose.Lease] {
	l, err := g.client.CoordinationV1().Leases(g.namespace).Get(ctx, config.LeaseName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return diagnose.Known[diagnose.Lease]{}
	}
	if err != nil {
		return known(diagnose.Lease{}, fmt.Errorf("get lease %s/ccm-baremetal: %w", g.namespace, err))
	}
	out := diagnose.Lease{}
	if s := l.Spec; s.HolderIdentity != nil && s.RenewTime != nil && s.LeaseDurationSeconds != nil {
		out = diagnose.Lease{Holder: *s.HolderIdentity, Age: time.Since(s.RenewTime.Time), For: time.Duration(*s.LeaseDurationSeconds) * time.Second}
		out.Node = g.nodeOfLeader(ctx, out.Holder)
	}
	return known(out, nil)
}

func (g Gatherer) announcers(ctx context.Context) diagnose.Known[diagnose.DaemonSet] {
	d, err := g.client.AppsV1().DaemonSets(g.namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
	if err != nil {
		return diagnose.Known[diagnose.DaemonSet]{
			Value: diagnose.DaemonSet{Missing: apierrors.IsNotFound(err)},
			Why:   fmt.Sprintf("get daemonset %s/announcer: %v", g.namespace, err),
		}
	}
	return known(diagnose.DaemonSet{Wanted: int(d.Status.DesiredNumberScheduled), Ready: int(d.Status.NumberReady), ObserveOnly: observes(d.Spec.Template)}, nil)
}

func (g Gatherer) proxy(ctx context.Context) diagnose.Known[diagnose.Proxy] {
	m, err := g.client.CoreV1().ConfigMaps("kube-system").Get(ctx, "kube-proxy", metav1.GetOptions{})
	if err != nil {
		return known(diagnose.Proxy{}, fmt.Errorf("get configmap kube-system/kube-proxy: %w", err))
	}
	return known(proxyOf(m.Data["config.conf"]))
}

// proxyOf reads a KubeProxyConfiguration as kubeadm stores it.
func proxyOf(text string) (diagnose.Proxy, error) {
	var c struct {
		Kind string
		Mode string
		IPVS struct{ StrictARP bool }
	}
	if err := yaml.Unmarshal([]byte(text), &c); err != nil {
		return diagnose.Proxy{}, fmt.Errorf("read config.conf of configmap kube-system/kube-proxy: %w", err)
	}
	if c.Kind != "KubeProxyConfiguration" {
		return diagnose.Proxy{}, fmt.Errorf("configmap kube-system/kube-proxy has no KubeProxyConfiguration under config.conf")
	}
	return diagnose.Proxy{Mode: c.Mode, StrictARP: c.IPVS.StrictARP}, nil
}

func (g Gatherer) pods(ctx context.Context) diagnose.Known[[]diagnose.Pod] {
	all, err := g.client.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return known([]diagnose.Pod(nil), fmt.Errorf("list Pods: %w", err))
	}
	var out []diagnose.Pod
	for _, p := range all.Items {
		if p.Status.Phase != v1.PodSucceeded && p.Status.Phase != v1.PodFailed {
			out = append(out, g.pod(p))
		}
	}
	return known(out, nil)
}

// pod returns what of a Pod may be in our way: its ports on the host.
func (g Gatherer) pod(p v1.Pod) diagnose.Pod {
	name := p.Labels[config.LabelName]
	out := diagnose.Pod{
		Name: p.Namespace + "/" + p.Name, Node: p.Spec.NodeName, HostNetwork: p.Spec.HostNetwork,
		Ours: p.Namespace == g.namespace && (name == config.AnnouncerName || name == config.ControllerName),
	}
	for _, c := range p.Spec.Containers {
		out.Images = append(out.Images, c.Image)
		for _, port := range c.Ports {
			switch {
			case p.Spec.HostNetwork:
				out.Ports = append(out.Ports, int(port.ContainerPort))
			case port.HostPort != 0:
				out.Ports = append(out.Ports, int(port.HostPort))
			}
		}
	}
	return out
}

func (g Gatherer) nodes(ctx context.Context) diagnose.Known[[]diagnose.Node] {
	all, err := g.client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return known([]diagnose.Node(nil), fmt.Errorf("list Nodes: %w", err))
	}
	leases, err := g.client.CoordinationV1().Leases(v1.NamespaceNodeLease).List(ctx, metav1.ListOptions{})
	if err != nil {
		leases = &coordination.LeaseList{}
	}
	now := g.clock.seen() // of the answer with the Leases
	renewed := map[string]time.Time{}
	for _, l := range leases.Items {
		if l.Spec.RenewTime != nil {
			renewed[l.Name] = l.Spec.RenewTime.Time
		}
	}
	var out []diagnose.Node
	for _, n := range all.Items {
		d := diagnose.Node{Name: n.Name, Windows: n.Labels["kubernetes.io/os"] == "windows", Ready: isReady(n), Drained: isDrained(n)}
		if value, present := n.Labels[config.LabelExclude]; present {
			d.Exclude = &value
		}
		switch at, ok := renewed[n.Name]; {
		case !ok:
			d.Heartbeat.Why = "there is no Lease"
		case now.skew.Why != "":
			d.Heartbeat.Why = now.skew.Why
		default:
			d.Heartbeat.Value = now.at.Sub(at)
		}
		out = append(out, d)
	}
	slices.SortFunc(out, func(a, b diagnose.Node) int { return cmp.Compare(a.Name, b.Name) })
	return known(out, nil)
}

func isDrained(n v1.Node) bool {
	drained, err := strconv.ParseBool(strings.TrimSpace(n.Annotations[config.AnnotationDrain]))
	return err == nil && drained
}

func isReady(n v1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c v1.NodeCondition) bool { return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue })
}
