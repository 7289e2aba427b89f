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

// PodsCheck is the name of the check that says why our own pods do not run.
const PodsCheck = "pods"

// stuckPods says why pods of one of our programs do not run. The zero value stands for none.
type stuckPods struct {
	all bool // the program runs nowhere
	waitReason
}

// waitReason is why pods wait.
type waitReason struct {
	seen      string // continues "2 pods"
	detail    string // what Kubernetes says; may be empty
	do        string
	transient bool // a sound installation has such pods too, for a moment or for lack of nodes
}

// ownPods returns no check unless pods of ours wait.
func ownPods(f facts) []Check {
	c := Check{Name: PodsCheck, Verdict: Warn}
	var seen []string
	for _, p := range []struct{ program, word string }{{config.ControllerName, "controller"}, {config.AnnouncerName, "announcer"}} {
		stuck := f.stuck[p.program]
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

// stuckControllers says why pods of the controller do not run.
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

// stuckAnnouncers says why pods of the announcer do not run.
func stuckAnnouncers(c *model.Cluster) stuckPods {
	stuck := stuckAmong(c.PodsOf(config.AnnouncerName))
	for _, e := range c.NotCreated {
		if e.InvolvedObject.Name == config.AnnouncerName {
			stuck = notCreated(c.Namespace, "daemonset/"+config.AnnouncerName, e.Message)
		}
	}
	stuck.all = stuck.all && c.Fleet.Err != nil
	return stuck
}

// notCreated is for a workload whose pods the API server refuses.
func notCreated(namespace, workload, message string) stuckPods {
	return stuckPods{all: true, waitReason: waitReason{
		seen: "its pods cannot be created", detail: message,
		do: "allow them: a quota, an admission rule or the namespace's Pod Security level refuses them; " +
			shell.Command("kubectl -n %s describe %s", namespace, workload) + " has more",
	}}
}

// stuckAmong returns the first reason that will not pass by itself, or else the first of all.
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

// waitReasonOf returns the zero value for a pod that does not wait, or does not say why.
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

// WhyNoAnnouncer returns the first cause for which no announcer could be asked, nil if one could.
func WhyNoAnnouncer(c *model.Cluster) error {
	if pods := ownPods(factsOf(c)); c.Fleet.Err != nil && Worst(pods) == Fail {
		return asError(pods[0])
	}
	return c.Fleet.Err
}
