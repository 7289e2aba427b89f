package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const deadNodesCheck = "dead-nodes"

// markedAt returns when the controller marked a pod not ready because its node died. It returns
// false if the pod is not currently marked.
func markedAt(p *v1.Pod) (time.Time, bool) {
	for _, c := range p.Status.Conditions {
		if c.Type == v1.PodReady && c.Status == v1.ConditionFalse && c.Reason == config.DeadPodReason {
			return c.LastTransitionTime.Time, true
		}
	}
	return time.Time{}, false
}

// deadNodes lists the nodes whose pods the controller has marked not ready because the node died.
// It returns nil if there are none.
func deadNodes(f facts) []Check {
	var seen []string
	alreadyReported := true // the nodes check already reports all of them
	for _, node := range slices.Sorted(maps.Keys(f.DeclaredDead)) {
		var marks []time.Time
		for i := range f.DeclaredDead[node] {
			if at, marked := markedAt(&f.DeclaredDead[node][i]); marked {
				marks = append(marks, at)
			}
		}
		if len(marks) == 0 {
			continue
		}
		alreadyReported = alreadyReported && (slices.Contains(f.problems.unreachable, node) || slices.Contains(f.problems.partitioned, node))
		if slices.Contains(f.liveNodes(), node) {
			seen = append(seen, fmt.Sprintf("%s: machine is back, pods still marked not ready: %d", node, len(marks)))
			continue
		}
		since := output.Clock(slices.MinFunc(marks, time.Time.Compare), f.Now)
		seen = append(seen, fmt.Sprintf("%s: pods marked not ready: %d, since %s, because the node does not answer", node, len(marks), since))
	}
	switch {
	case len(seen) == 0:
		return nil
	case alreadyReported:
		return []Check{{deadNodesCheck, OK, strings.Join(seen, "; ") + seeNodes, ""}}
	}
	return []Check{{deadNodesCheck, Warn, strings.Join(seen, "; "), "check power and cables; the kubelet makes its pods ready when it is back"}}
}

// markingOff returns the flag or configuration key that stops the controller from marking a dead
// node's pods not ready, or "" if none is known to be set.
func (f facts) markingOff() string {
	if f.dryRun() {
		return "--observe-only"
	}
	if f.turnsOff("dead-node-controller") {
		return "--controllers"
	}
	if c := f.Accepted.Value.Config; c.Hash != "" && c.Nodes.DeadAfter == 0 {
		return "nodes.deadAfter"
	}
	return ""
}

// markingUnknown returns why the plugin cannot determine whether the controller would mark a dead
// node's pods not ready, or "" if it can.
func (f facts) markingUnknown() string {
	switch {
	case missing(f.Deployment):
		return "there is no Deployment " + f.Namespace + "/" + config.ControllerName
	case f.markingOff() != "":
		return ""
	}
	return cmp.Or(f.Deployment.Why, f.Accepted.Why, f.DeniedMarking.Why, f.OwnPods.Why)
}

// marking checks that the controller could mark a dead node's pods not ready, which removes them
// from their Services. If pods are marked now, it reports them instead.
func marking(f facts) Check {
	const name, late = deadNodesCheck, "the pods of a dead node get requests until it is NotReady"
	if dead := deadNodes(f); dead != nil {
		return dead[0]
	}
	var replicas []string
	for _, p := range f.PodsOf(config.ControllerName) {
		if p.Status.Phase == v1.PodRunning {
			replicas = append(replicas, p.Spec.NodeName)
		}
	}
	switch nodes := distinct(replicas); {
	case f.markingUnknown() != "":
		return unknown(name, f.markingUnknown(), "")
	case f.markingOff() != "":
		return Check{name, OK, "off by " + f.markingOff() + ": " + late, ""}
	case f.Nodes.Why == "" && len(f.Nodes.Value) < 2:
		return Check{name, OK, "only one Node: no other node could serve for it", ""}
	case len(f.DeniedMarking.Value) > 0:
		var missing []string
		for _, r := range f.DeniedMarking.Value {
			missing = append(missing, r.String())
		}
		return Check{name, Warn, "missing: " + strings.Join(missing, "; "),
			"apply manifests/base or the chart, or set nodes.deadAfter: 0s; without these permissions " + late}
	case len(nodes) == 1:
		return Check{name, Warn, "all controllers run on " + nodes[0] + ": if it dies, its pods get requests until it is NotReady",
			"run two replicas, and let a second node take one"}
	case len(f.Nodes.Value) == 2:
		return Check{name, OK, "no pod is marked. With two Nodes, the pods of a dead node get requests for about 15 s", ""}
	}
	return Check{name, OK, "no pod is marked, and the controller has permission to mark pods", ""}
}
