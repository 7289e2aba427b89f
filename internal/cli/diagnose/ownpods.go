package diagnose

import (
	"cmp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// PodsCheck is the name of the finding that explains why our own pods do not run.
const PodsCheck = "pods"

// stuckPods describes why controller or announcer pods do not run. The zero value means that no pod
// is stuck.
type stuckPods struct {
	all bool // the program runs nowhere
	waitReason
}

// waitReason describes why a pod does not start.
type waitReason struct {
	seen      string // completes a sentence such as "2 pods ..."
	detail    string // the message from Kubernetes; may be empty
	do        string
	transient bool // also occurs in a healthy installation, briefly or for lack of nodes
}

// ownPods reports controller and announcer pods that cannot start, and fails if either program runs
// nowhere. It returns nil if no pod is stuck.
func ownPods(f facts) []Check {
	c := Check{Name: PodsCheck, Verdict: Warn}
	var seen []string
	for _, p := range []struct{ program, word string }{{config.ControllerName, "controller"}, {config.AnnouncerName, "announcer"}} {
		stuck := f.stuckPods[p.program]
		switch {
		case stuck.all:
			c.Verdict = Fail
			seen = append(seen, "no "+p.word+" runs: "+stuck.seen)
		case stuck.seen != "" && !stuck.transient:
			seen = append(seen, p.word+": "+stuck.seen)
		default:
			continue
		}
		if stuck.detail != "" {
			seen = append(seen, "  "+stuck.detail)
		}
		c.Do = cmp.Or(c.Do, stuck.do)
	}
	if len(seen) == 0 {
		return nil
	}
	c.Seen = strings.Join(seen, "\n")
	return []Check{c}
}

// stuckControllers returns why controller pods do not run, or the zero value if none is stuck.
func stuckControllers(c *model.Cluster) stuckPods {
	stuck := stuckAmong(c.PodsOf(config.ControllerName))
	if d := c.Deployment.Value; d != nil && c.OwnPods.Why == "" && len(c.PodsOf(config.ControllerName)) == 0 {
		for _, condition := range d.Status.Conditions {
			if condition.Type == appsv1.DeploymentReplicaFailure && condition.Status == v1.ConditionTrue {
				stuck = notCreated(c.Namespace, "deployment/"+config.ControllerName, condition.Message)
			}
		}
	}
	stuck.all = stuck.all && !leaderOf(c).leads() // it may run outside the cluster
	return stuck
}

// stuckAnnouncers returns why announcer pods do not run, or the zero value if none is stuck.
func stuckAnnouncers(c *model.Cluster) stuckPods {
	stuck := stuckAmong(c.PodsOf(config.AnnouncerName))
	for _, e := range c.NotCreated {
		if e.InvolvedObject.Name == config.AnnouncerName {
			stuck = notCreated(c.Namespace, "daemonset/"+config.AnnouncerName, e.Message)
		}
	}
	stuck.all = stuck.all && c.Reports.Err != nil
	return stuck
}

// notCreated describes a workload, given as KIND/NAME, whose pods the API server has rejected with
// message.
func notCreated(namespace, workload, message string) stuckPods {
	return stuckPods{all: true, waitReason: waitReason{
		seen: "its pods cannot be created", detail: message,
		do: "allow them: a quota, an admission rule or the namespace's Pod Security level refuses them; " +
			shell.Command("kubectl -n %s describe %s", namespace, workload) + " has more",
	}}
}

// stuckAmong returns why some of pods do not start, and whether none of them runs. It picks the
// first permanent reason, or else the first transient one.
func stuckAmong(pods []*v1.Pod) stuckPods {
	var first waitReason
	count := map[string]int{}
	runs := false
	for _, p := range pods {
		if p.Status.Phase == v1.PodFailed || p.Status.Phase == v1.PodSucceeded {
			continue
		}
		reason := waitReasonOf(p)
		if reason.seen == "" {
			runs = runs || p.Status.Phase == v1.PodRunning
			continue
		}
		count[reason.seen]++
		if first.seen == "" || first.transient && !reason.transient {
			first = reason
		}
	}
	if first.seen == "" {
		return stuckPods{}
	}
	first.seen = output.Count(count[first.seen], "pod", "pods") + " " + first.seen
	return stuckPods{all: !runs, waitReason: first}
}

// waitReasonOf returns why a pod is not running, with advice. It returns the zero value if the pod
// runs, or its status gives no reason.
func waitReasonOf(p *v1.Pod) waitReason {
	describe := shell.Command("kubectl -n %s describe pod %s", p.Namespace, p.Name)
	for _, c := range p.Status.Conditions {
		if c.Type == v1.PodScheduled && c.Status == v1.ConditionFalse {
			return waitReason{seen: "cannot be scheduled", detail: c.Message, do: describe + " says what the nodes lack", transient: true}
		}
	}
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		waiting := c.State.Waiting
		if waiting == nil || waiting.Reason == "PodInitializing" { // an init container has the reason
			continue
		}
		r := waitReason{seen: "cannot start", detail: strings.TrimSuffix(waiting.Reason+": "+waiting.Message, ": "), do: describe + " says why"}
		switch waiting.Reason {
		case "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName":
			r.seen = "cannot pull the image " + c.Image
			r.do = "load the images onto every node, or install with those of a registry that the nodes can pull from; " + describe + " has the whole error"
		case "CrashLoopBackOff":
			r.seen = "crashed, and will be restarted"
			r.do = shell.Command("kubectl -n %s logs %s -c %s --previous", p.Namespace, p.Name, c.Name) + " says why"
		case "ContainerCreating":
			r.seen = "did not start yet"
			r.transient = true
		}
		return r
	}
	return waitReason{}
}

// WhyNoAnnouncer returns an error that explains why no announcer could be queried, or nil if one
// could. It prefers a root cause, such as pods that cannot start, to the request's error.
func WhyNoAnnouncer(c *model.Cluster) error {
	if pods := ownPods(factsOf(c)); c.Reports.Err != nil && Worst(pods) == Fail {
		return asError(pods[0])
	}
	return c.Reports.Err
}
