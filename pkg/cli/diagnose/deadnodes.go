package diagnose

import (
	"fmt"
	"slices"
	"strings"
)

// A DeadNode is one whose pods the controller has marked, and that are still marked.
type DeadNode struct {
	Name  string
	Since string // the time of the first mark, in words
	Pods  int
}

// Marking is what the marking of pods on dead nodes depends on.
type Marking struct {
	Off      string   // what turns it off; empty: it is on
	Denied   []Right  // of MarkingRights
	Replicas []string // the node of each running controller
}

// MarkingRights returns what the controller needs for dead nodes besides Rights.
func MarkingRights(namespace string) []Right {
	const ccm, manifests = "ccm-baremetal", "manifests/base"
	return []Right{
		{ccm, "list", "", "pods", "", "", manifests},
		{ccm, "patch", "", "pods/status", "", "", manifests},
		{ccm, "list", "discovery.k8s.io", "endpointslices", "", "", manifests},
		{ccm, "get", "coordination.k8s.io", "leases", "", "", manifests},
		{ccm, "list", "", "secrets", "ccm-baremetal-gossip", namespace, manifests},
		{ccm, "watch", "", "secrets", "ccm-baremetal-gossip", namespace, manifests},
		{ccm, "create", "", "pods/eviction", "", namespace, manifests},
	}
}

const deadNodesCheck = "dead-nodes"

// deadNodes names the machines that are dead now. It returns no check if none is known to be.
func deadNodes(f Facts) []Check {
	var seen []string
	told := true // by the check of the nodes
	for _, n := range f.DeadNodes {
		told = told && slices.Contains(slices.Concat(f.Fleet.Value.Silent, f.Fleet.Value.Apart), n.Name)
		if slices.Contains(f.Fleet.Value.Live, n.Name) {
			seen = append(seen, fmt.Sprintf("%s: machine is back, pods still marked not ready: %d", n.Name, n.Pods))
			continue
		}
		seen = append(seen, fmt.Sprintf("%s: pods marked not ready: %d, since %s, because the node does not answer", n.Name, n.Pods, n.Since))
	}
	if len(seen) == 0 {
		return nil
	}
	if told {
		return []Check{{deadNodesCheck, OK, strings.Join(seen, "; ") + seeNodes, ""}}
	}
	return []Check{{deadNodesCheck, Warn, strings.Join(seen, "; "), "check power and cables; the kubelet makes its pods ready when it is back"}}
}

// marking says whether the pods of a dead node would leave Services.
func marking(f Facts) Check {
	const name, late = deadNodesCheck, "the pods of a dead node get requests until it is NotReady"
	if dead := deadNodes(f); dead != nil {
		return dead[0]
	}
	m := f.Marking.Value
	switch nodes := slices.Compact(slices.Sorted(slices.Values(m.Replicas))); {
	case f.Marking.Why != "":
		return unknown(name, f.Marking.Why, "")
	case m.Off != "":
		return Check{name, OK, "off by " + m.Off + ": " + late, ""}
	case f.Nodes.Why == "" && len(f.Nodes.Value) < 2:
		return Check{name, OK, "only one Node: no other node could serve for it", ""}
	case len(m.Denied) > 0:
		var missing []string
		for _, r := range m.Denied {
			missing = append(missing, r.String())
		}
		return Check{name, Warn, "missing: " + strings.Join(missing, "; "),
			"apply manifests/base or the chart, or set nodes.deadAfter: 0s; without these rights " + late}
	case len(nodes) == 1:
		return Check{name, Warn, "all controllers run on " + nodes[0] + ": if it dies, its pods get requests until it is NotReady",
			"run two replicas, and let a second node take one"}
	case len(f.Nodes.Value) == 2:
		return Check{name, OK, "no pod is marked. With two Nodes, the pods of a dead node get requests for about 15 s", ""}
	}
	return Check{name, OK, "no pod is marked, and the controller has the rights to mark", ""}
}
