package gather

import (
	"context"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// nodes reads the Nodes and, if some are uninitialized, the events that explain why.
func (rd reading) nodes(ctx context.Context) {
	rd.m.Nodes = model.KnownIf(rd.lists.Nodes())
	if slices.ContainsFunc(rd.m.Nodes.Value, model.IsUninitialized) {
		rd.m.NotInitialized = rd.events(ctx, metav1.NamespaceDefault, "Node", config.ReasonNotInitialized)
	}
}

// heartbeats reads the kubelets' Leases, and the API server's clock with them.
func (rd reading) heartbeats(ctx context.Context) {
	rd.m.Heartbeats = map[string]time.Time{}
	leases, err := rd.client.CoordinationV1().Leases(v1.NamespaceNodeLease).List(ctx, metav1.ListOptions{})
	rd.m.APIClock = rd.clock.seen()
	if err != nil {
		return
	}
	for _, l := range leases.Items {
		if l.Spec.RenewTime != nil {
			rd.m.Heartbeats[l.Name] = l.Spec.RenewTime.Time
		}
	}
}

// KubeletRunsSince reports whether the kubelet on node has renewed its Lease after since and within
// the last minute. It returns false if the Lease cannot be read.
func KubeletRunsSince(ctx context.Context, client kubeclient.Client, node string, since time.Time) bool {
	l, err := client.CoordinationV1().Leases(v1.NamespaceNodeLease).Get(ctx, node, metav1.GetOptions{})
	return err == nil && l.Spec.RenewTime != nil && model.KubeletRunsSince(l.Spec.RenewTime.Time, since, time.Now())
}

// declaredDead reads the pods on the nodes that the controller has recently declared dead. It finds
// these nodes in the last hour's events, so that status need not list all pods.
func (rd reading) declaredDead(ctx context.Context) {
	rd.m.DeclaredDead = map[string][]v1.Pod{}
	for _, e := range rd.events(ctx, metav1.NamespaceDefault, "Node", config.ReasonNodeDead) {
		node := e.InvolvedObject.Name
		if _, read := rd.m.DeclaredDead[node]; read {
			continue
		}
		if pods, err := rd.client.CoreV1().Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node}); err == nil {
			rd.m.DeclaredDead[node] = pods.Items
		}
	}
}
