package drain

import (
	"context"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// runsNoAnnouncer reports whether node has no announcer at all, rather than one that has crashed, is
// restarting or is cut off. p is another announcer's report. In doubt, it returns false.
func runsNoAnnouncer(ctx context.Context, c *cluster.Cluster, p debugapi.Plan, node string) bool {
	s, err := p.Snapshot()
	isNode := func(m plan.Member) bool { return m.Name == node }
	if err != nil || slices.ContainsFunc(slices.Concat(s.Members, s.Awaited, s.Departed), isNode) {
		return false
	}
	client, err := c.Client()
	if err != nil {
		return false
	}
	// List the pods twice, because a rollout leaves a node without a pod for a moment.
	for _, delay := range []time.Duration{0, pollInterval} {
		time.Sleep(delay)
		pods, err := c.OwnPods(ctx, client)
		if err != nil || mayRunAnnouncer(node, pods, s) {
			return false
		}
	}
	return true
}

// mayRunAnnouncer reports whether node may have an announcer that s does not show. pods are the
// installation's pods, in any phase.
func mayRunAnnouncer(node string, pods []v1.Pod, s plan.Snapshot) bool {
	isAnnouncer := func(pod v1.Pod) bool { return pod.Labels[config.LabelName] == config.AnnouncerName }
	if !slices.ContainsFunc(pods, isAnnouncer) {
		// The announcers do not run as pods, so the gossip is the only evidence.
		return s.Confidence() != plan.Sure
	}
	return slices.ContainsFunc(pods, func(pod v1.Pod) bool { return isAnnouncer(pod) && nodeOf(pod) == node })
}

// nodeOf returns the node of a DaemonSet's pod. Until the scheduler has bound the pod, only its node
// affinity names the node.
func nodeOf(pod v1.Pod) string {
	a := pod.Spec.Affinity
	if a == nil || a.NodeAffinity == nil || a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return pod.Spec.NodeName
	}
	for _, term := range a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		for _, field := range term.MatchFields {
			namesNode := field.Key == metav1.ObjectNameField && field.Operator == v1.NodeSelectorOpIn
			if namesNode && len(field.Values) == 1 {
				return field.Values[0]
			}
		}
	}
	return pod.Spec.NodeName
}
