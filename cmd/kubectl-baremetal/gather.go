package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	coordination "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// gatherer collects the facts that a diagnosis needs. Whatever cannot be read
// becomes a fact that is not known, and says why.
type gatherer struct {
	client    kubernetes.Interface
	namespace string
}

func known[T any](value T, err error) diagnose.Known[T] {
	if err != nil {
		return diagnose.Known[T]{Why: err.Error()}
	}
	return diagnose.Known[T]{Value: value}
}

// facts asks the API server for everything.
func (g gatherer) facts(ctx context.Context, clock *clockRecorder) diagnose.Facts {
	list, err := g.services(ctx, "", inspect.Allocations{})
	services := list.Services
	return diagnose.Facts{
		Namespace: g.namespace, Absent: g.absent(ctx), Deployment: g.deployment(ctx),
		Nodes: g.nodes(ctx, clock), Controller: g.controller(ctx), Announcers: g.announcers(ctx),
		Config: g.configuration(ctx), Proxy: g.proxy(ctx), Pods: g.pods(ctx),
		Denied: g.denied(ctx), Clock: clock.seen().skew, Others: g.others(ctx), Conflicts: known(conflictsOf(services), err),
		Metal3: g.metal3(ctx), Versions: g.versions(ctx), Sticky: sticky(services), Elsewhere: g.elsewhere(ctx),
		DeadNodes: g.deadNodes(ctx), Marking: known(g.marking(ctx)),
	}
}

// absent tells whether the API server knows that we are not installed.
func (g gatherer) absent(ctx context.Context) bool {
	_, controller := g.client.AppsV1().Deployments(g.namespace).Get(ctx, config.ControllerName, metav1.GetOptions{})
	_, announcer := g.client.AppsV1().DaemonSets(g.namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
	return apierrors.IsNotFound(controller) && apierrors.IsNotFound(announcer)
}

// elsewhere returns the other namespaces that have our DaemonSet, as far as it may look.
func (g gatherer) elsewhere(ctx context.Context) (namespaces []string) {
	sets, err := g.client.AppsV1().DaemonSets("").List(ctx, metav1.ListOptions{LabelSelector: announcerPods})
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

func (g gatherer) controller(ctx context.Context) diagnose.Known[diagnose.Lease] {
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

func (g gatherer) announcers(ctx context.Context) diagnose.Known[diagnose.DaemonSet] {
	d, err := g.client.AppsV1().DaemonSets(g.namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
	if err != nil {
		return known(diagnose.DaemonSet{}, fmt.Errorf("get daemonset %s/announcer: %w", g.namespace, err))
	}
	return known(diagnose.DaemonSet{Wanted: int(d.Status.DesiredNumberScheduled), Ready: int(d.Status.NumberReady), ObserveOnly: observes(d.Spec.Template)}, nil)
}

func (g gatherer) proxy(ctx context.Context) diagnose.Known[diagnose.Proxy] {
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

func (g gatherer) pods(ctx context.Context) diagnose.Known[[]diagnose.Pod] {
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
func (g gatherer) pod(p v1.Pod) diagnose.Pod {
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

// others looks for Cilium's announcements: its pods are there in any case.
func (g gatherer) others(ctx context.Context) diagnose.Known[[]string] {
	m, err := g.client.CoreV1().ConfigMaps("kube-system").Get(ctx, "cilium-config", metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return diagnose.Known[[]string]{}
	}
	if err != nil {
		return known([]string(nil), fmt.Errorf("get configmap kube-system/cilium-config: %w", err))
	}
	var found []string
	for _, key := range []string{"enable-l2-announcements", "enable-lb-ipam", "enable-bgp-control-plane"} {
		if m.Data[key] == "true" {
			found = append(found, "Cilium ("+key+")")
		}
	}
	return known(found, nil)
}

func (g gatherer) nodes(ctx context.Context, clock *clockRecorder) diagnose.Known[[]diagnose.Node] {
	all, err := g.client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return known([]diagnose.Node(nil), fmt.Errorf("list Nodes: %w", err))
	}
	leases, err := g.client.CoordinationV1().Leases(v1.NamespaceNodeLease).List(ctx, metav1.ListOptions{})
	if err != nil {
		leases = &coordination.LeaseList{}
	}
	now := clock.seen() // of the answer with the Leases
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

// apiClock is what the clock of the API server showed.
type apiClock struct {
	at   time.Time
	skew diagnose.Known[time.Duration] // ahead of ours
}

// clockRecorder takes the time from the answers of the API server. They have it by
// the second only.
type clockRecorder struct {
	mu    sync.Mutex
	clock apiClock
}

// wrap makes a client's answers known to w.
func (w *clockRecorder) wrap(next http.RoundTripper) http.RoundTripper { return dateReader{next, w} }

func (w *clockRecorder) note(date string, now time.Time) {
	at, err := http.ParseTime(date)
	if err != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clock = apiClock{at: at, skew: diagnose.Known[time.Duration]{Value: at.Sub(now)}}
}

// seen returns the last that was noted.
func (w *clockRecorder) seen() apiClock {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clock.at.IsZero() {
		return apiClock{skew: diagnose.Known[time.Duration]{Why: "the API server did not send its time"}}
	}
	return w.clock
}

// dateReader passes the date of each answer on to a clock.
type dateReader struct {
	next  http.RoundTripper
	clock *clockRecorder
}

// RoundTrip sends a request.
func (d dateReader) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := d.next.RoundTrip(r)
	if err == nil {
		d.clock.note(response.Header.Get("Date"), time.Now())
	}
	return response, err
}

// WrappedRoundTripper lets client-go cancel a request without a warning.
func (d dateReader) WrappedRoundTripper() http.RoundTripper { return d.next }

// diagnosis is the output of doctor.
type diagnosis struct {
	Verdict diagnose.Verdict `json:"verdict"` // the gravest
	Checks  []diagnose.Check `json:"checks"`
}

// examine makes all checks of a cluster. It gives what each announcer says to
// see. One that was interrupted knows nothing, and is an error.
func examine(ctx context.Context, c *cluster, see func(pageResult)) (diagnosis, error) {
	var clock clockRecorder
	client, err := c.client(clock.wrap)
	if err != nil {
		return diagnosis{}, err
	}
	if err := ping(ctx, client); err != nil {
		return diagnosis{}, err
	}
	g := gatherer{client: client, namespace: c.installed}
	var (
		facts  diagnose.Facts
		views  []diagnose.View
		plane  diagnose.ControlPlane
		traces diagnose.Known[[]diagnose.Trace]
		best   sight
	)
	together(
		func() { facts = g.facts(ctx, &clock) },
		func() { views = c.views(ctx, func(h pageResult) { best.consider(h); see(h) }) },
		func() { plane = g.controlPlane(ctx, c) },
		func() { traces = known(c.trace(ctx, sample())) },
	)
	facts.Views, facts.ControlPlane, facts.Fleet, facts.Traces = views, plane, g.fleet(ctx, best), traces
	checks := diagnose.Run(facts)
	return diagnosis{diagnose.Worst(checks), checks}, interrupted(ctx)
}

// views asks all announcers, and gives what each says to see.
func (c *cluster) views(ctx context.Context, see func(pageResult)) (views []diagnose.View) {
	collect := func(h pageResult) {
		views = append(views, view(h))
		see(h)
	}
	if a, err := c.announcers(ctx); err != nil {
		collect(pageResult{node: "any node", err: err})
	} else {
		a.all(ctx, collect)
	}
	slices.SortFunc(views, func(a, b diagnose.View) int { return cmp.Compare(a.Node, b.Node) })
	return views
}

// together runs tasks at once, so that the waits for a dead node overlap.
func together(tasks ...func()) {
	var wg sync.WaitGroup
	for _, task := range tasks {
		wg.Go(task)
	}
	wg.Wait()
}

// interrupted returns an error if nobody waits any more.
func interrupted(ctx context.Context) error {
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", ctx.Err())
	}
	return nil
}
