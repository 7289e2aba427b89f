package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// AnnouncerPods selects the pods of the DaemonSet.
	AnnouncerPods = config.LabelName + "=" + config.AnnouncerName

	debugPort = 7958
)

// Target identifies an announcer to query.
type Target struct{ Node, address, pod string }

// A transport returns the base URL of a target's debug pages. The URL is valid until ctx is
// cancelled.
type transport interface {
	reach(ctx context.Context, t Target) (url string, err error)
}

// Announcers is a client for the debug pages of all announcers in a cluster.
type Announcers struct {
	Targets     []Target // Ready pods first, then sorted by node
	transport   transport
	idleTimeout time.Duration // how long a request may receive no data

	confirmTimeout time.Duration // the idle timeout for a node that is probably dead
}

// Lists return the objects by which announcers are found. At most one of the two is called.
type Lists struct {
	Pods  func() ([]v1.Pod, error) // of the installation; other pods may be among them
	Nodes func() ([]v1.Node, error)
}

// Announcers returns a client for the cluster's announcers. It finds them by listing their Pods or,
// with --announcer-url, the Nodes.
func (c *Cluster) Announcers(ctx context.Context) (*Announcers, error) {
	if c.hasSingleURL() {
		return c.AnnouncersIn(Lists{})
	}
	client, err := c.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return c.AnnouncersIn(Lists{
		Pods:  func() ([]v1.Pod, error) { return c.OwnPods(ctx, client) },
		Nodes: func() ([]v1.Node, error) { return Nodes(ctx, client) },
	})
}

// AnnouncersIn returns a client for the cluster's announcers. It finds them through lists, so that
// a caller that also needs the Pods or Nodes lists them only once.
func (c *Cluster) AnnouncersIn(lists Lists) (*Announcers, error) {
	a := &Announcers{idleTimeout: c.RequestTimeout(IdleTimeout), confirmTimeout: c.RequestTimeout(confirmTimeout)}
	var err error
	if c.hasSingleURL() {
		a.transport, a.Targets = direct(c.announcerURL), []Target{{}}
		return a, nil
	}
	if c.announcerURL != "" {
		a.transport = direct(c.announcerURL)
		a.Targets, err = byNodes(lists.Nodes)
		return a, err
	}
	a.transport, err = c.forwardTo(c.Namespace(), debugPort)
	if err != nil {
		return nil, err
	}
	a.Targets, err = byPods(lists.Pods, c.Namespace())
	return a, err
}

// OwnPods lists the pods of the controller and of the announcer.
func (c *Cluster) OwnPods(ctx context.Context, client kubeclient.Client) ([]v1.Pod, error) {
	selector := fmt.Sprintf("%s in (%s, %s)", config.LabelName, config.AnnouncerName, config.ControllerName)
	pods, err := client.CoreV1().Pods(c.Namespace()).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, fmt.Errorf("list our pods in namespace %s: %w", c.Namespace(), err)
	}
	return pods.Items, nil
}

// Nodes lists the Nodes, sorted by name.
func Nodes(ctx context.Context, client kubeclient.Client) ([]v1.Node, error) {
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Nodes: %w", err)
	}
	slices.SortFunc(nodes.Items, func(a, b v1.Node) int { return cmp.Compare(a.Name, b.Name) })
	return nodes.Items, nil
}

// forwardTo returns a transport that port-forwards to the given port of pods in namespace.
func (c *Cluster) forwardTo(namespace string, port int) (*portForward, error) {
	config, err := c.RESTConfig()
	if err != nil {
		return nil, err
	}
	client, err := c.Client()
	if err != nil {
		return nil, err
	}
	return &portForward{config: config, client: client, namespace: namespace, port: port}, nil
}

// AnnouncerAt returns a client for the single announcer at url.
func AnnouncerAt(url string, idleTimeout time.Duration) *Announcers {
	return &Announcers{Targets: []Target{{}}, transport: direct(url), idleTimeout: idleTimeout}
}

// OnPods returns a client that port-forwards to the given port of pods. It is for pods that are not
// announcers, but also serve HTTP on a loopback port.
func (c *Cluster) OnPods(pods []v1.Pod, namespace string, port int) (*Announcers, error) {
	forwarder, err := c.forwardTo(namespace, port)
	if err != nil {
		return nil, err
	}
	a := &Announcers{transport: forwarder, idleTimeout: c.RequestTimeout(IdleTimeout)}
	for _, pod := range pods {
		a.Targets = append(a.Targets, Target{Node: pod.Spec.NodeName, pod: pod.Name})
	}
	return a, nil
}

// byPods returns a target for each running announcer pod, the Ready ones first.
func byPods(list func() ([]v1.Pod, error), namespace string) ([]Target, error) {
	pods, err := list()
	if err != nil {
		return nil, err
	}
	var running []*v1.Pod
	for i := range pods {
		if p := &pods[i]; p.Labels[config.LabelName] == config.AnnouncerName && p.Status.Phase == v1.PodRunning {
			running = append(running, p)
		}
	}
	slices.SortFunc(running, func(a, b *v1.Pod) int {
		return cmp.Or(readyFirst(a)-readyFirst(b), cmp.Compare(a.Spec.NodeName, b.Spec.NodeName))
	})
	var targets []Target
	for _, p := range running {
		targets = append(targets, Target{p.Spec.NodeName, p.Status.HostIP, p.Name})
	}
	if len(targets) == 0 {
		return nil, fmt.Errorf("no announcer runs in namespace %s: there is no running Pod with the label %s; "+
			"see --install-namespace and --announcer-url", namespace, AnnouncerPods)
	}
	return targets, nil
}

func readyFirst(p *v1.Pod) int {
	for _, c := range p.Status.Conditions {
		if c.Type == v1.PodReady && c.Status == v1.ConditionTrue {
			return 0
		}
	}
	return 1
}

// hasSingleURL reports whether --announcer-url is set and has no {node} or {address}
// placeholder, so that it refers to a single announcer.
func (c *Cluster) hasSingleURL() bool {
	url := c.announcerURL
	return url != "" && !strings.Contains(url, "{node}") && !strings.Contains(url, "{address}")
}

// byNodes returns a target for each Node.
func byNodes(list func() ([]v1.Node, error)) ([]Target, error) {
	nodes, err := list()
	if err != nil {
		return nil, err
	}
	var targets []Target
	for _, n := range nodes {
		t := Target{Node: n.Name}
		for _, a := range n.Status.Addresses {
			if a.Type == v1.NodeInternalIP && t.address == "" {
				t.address = a.Address
			}
		}
		targets = append(targets, t)
	}
	return targets, nil
}

// direct is a transport that expands a URL template, without port-forwarding.
type direct string

func (d direct) reach(_ context.Context, t Target) (string, error) {
	address := t.address
	if strings.Contains(address, ":") {
		address = "[" + address + "]"
	}
	return strings.NewReplacer("{node}", t.Node, "{address}", address).Replace(string(d)), nil
}

// On returns the announcer on node, and whether there is one. A single announcer given by URL
// matches every node.
func (a *Announcers) On(node string) (Target, bool) {
	i := slices.IndexFunc(a.Targets, func(t Target) bool { return t.Node == node || t == Target{} })
	if i < 0 {
		return Target{}, false
	}
	return a.Targets[i], true
}

// WrapError prefixes err with the announcer that it came from, unless err already identifies it.
func (t Target) WrapError(err error) error {
	switch {
	case errors.As(err, new(query.NotSynced)):
		return err
	case t.Node == "":
		return fmt.Errorf("the announcer at --announcer-url: %w", err)
	}
	return fmt.Errorf("the announcer on %s: %w", t.Node, err)
}
