package observed

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// StuckPods describes why controller or announcer pods do not run. The zero value means that no pod
// is stuck.
type StuckPods struct {
	All     bool   // the program runs nowhere
	Refusal string // the message with which the API server refuses new pods, or empty

	waitReason // of the pods that exist
}

// waitReason describes why a pod does not start.
type waitReason struct {
	Seen      string // completes a sentence such as "2 pods ..."
	Detail    string // the message from Kubernetes; may be empty
	Do        string
	Transient bool // also occurs in a healthy installation, briefly or for lack of nodes
}

// stuckControllers returns why controller pods do not run, or the zero value if none is stuck.
func stuckControllers(c *model.Cluster) StuckPods {
	stuck := stuckAmong(c.PodsOf(config.ControllerName), controllerRefusal(c.Deployment.Value))
	stuck.All = stuck.All && c.OwnPods.Why == "" && !LeaderOf(c).Leads() // it may run outside the cluster
	return stuck
}

// stuckAnnouncers returns why announcer pods do not run, or the zero value if none is stuck.
func stuckAnnouncers(c *model.Cluster) StuckPods {
	stuck := stuckAmong(c.PodsOf(config.AnnouncerName), announcerRefusal(c))
	stuck.All = stuck.All && c.Reports.Err != nil
	return stuck
}

// stuckAmong returns why some of pods do not start, and whether none of them runs. It picks the
// first permanent reason, or else the first transient one. refusal is why further pods are missing,
// or empty.
func stuckAmong(pods []*v1.Pod, refusal string) StuckPods {
	var first waitReason
	count := map[string]int{}
	runs := false
	for _, p := range pods {
		if p.Status.Phase == v1.PodFailed || p.Status.Phase == v1.PodSucceeded {
			continue
		}
		reason := waitReasonOf(p)
		if reason.Seen == "" {
			runs = runs || p.Status.Phase == v1.PodRunning
			continue
		}
		count[reason.Seen]++
		if first.Seen == "" || first.Transient && !reason.Transient {
			first = reason
		}
	}
	if first.Seen != "" {
		first.Seen = output.Count(count[first.Seen], "pod", "pods") + " " + first.Seen
	}
	hasCause := first.Seen != "" || refusal != ""
	return StuckPods{All: hasCause && !runs, Refusal: refusal, waitReason: first}
}

// pullAdvice returns the fix for an image that a node cannot pull.
func pullAdvice(image string) string {
	const loopbackRegistry = "127.0.0.1:7955/" // see scripts/lib/loopback.sh
	if strings.HasPrefix(image, loopbackRegistry) {
		return "run make deploy again, which copies the images to new nodes"
	}
	return "load the images onto every node, or install from a registry that the nodes can pull from"
}

// waitReasonOf returns why a pod is not running, with advice. It returns the zero value if the pod
// runs, or its status gives no reason.
func waitReasonOf(p *v1.Pod) waitReason {
	describe := shell.Command("kubectl -n %s describe pod %s", p.Namespace, p.Name)
	for _, c := range p.Status.Conditions {
		if c.Type == v1.PodScheduled && c.Status == v1.ConditionFalse {
			return waitReason{Seen: "cannot be scheduled", Detail: c.Message, Do: describe + " shows what the nodes lack", Transient: true}
		}
	}
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if message := capabilityError(p, c); message != "" {
			return waitReason{Seen: "cannot start, because the container runtime lacks the capability BPF", Detail: message,
				Do: "upgrade the runtime, or set the Helm value bpf=false, since only Cilium and Calico's eBPF mode need that capability; see docs/platforms.md#docker"}
		}
		waiting := c.State.Waiting
		if waiting == nil || waiting.Reason == "PodInitializing" { // an init container has the reason
			continue
		}
		r := waitReason{Seen: "cannot start", Detail: strings.TrimSuffix(waiting.Reason+": "+waiting.Message, ": "), Do: describe + " shows why"}
		switch waiting.Reason {
		case "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName":
			r.Seen = "cannot pull the image " + c.Image
			r.Do = pullAdvice(c.Image) + "; " + describe + " has the whole error"
		case "CrashLoopBackOff":
			r.Seen = "crashed, and will be restarted"
			r.Do = shell.Command("kubectl -n %s logs %s -c %s --previous", p.Namespace, p.Name, c.Name) + " shows why"
		case "ContainerCreating":
			r.Seen = "did not start yet"
			r.Transient = true
		}
		return r
	}
	return waitReason{}
}

// capabilityError returns the container runtime's error if the capability BPF keeps the container c of p
// from starting, or "". The second text is from a runtime that lacks a capability itself, as in kind.
func capabilityError(p *v1.Pod, c v1.ContainerStatus) string {
	addsBPF := slices.ContainsFunc(p.Spec.Containers, func(spec v1.Container) bool {
		s := spec.SecurityContext
		return spec.Name == c.Name && s != nil && s.Capabilities != nil && slices.Contains(s.Capabilities.Add, "BPF")
	})
	var message string
	switch waiting, last := c.State.Waiting, c.LastTerminationState.Terminated; {
	case c.State.Terminated != nil:
		message = c.State.Terminated.Message
	case waiting != nil && waiting.Reason == "CrashLoopBackOff" && last != nil:
		message = last.Message
	case waiting != nil:
		message = waiting.Message
	}
	refused := strings.Contains(message, "CAP_BPF") || strings.Contains(message, "unable to apply caps")
	if !addsBPF || !refused {
		return ""
	}
	return message
}
