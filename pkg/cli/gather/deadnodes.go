package gather

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// markedAt returns when the controller marked a pod, and whether the mark still stands.
func markedAt(p v1.Pod) (time.Time, bool) {
	for _, c := range p.Status.Conditions {
		if c.Type == v1.PodReady && c.Status == v1.ConditionFalse && c.Reason == config.DeadPodReason {
			return c.LastTransitionTime.Time, true
		}
	}
	return time.Time{}, false
}

// deadNodes returns the nodes with marked pods, as far as it may read them. The events
// of the last hour say where to look, so status does not list all pods.
func (g Gatherer) deadNodes(ctx context.Context) []diagnose.DeadNode {
	events, err := g.client.CoreV1().Events(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{
		FieldSelector: "involvedObject.kind=Node,reason=" + config.ReasonNodeDead,
	})
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range events.Items {
		names = append(names, e.InvolvedObject.Name)
	}
	slices.Sort(names)
	var dead []diagnose.DeadNode
	for _, name := range slices.Compact(names) {
		pods, err := g.client.CoreV1().Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + name})
		if err != nil {
			continue
		}
		var marks []time.Time
		for _, p := range pods.Items {
			if at, marked := markedAt(p); marked {
				marks = append(marks, at)
			}
		}
		if len(marks) > 0 {
			dead = append(dead, diagnose.DeadNode{Name: name, Since: ask.Clock(slices.MinFunc(marks, time.Time.Compare), time.Now()), Pods: len(marks)})
		}
	}
	return dead
}

// marking finds out whether the controller would mark the pods of a dead node.
func (g Gatherer) marking(ctx context.Context) (m diagnose.Marking, err error) {
	if m.Off, err = g.markingOff(ctx); err != nil || m.Off != "" {
		return m, err
	}
	if m.Denied, err = g.missing(ctx, diagnose.MarkingRights(g.namespace)); err != nil {
		return m, err
	}
	pods, err := g.client.CoreV1().Pods(g.namespace).List(ctx, metav1.ListOptions{LabelSelector: config.LabelName + "=" + config.ControllerName})
	if err != nil {
		return m, fmt.Errorf("list the controller's pods: %w", err)
	}
	for _, p := range pods.Items {
		if p.Status.Phase == v1.PodRunning && p.DeletionTimestamp == nil {
			m.Replicas = append(m.Replicas, p.Spec.NodeName)
		}
	}
	return m, nil
}

// markingOff returns the flag or key that turns marking off, empty if none does.
func (g Gatherer) markingOff(ctx context.Context) (string, error) {
	d, err := g.client.AppsV1().Deployments(g.namespace).Get(ctx, config.ControllerName, metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("get deployment %s/%s: %w", g.namespace, config.ControllerName, err)
	}
	if observes(d.Spec.Template) {
		return "--observe-only", nil
	}
	if list, given := flagOf(d.Spec.Template, "controllers"); given {
		const name = "dead-node-controller"
		has := func(item string) bool { return slices.Contains(strings.Split(list, ","), item) }
		if !has(name) && (!has("*") || has("-"+name)) {
			return "--controllers", nil
		}
	}
	c, err := g.accepted(ctx)
	if c != nil && c.Nodes.DeadAfter == 0 {
		return "nodes.deadAfter", nil
	}
	return "", err
}

// MarkedPods returns the marked pods of the Service NAMESPACE/NAME, each as "POD on
// NODE". It returns none if they cannot be read.
func MarkedPods(ctx context.Context, c *cluster.Cluster, key string) []string {
	namespace, name, _ := strings.Cut(key, "/")
	client, err := c.Client()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.OptionalWithin)
	defer cancel()
	svc, err := client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil || len(svc.Spec.Selector) == 0 {
		return nil
	}
	pods, err := client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: labels.FormatLabels(svc.Spec.Selector)})
	if err != nil {
		return nil
	}
	var found []string
	for _, p := range pods.Items {
		if _, marked := markedAt(p); marked {
			found = append(found, p.Name+" on "+p.Spec.NodeName)
		}
	}
	return found
}
