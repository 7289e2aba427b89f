package observed

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The reasons with which Kubernetes reports its attempts to create a pod.
const (
	failedCreate     = "FailedCreate"
	successfulCreate = "SuccessfulCreate"
)

// controllerRefusal returns the message with which the API server refuses the pods of d, or "" if it
// does not. d may be nil.
func controllerRefusal(d *appsv1.Deployment) string {
	if d == nil {
		return ""
	}
	// Kubernetes keeps the condition of a paused Deployment, even after it has created the pods.
	if d.Spec.Paused && d.Status.UnavailableReplicas == 0 {
		return ""
	}
	for _, c := range d.Status.Conditions {
		isFailure := c.Type == appsv1.DeploymentReplicaFailure && c.Status == v1.ConditionTrue
		if isFailure && c.Reason == failedCreate {
			return c.Message
		}
	}
	return ""
}

// announcerRefusal returns the message with which the API server refuses the DaemonSet's pods, or ""
// if it does not, or the pods could not be listed.
//
// A DaemonSet has no condition for this, and its events outlive their cause by an hour. So a refusal
// counts only while a pod is missing, and none has been created since. Its age proves nothing,
// because the pause between two attempts grows to 1,000 s.
func announcerRefusal(c *model.Cluster) string {
	if !c.LacksAnnouncerPod() || c.OwnPods.Why != "" {
		return ""
	}
	refusal, found := lastAnnouncerEvent(c, failedCreate)
	if !found {
		return ""
	}

	// Pods and events complement each other: a rollout may have deleted the newer pod again, and
	// Kubernetes drops events when there are many. A creation in the same second does not count,
	// because a quota can admit one pod and refuse the next.
	refusedAt := &refusal.LastTimestamp
	creation, _ := lastAnnouncerEvent(c, successfulCreate)
	hasNewerPod := slices.ContainsFunc(c.PodsOf(config.AnnouncerName), func(p *v1.Pod) bool { return refusedAt.Before(&p.CreationTimestamp) })
	if hasNewerPod || refusedAt.Before(&creation.LastTimestamp) {
		return ""
	}
	return refusal.Message
}

// lastAnnouncerEvent returns the DaemonSet's newest event with the given reason. It ignores the
// events of an earlier installation. The DaemonSet must exist.
func lastAnnouncerEvent(c *model.Cluster, reason string) (last v1.Event, found bool) {
	events := slices.DeleteFunc(slices.Clone(c.PodCreations), func(e v1.Event) bool { return e.Reason != reason })
	return LastEvent(events, func(about v1.ObjectReference) bool {
		return about.Name == config.AnnouncerName && about.UID == c.DaemonSet.Value.UID
	})
}
