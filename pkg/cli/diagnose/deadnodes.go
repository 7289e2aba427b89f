package diagnose

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const deadNodesCheck = "dead-nodes"

// deadNodes lists the nodes whose pods the controller has marked not ready because the node died.
// It returns nil if there are none.
func deadNodes(obs observed.State) []finding.Finding {
	var seen []string
	alreadyReported := true // the nodes check already reports all of them
	for _, node := range slices.Sorted(maps.Keys(obs.DeclaredDead)) {
		var marks []time.Time
		for i := range obs.DeclaredDead[node] {
			if at, marked := observed.MarkedAt(&obs.DeclaredDead[node][i]); marked {
				marks = append(marks, at)
			}
		}
		if len(marks) == 0 {
			continue
		}
		alreadyReported = alreadyReported && (slices.Contains(obs.Problems.Unreachable, node) || slices.Contains(obs.Problems.Partitioned, node))
		if slices.Contains(obs.LiveNodes(), node) {
			seen = append(seen, fmt.Sprintf("%s: node is back, pods still marked not ready: %d", node, len(marks)))
			continue
		}
		since := output.Clock(slices.MinFunc(marks, time.Time.Compare), obs.Now)
		seen = append(seen, fmt.Sprintf("%s: pods marked not ready: %d, since %s, because the node does not answer", node, len(marks), since))
	}
	switch {
	case len(seen) == 0:
		return nil
	case alreadyReported:
		return []finding.Finding{finding.Pass(deadNodesCheck, strings.Join(seen, "; ")+seeNodes)}
	}
	return []finding.Finding{finding.Warning(deadNodesCheck, strings.Join(seen, "; "), "check power and cables; the kubelet makes its pods ready when it is back")}
}

// marking checks that the controller could mark a dead node's pods not ready, which removes them
// from their Services. If pods are marked now, it reports them instead.
func marking(obs observed.State) finding.Finding {
	const name, late = deadNodesCheck, "the pods of a dead node get requests until it is NotReady"
	if dead := deadNodes(obs); dead != nil {
		return dead[0]
	}
	var replicas []string
	for _, p := range obs.PodsOf(config.ControllerName) {
		if p.Status.Phase == v1.PodRunning {
			replicas = append(replicas, p.Spec.NodeName)
		}
	}
	switch nodes := finding.Distinct(replicas); {
	case obs.MarkingUnknown() != "":
		return finding.Inconclusive(name, obs.MarkingUnknown(), "")
	case obs.MarkingOff() != "":
		return finding.Pass(name, "off by "+obs.MarkingOff()+": "+late)
	case obs.Nodes.Why == "" && len(obs.Nodes.Value) < 2:
		return finding.Pass(name, "only one Node: no other node could take over")
	case len(obs.DeniedMarking.Value) > 0:
		var missing []string
		for _, r := range obs.DeniedMarking.Value {
			missing = append(missing, r.String())
		}
		return finding.Warning(name, "missing: "+strings.Join(missing, "; "),
			"install again with the Helm value nodes.markDeadPods=true or manifests/base, or set nodes.deadAfter: 0s; without these permissions "+late)
	case len(nodes) == 1:
		return finding.Warning(name, "all controllers run on "+nodes[0]+": if it dies, its pods get requests until it is NotReady",
			"run two replicas on different nodes")
	case len(obs.Nodes.Value) == 2:
		return finding.Pass(name, "no pod is marked. With two Nodes, the pods of a dead node get requests for about 15 s")
	}
	return finding.Pass(name, "no pod is marked, and the controller has permission to mark pods")
}

// deadNodeCost estimates how long requests to a node's pods would fail if the node died now. It
// returns nil if the cluster has only one node, or no active announcer was queried.
func deadNodeCost(obs observed.State) []finding.Finding {
	active := slices.DeleteFunc(slices.Clone(obs.Summaries), func(s debugapi.Summary) bool { return s.ObserveOnly })
	nodes := len(obs.LinuxNodes())
	if len(active) == 0 || nodes < 2 {
		return nil
	}
	c := finding.Finding{Name: "dead-node-cost", Verdict: finding.OK}
	if why, do := withoutAvoidance(obs, active); why == "" {
		c.Seen = "the nftables table keeps new connections away from a dead node's pods, also without a control plane" + obs.ProxyModeCaveat()
		if obs.RetriesSYNs() {
			c.Seen += ". A client's TCP connection is retried on another pod at once. Other traffic can be delayed " + untilMarked(obs, nodes)
		} else {
			c.Seen += ". Some take a second or more " + untilMarked(obs, nodes)
		}
	} else {
		effect := "requests to a dead node's pods fail "
		if obs.ServiceProxy == serviceproxy.Cilium { // it picks another pod for the client's next SYN
			effect = "new connections that are sent to a dead node's pods wait "
		}
		c.Seen, c.Do = effect+untilMarked(obs, nodes)+", and longer if the control plane dies with it. Nothing avoids those pods sooner, because "+why, do
	}
	watched := 0
	if set := obs.DaemonSet.Value; set != nil {
		watched = int(set.Status.DesiredNumberScheduled)
	}
	if watched > 0 && watched < nodes {
		c.Verdict = finding.Warn
		c.Seen = fmt.Sprintf("%d of %d Nodes run no announcer: if one of them dies, requests to its pods fail for about 50 s. On the others, %s", nodes-watched, nodes, c.Seen)
		c.Do = "run the announcer on all nodes, and choose those that announce by the advertisement's nodeSelector"
	}
	return []finding.Finding{c}
}

// untilMarked returns a phrase such as "for about 3 s": how long a dead node's pods would remain
// ready endpoints in a cluster with that many nodes.
func untilMarked(obs observed.State, nodes int) string {
	switch {
	case obs.MarkingUnknown() != "":
		return "until the pods are marked or the Node is NotReady"
	case obs.MarkingOff() != "":
		return "for about 50 s (" + obs.MarkingOff() + " disables marking pods not ready)"
	case len(obs.DeniedMarking.Value) > 0:
		return "for about 50 s (the controller has no permission to mark pods not ready)"
	case nodes == 2:
		return "for about 15 s (there are only two Nodes)"
	}
	return "for about 3 s"
}

// withoutAvoidance returns why the nftables rules would not keep new connections away from a dead
// node's pods, and the fix, if there is one. Both are empty if the rules would.
func withoutAvoidance(obs observed.State, summaries []debugapi.Summary) (why, do string) {
	if why := obs.ServiceProxy.WhyNot(serviceproxy.AvoidDeadNodes); why != "" {
		return why, ""
	}
	var off, lacking []string
	turnedOff := false
	for _, s := range summaries {
		switch d := s.Datapath; {
		case d == nil:
			off = append(off, s.Node)
		case d.Starting, d.Error != "", d.Lacks(debugapi.PartDeadNodes) != "":
			lacking = append(lacking, s.Node)
		case !d.AvoidsDeadNodes:
			turnedOff = true
		}
	}
	switch {
	case len(off) > 0:
		return "there is no nftables table on " + output.ShortList(off), installRules
	case len(lacking) > 0:
		return "that part of the nftables table does not work on " + output.ShortList(lacking), "see the check datapath"
	case turnedOff:
		return "datapath.avoidDeadNodes is false", ""
	}
	return "", ""
}
