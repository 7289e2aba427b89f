package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

// ControlPlaneCheck is the name of the finding about the control plane's virtual IP. The first line
// of its Seen contains the IP and its owner.
const ControlPlaneCheck = "control-plane"

// controlPlane checks the static pods that announce the API server's virtual IP: they must have the
// same addresses and agree on one owner, and no pool may offer the IP to Services. It returns nil if
// there are no such pods.
func controlPlane(obs observed.State) []finding.Finding {
	p := obs.ControlPlane
	if len(p.Addresses) == 0 {
		return nil
	}
	var owners, problems []string
	var answering []report.Report
	for _, node := range slices.Sorted(maps.Keys(p.Reports)) {
		r := p.Reports[node]
		if r.Why != "" {
			problems = append(problems, fmt.Sprintf("%s cannot be queried: %s", node, r.Why))
			continue
		}
		answering = append(answering, r.Value)
		if owner := r.Value.Owner; owner != "" && !slices.Contains(owners, owner) {
			owners = append(owners, owner)
		}
		for _, problem := range r.Value.Problems {
			problems = append(problems, node+": "+problem)
		}
	}
	where := "owned by " + cmp.Or(strings.Join(owners, " and "), "nobody")
	c := finding.Finding{Name: ControlPlaneCheck, Verdict: finding.OK}
	switch {
	case ControlPlaneIsDown(p):
		problems = nil // the failed queries are only a consequence
		c.Verdict, where = finding.Fail, "its static pods are not ready, and none answers"
		c.Do = shell.Command("kubectl -n %s describe pod %s", report.Namespace, p.Pods[0].Name)
		if why := whyOthersMayAnnounce(obs); why != "" {
			c.Verdict, problems = finding.Unknown, []string{"another program may announce it: " + why}
		}
	case len(answering) == 0:
		c.Verdict, c.Do, where = finding.Unknown, "on a control-plane node: curl 127.0.0.1:7961/status", "owner not known"
	case len(owners) > 1 || slices.ContainsFunc(answering, func(r report.Report) bool { return len(r.Machines) < len(answering) }):
		problems = append(problems, "the control-plane nodes do not all see each other")
		c.Verdict, c.Do = finding.Fail, "open the gossip port (7960, TCP and UDP) between them, and compare their --key-file"
	case len(owners) == 0 || len(problems) > 0:
		c.Verdict, c.Do = finding.Warn, shell.Command("kubectl -n %s logs %s", report.Namespace, report.Name+"-"+nodeToInspect(p.Reports))
	}
	if groups := addressGroups(p.ByNode); len(groups) > 1 {
		problems = slices.Insert(problems, 0, "the hosts have different addresses: "+strings.Join(groups.Sentences("%[2]s on %[1]s"), "; "))
		if c.Verdict != finding.Fail {
			c.Verdict, c.Do = finding.Warn, "give the static pod the same --address on every control-plane host"
		}
	}
	if len(p.Exposed) > 0 {
		problems = append(problems, "a Service can get "+finding.AddressList(p.Exposed)+" from a pool")
		c.Verdict, c.Do = finding.Fail, "add "+finding.AddressList(p.Exposed)+" to nodes.excludeAddresses"
	}
	c.Seen = strings.Join(append([]string{finding.AddressList(p.Addresses) + ": " + where}, problems...), "\n")
	return []finding.Finding{c}
}

// ControlPlaneIsDown reports whether the control plane's IP has static pods, of which none is Ready
// and none answers. Failed queries alone prove nothing, because the user may not be allowed to
// port-forward.
func ControlPlaneIsDown(p model.ControlPlane) bool {
	for i := range p.Pods {
		r, queried := p.Reports[p.Pods[i].Spec.NodeName]
		answers := queried && r.Why == ""
		if answers || observed.IsReady(&p.Pods[i]) {
			return false
		}
	}
	return len(p.Pods) > 0
}

// whyOthersMayAnnounce returns why a program other than the static pods may announce the control
// plane's IP, or "" if every Ready control-plane Node has a static pod. A cluster that is moving to or
// from kube-vip has Nodes without one, and may keep the mirror pods of hosts that are off.
func whyOthersMayAnnounce(obs observed.State) string {
	var lacking []string
	for i := range obs.Nodes.Value {
		n := &obs.Nodes.Value[i]
		_, isControlPlane := n.Labels["node-role.kubernetes.io/control-plane"]
		isReady := kubenode.Condition(n, v1.NodeReady) == v1.ConditionTrue
		hasPod := slices.ContainsFunc(obs.ControlPlane.Pods, func(p v1.Pod) bool { return p.Spec.NodeName == n.Name })
		if isControlPlane && isReady && !hasPod {
			lacking = append(lacking, n.Name)
		}
	}
	if len(lacking) > 0 {
		return "there is no such pod on " + output.ShortList(lacking)
	}
	return obs.Nodes.Why
}

// nodeToInspect returns the node whose static pod most likely logs the cause of a warning. It prefers
// an owner that reports a problem, because the other nodes often report only the consequences. reports
// must not be empty.
func nodeToInspect(reports map[string]model.Known[report.Report]) string {
	var owner, withProblem, unreachable string
	nodes := slices.Sorted(maps.Keys(reports))
	for _, node := range nodes {
		switch r := reports[node]; {
		case r.Why != "":
			unreachable = cmp.Or(unreachable, node)
		case len(r.Value.Problems) == 0:
		case r.Value.Owner == node:
			owner = node
		default:
			withProblem = cmp.Or(withProblem, node)
		}
	}
	return cmp.Or(owner, withProblem, unreachable, nodes[0])
}

// addressGroups groups the nodes in byNode by their addresses.
func addressGroups(byNode map[string][]netip.Addr) finding.NodesByText {
	groups := finding.NodesByText{}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		groups.Add(finding.AddressList(byNode[node]), node)
	}
	return groups
}
