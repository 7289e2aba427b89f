package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// announcerPods selects the pods of the DaemonSet.
	announcerPods = config.LabelName + "=" + config.AnnouncerName

	debugPort = 7958
)

// target is an announcer that can be asked.
type target struct{ node, address, pod string }

// A transport returns the URL of a target's pages. It is valid until ctx ends.
type transport interface {
	reach(ctx context.Context, t target) (url string, err error)
}

// announcers are all announcers of a cluster.
type announcers struct {
	targets  []target // by node, those that are Ready first
	way      transport
	patience time.Duration // for how long one may be silent
}

// announcers finds them by their Pods or, with --announcer-url, by the Nodes.
func (c *cluster) announcers(ctx context.Context) (*announcers, error) {
	client, err := c.Client()
	if err != nil {
		return nil, err
	}
	a := &announcers{patience: c.patience(silentAfter)}
	if c.announcerURL != "" {
		a.way = direct(c.announcerURL)
		a.targets, err = byNodes(ctx, client, c.announcerURL)
		return a, err
	}
	config, err := c.config()
	if err != nil {
		return nil, err
	}
	a.way = &forward{config: config, client: client, namespace: c.installed, port: debugPort}
	a.targets, err = byPods(ctx, client, c.installed)
	return a, err
}

func byPods(ctx context.Context, client kubernetes.Interface, namespace string) ([]target, error) {
	pods, err := client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: announcerPods})
	if err != nil {
		return nil, fmt.Errorf("list the pods of the announcers: %w", err)
	}
	slices.SortFunc(pods.Items, func(a, b v1.Pod) int {
		return cmp.Or(readyFirst(a)-readyFirst(b), cmp.Compare(a.Spec.NodeName, b.Spec.NodeName))
	})
	var targets []target
	for _, p := range pods.Items {
		if p.Status.Phase == v1.PodRunning {
			targets = append(targets, target{p.Spec.NodeName, p.Status.HostIP, p.Name})
		}
	}
	if len(targets) == 0 {
		return nil, fmt.Errorf("no announcer runs in namespace %s: there is no running Pod with the label %s; "+
			"see --install-namespace and --announcer-url", namespace, announcerPods)
	}
	return targets, nil
}

func readyFirst(p v1.Pod) int {
	for _, c := range p.Status.Conditions {
		if c.Type == v1.PodReady && c.Status == v1.ConditionTrue {
			return 0
		}
	}
	return 1
}

// byNodes returns a target for each Node. A URL that names none is that of one
// announcer, which says itself where it is.
func byNodes(ctx context.Context, client kubernetes.Interface, url string) ([]target, error) {
	if !strings.Contains(url, "{node}") && !strings.Contains(url, "{address}") {
		return []target{{}}, nil
	}
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Nodes: %w", err)
	}
	var targets []target
	for _, n := range nodes.Items {
		t := target{node: n.Name}
		for _, a := range n.Status.Addresses {
			if a.Type == v1.NodeInternalIP && t.address == "" {
				t.address = a.Address
			}
		}
		targets = append(targets, t)
	}
	slices.SortFunc(targets, func(a, b target) int { return cmp.Compare(a.node, b.node) })
	return targets, nil
}

// direct reaches announcers by a URL of their own.
type direct string

func (d direct) reach(_ context.Context, t target) (string, error) {
	address := t.address
	if strings.Contains(address, ":") {
		address = "[" + address + "]"
	}
	return strings.NewReplacer("{node}", t.node, "{address}", address).Replace(string(d)), nil
}

// on returns the announcer on a node. A URL that names no node stands for any.
func (a *announcers) on(node string) (target, bool) {
	i := slices.IndexFunc(a.targets, func(t target) bool { return t.node == node || t == target{} })
	if i < 0 {
		return target{}, false
	}
	return a.targets[i], true
}

// blame says which announcer an error is about.
func (t target) blame(err error) error {
	return fmt.Errorf("the announcer on %s: %w", cmp.Or(t.node, "that node"), err)
}
