package diagnose

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// seeNodes is appended to a finding whose cause the nodes check reports.
const seeNodes = " (see nodes)"

// NodesCheck is the name of the finding that lists the nodes with problems.
const NodesCheck = "nodes"

const restoreRBAC = "restore the announcers' RBAC objects by installing again; kubectl baremetal doctor lists what is missing under rights"

// nodes returns one finding that lists all nodes with problems, or explains why no announcer could
// be queried. It returns nil if all nodes are healthy.
func nodes(obs observed.State) []finding.Finding {
	if obs.Reports.Err != nil {
		return []finding.Finding{whyNoAnnouncer(obs)}
	}
	current := slices.DeleteFunc(slices.Clone(obs.Problems.All), func(t reports.Problem) bool {
		return t.Unfit == plan.NotForwarding && observed.PassedLastProbe(obs.Reports.Plan, obs.Reports.Summaries[t.Node].Member) // see pastForwardingFaults
	})
	if len(current) == 0 {
		return nil
	}
	c := finding.Warning(NodesCheck, "", "kubectl baremetal history --since 1h shows what happened")
	var seen []string
	for _, t := range reports.Merge(current) {
		seen = append(seen, t.Text)
		for _, node := range append([]string{t.Node}, t.Others...) {
			if differs := obs.Differences(node, observed.MainLink(obs.Reports.Summaries[node]).Name); differs != "" {
				seen = append(seen, differs)
			}
		}
		if t.Unannounced {
			c.Verdict = finding.Fail
		}
	}
	c.Seen = strings.Join(seen, "\n")
	withoutAPI := slices.IndexFunc(obs.Problems.All, func(t reports.Problem) bool { return t.NoAPI })
	switch {
	case obs.Problems.Remedy() != "":
		c.Do = obs.Problems.Remedy()
	case obs.Problems.LacksPermission():
		c.Do = restoreRBAC
	case len(obs.Problems.Unreachable) > 0:
		c.Do = unreachableAdvice(obs) + "; " + c.Do
	case withoutAPI >= 0:
		c.Do = advice.AnnouncerLog(obs, obs.Problems.All[withoutAPI].Node) + " | grep 'cannot read' has the error; for Unauthorized, delete that pod, so that it gets a new token; " +
			"for forbidden, see rights in kubectl baremetal doctor"
	}
	return []finding.Finding{c}
}

// unreachableAdvice returns the advice for unreachable nodes. Such a node may have lost only its
// management interface, and still have a BGP session that no announcer can report.
func unreachableAdvice(obs observed.State) string {
	do := "check power and cables of " + output.ShortList(obs.Problems.Unreachable) + ", and that the Node's address has not changed"
	if len(obs.EffectiveConfig.BGP.Peers) == 0 {
		return do
	}
	return do + "; if such a node still has a BGP session on another interface, the router keeps sending it requests, which can fail: " +
		"shut that session down on the router (docs/bgp.md#a-peer-on-a-second-interface)"
}

// whyNoAnnouncer returns the finding for a cluster in which no announcer could be queried. It shows
// the first error, and whether the user or the announcers lack a permission.
func whyNoAnnouncer(obs observed.State) finding.Finding {
	why, _, _ := strings.Cut(obs.Reports.Err.Error(), "\n")
	switch {
	case len(obs.Reports.Waiting.Denied()) > 0:
		return finding.Failure(NodesCheck, obs.Reports.Err.Error(), restoreRBAC)
	case obs.Reports.Forbidden:
		return finding.Inconclusive(NodesCheck, finding.NoAnnouncer+": "+why,
			"you need permission to list pods and to create pods/portforward in namespace "+obs.Namespace+", or --announcer-url")
	}
	return finding.Inconclusive(NodesCheck, finding.NoAnnouncer+": "+why, "")
}

// excludeLabel lists the Nodes with the label that excludes them from load balancers. An empty
// value counts too, although kubectl get nodes -L does not show it.
func excludeLabel(obs observed.State) finding.Finding {
	const name = "exclude-label"
	if obs.Nodes.Why != "" {
		return finding.Inconclusive(name, obs.Nodes.Why, "")
	}
	able := obs.LinuxNodes()
	carriers := finding.NodesByText{}
	var excluded []string
	for _, n := range able {
		value, present := n.Labels[config.LabelExclude]
		if !present {
			continue
		}
		text := "present and empty, as kubeadm sets it"
		if value != "" {
			text = fmt.Sprintf("%q", value)
		}
		carriers.Add(text, n.Name)
		if excludes, err := strconv.ParseBool(value); excludes || err != nil {
			excluded = append(excluded, n.Name)
		}
	}
	seen := fmt.Sprintf("label %s on %s", config.LabelExclude, strings.Join(carriers.Sentences("%s (%s)"), ", "))
	switch {
	case len(carriers) == 0:
		return finding.Pass(name, "no Node carries "+config.LabelExclude)
	case obs.EffectiveConfig.ExcludeLabel == config.IgnoreLabel:
		return finding.Pass(name, seen+"; the configuration ignores it")
	case len(excluded) == 0:
		return finding.Pass(name, seen+", each with a false value, which does not count")
	}
	do := "to let such a node announce: kubectl label node " + shell.Quote(excluded[0]) + " " + config.LabelExclude + "-"
	if len(excluded) == len(able) {
		return finding.Failure(name, seen+": no Node is left to announce anything", do)
	}
	return finding.Warning(name, seen, do)
}

// drained warns about nodes that are still drained by kubectl baremetal drain.
func drained(obs observed.State) []finding.Finding {
	var names []string
	for i := range obs.Nodes.Value {
		if n := kubenode.Convert(&obs.Nodes.Value[i]); n.Drain {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	var stay []string
	for _, v := range obs.Reports.Immovable(names...) {
		stay = append(stay, v.Address.String())
	}
	state := "drained"
	if len(stay) > 0 {
		state = "drain requested, but no other node can take " + output.ShortList(stay)
	}
	return []finding.Finding{finding.Warning("drained", output.ShortList(names)+": "+state, "when the work is done: kubectl baremetal undrain "+shell.Quote(names[0]))}
}

// spread suggests a rebalance if the Service IPs are spread unevenly over the nodes. It returns nil
// while a node has a problem or is drained.
func spread(obs observed.State) []finding.Finding {
	if len(obs.Summaries) == 0 || obs.Reports.Plan.ObserveOnly || len(obs.Problems.All) > 0 || drained(obs) != nil {
		return nil
	}
	steps, _ := plan.Rebalance(obs.Reports.Snapshot) // if a rebalance is refused, do not suggest one
	if len(steps) == 0 {
		return nil
	}
	load := map[string]int{} // the number of IPs on each affected node
	for _, step := range steps {
		load[step.From] = 0
		load[step.To] = 0
	}
	for _, v := range obs.Reports.Plan.Verdicts {
		if _, concerned := load[v.Owner]; concerned {
			load[v.Owner]++
		}
	}
	nodes := slices.Sorted(maps.Keys(load))
	byLoad := func(a, b string) int { return load[a] - load[b] }
	most, least := slices.MaxFunc(nodes, byLoad), slices.MinFunc(nodes, byLoad)
	do := "kubectl baremetal rebalance moves " + output.Addresses(len(steps))
	if slices.ContainsFunc(obs.Summaries, func(s debugapi.Summary) bool { return s.Datapath == nil }) {
		do += "; each move resets connections"
	}
	return []finding.Finding{finding.Warning("spread", fmt.Sprintf("uneven: %s has %s, %s has %d", most, output.Addresses(load[most]), least, load[least]), do)}
}

// sharedInternalIPs fails if running Nodes have the same InternalIP, because announcers use it to
// reach each other. It ignores a Node whose kubelet is unreachable, which may be a stale object for
// the same host.
func sharedInternalIPs(obs observed.State) []finding.Finding {
	if obs.EffectiveConfig.Membership.Advertise != "" || !obs.AnnouncersWanted() {
		return nil
	}
	nodes := finding.NodesByText{}
	for _, n := range obs.LinuxNodes() {
		addresses := kubenode.Addresses(n, v1.NodeInternalIP)
		if len(addresses) > 0 && kubenode.Condition(n, v1.NodeReady) != v1.ConditionUnknown {
			nodes.Add(addresses[0].String(), n.Name)
		}
	}
	maps.DeleteFunc(nodes, func(_ string, names []string) bool { return len(names) < 2 })
	if len(nodes) == 0 {
		return nil
	}
	return []finding.Finding{finding.Failure("internal-ips", finding.Lines(nodes.Sentences("%s have the same InternalIP, %s, so their announcers cannot reach each other")),
		"start each kubelet with --node-ip and its own address in the nodes' LAN; desktop hypervisors give every VM the same address on its NAT interface")}
}
