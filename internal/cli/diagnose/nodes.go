package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// NodesCheck is the name of the finding that lists the nodes with problems.
const NodesCheck = "nodes"

// clockSkewTolerance is how far the clocks of two nodes may differ.
const clockSkewTolerance = 5 * time.Second

// nodeProblems lists the nodes with problems. It is based on the announcers, which detect a failure
// within a second, while Kubernetes takes about a minute. The kubelets' heartbeats serve as a
// cross-check.
type nodeProblems struct {
	all []reports.Problem

	gone        []string // the announcer is missing
	unreachable []string // the announcer is missing, and the host is unreachable too
	partitioned []string // the announcer runs, but its gossip does not arrive
	waiting     []string // the announcer runs, but has not synced
}

// problemsOf finds the nodes with problems, and groups them by the kind of problem.
func problemsOf(c *model.Cluster) nodeProblems {
	n := nodeProblems{all: slices.Concat(lostAddresses(c), c.Reports.Problems(c.Now))}
	for i := range n.all {
		t := &n.all[i]
		if t.Gone {
			n.gone = append(n.gone, t.Node)
		}
		switch {
		case len(t.Partitioned) > 0:
			n.partitioned = t.Partitioned
		case t.Waiting != "":
			n.waiting = append(n.waiting, t.Node)
		case t.Cause != plan.CauseMachineSilent:
		case model.KubeletRunsSince(c.Heartbeats[t.Node], t.Since.Add(clockSkewTolerance), c.Now):
			explainUnreachableAddress(t, internalIP(c.Nodes.Value, t.Node))
		default:
			n.unreachable = append(n.unreachable, t.Node)
		}
	}
	return n
}

// Problems returns the current problems of all nodes.
func Problems(c *model.Cluster) []reports.Problem { return problemsOf(c).all }

// refusesKeys reports whether an older announcer cannot sync because the configuration has a key of
// a later release. That stalls a rollback.
func (n nodeProblems) refusesKeys() bool {
	return slices.ContainsFunc(n.all, func(t reports.Problem) bool { return t.Waiting.OldReleaseRefusesKey() })
}

// lacksPermission reports whether an announcer cannot sync because the API server denies its
// requests.
func (n nodeProblems) lacksPermission() bool {
	return slices.ContainsFunc(n.all, func(t reports.Problem) bool { return len(t.Waiting.Denied()) > 0 })
}

const restoreRBAC = "restore the announcers' RBAC objects by installing again; kubectl baremetal doctor lists what is missing under rights"

// explains reports whether the announcer on node is known to be missing, partitioned or not synced.
// Other checks then need not report the node again.
func (n nodeProblems) explains(node string) bool {
	return slices.Contains(n.gone, node) || slices.Contains(n.partitioned, node) || slices.Contains(n.waiting, node)
}

// remedy returns the advice of the first problem that has any, or "".
func (n nodeProblems) remedy() (do string) {
	for _, t := range n.all {
		do = cmp.Or(do, t.Do)
	}
	return do
}

// liveNodes returns the nodes whose announcer is running, according to gossip.
func (f facts) liveNodes() (nodes []string) {
	for _, m := range f.Reports.Plan.World.Members {
		if !m.Away {
			nodes = append(nodes, m.Name)
		}
	}
	return nodes
}

// nodes returns one finding that lists all nodes with problems, or explains why no announcer could
// be queried. It returns nil if all nodes are healthy.
func nodes(f facts) []Check {
	if f.Reports.Err != nil {
		return []Check{whyNoAnnouncer(f)}
	}
	current := slices.DeleteFunc(slices.Clone(f.problems.all), func(t reports.Problem) bool {
		return t.Unfit == plan.NotForwarding && forwardsAgain(f.Reports.Plan, f.Reports.Summaries[t.Node].Member) // see pastForwardingFaults
	})
	if len(current) == 0 {
		return nil
	}
	c := Check{NodesCheck, Warn, "", "kubectl baremetal history --since 1h shows what happened"}
	var seen []string
	for _, t := range reports.Merge(current) {
		seen = append(seen, t.Text)
		for _, node := range append([]string{t.Node}, t.Others...) {
			if differs := f.differences(node, mainLink(f.Reports.Summaries[node]).Name); differs != "" {
				seen = append(seen, differs)
			}
		}
		if t.Unannounced {
			c.Verdict = Fail
		}
	}
	c.Seen = strings.Join(seen, "\n")
	withoutAPI := slices.IndexFunc(f.problems.all, func(t reports.Problem) bool { return t.NoAPI })
	switch {
	case f.problems.remedy() != "":
		c.Do = f.problems.remedy()
	case f.problems.lacksPermission():
		c.Do = restoreRBAC
	case f.problems.refusesKeys():
		c.Verdict = Fail
		c.Do = "that announcer is of an older release than the configuration: remove the key from " + f.configSource() + " while a newer controller still runs, " +
			"or else also from " + config.AcceptedConfigMap + "; or upgrade again"
	case len(f.problems.unreachable) > 0:
		c.Do = "check power and cables of " + output.ShortList(f.problems.unreachable) + ", and that the Node's address has not changed; " + c.Do
	case withoutAPI >= 0:
		c.Do = f.announcerLog(f.problems.all[withoutAPI].Node) + " | grep 'cannot read' has the error; for Unauthorized, delete that pod, so that it gets a new token; " +
			"for forbidden, see rights in kubectl baremetal doctor"
	}
	return []Check{c}
}

// announcerLog returns the kubectl command that prints the log of the announcer on node.
func (f facts) announcerLog(node string) string {
	pod := "POD"
	for _, p := range f.PodsOf(config.AnnouncerName) {
		if p.Spec.NodeName == node {
			pod = p.Name
		}
	}
	return f.kubectl() + " logs " + shell.Quote(pod) + " -c " + config.AnnouncerName
}

// whyNoAnnouncer returns the finding for a cluster in which no announcer could be queried. It shows
// the first error, and whether the user or the announcers lack a permission.
func whyNoAnnouncer(f facts) Check {
	why, _, _ := strings.Cut(f.Reports.Err.Error(), "\n")
	switch {
	case len(f.Reports.Waiting.Denied()) > 0:
		return Check{NodesCheck, Fail, f.Reports.Err.Error(), restoreRBAC}
	case f.Reports.Forbidden:
		return unknown(NodesCheck, noAnnouncer+": "+why,
			"you need permission to list pods and to create pods/portforward in namespace "+f.Namespace+", or --announcer-url")
	}
	return unknown(NodesCheck, noAnnouncer+": "+why, "")
}

const gossipCheck = "gossip"

// gossipGaps returns a sentence for each announcer in summaries that receives no gossip from some
// of the others.
func gossipGaps(summaries []debugapi.Summary) (gaps []string) {
	for _, s := range summaries {
		var missed []string
		for i := range summaries {
			if other := summaries[i].Node; !s.Hears.Has(other) {
				missed = append(missed, other)
			}
		}
		if len(missed) > 0 {
			gaps = append(gaps, s.Node+" does not see "+output.ShortList(missed))
		}
	}
	return gaps
}

func (f facts) gossipRemedy() string {
	open := fmt.Sprintf("open port %d between all nodes, TCP and UDP", f.Reports.Snapshot.Config.Membership.Port)
	return cmp.Or(f.problems.remedy(), open) + "; the logs name refused packets"
}

// gossip checks that every announcer receives gossip from every other, and that none is in a
// minority.
func gossip(f facts) Check {
	const name = gossipCheck
	if f.Reports.Err != nil {
		return unknown(name, noAnnouncer, "")
	}
	if gaps := gossipGaps(f.summaries); len(gaps) > 0 {
		return Check{name, Fail, lines(gaps), f.gossipRemedy()}
	}
	if len(f.unread) > 0 {
		why := f.Reports.Unread[f.unread[0]]
		if len(f.unread) > 1 {
			why = f.unread[0] + ": " + why
		}
		return unknown(name, describeGossip(len(f.summaries))+"; not asked: "+list(f.unread)+" ("+why+")", "")
	}
	unexplained := func(node string) bool { return !f.problems.explains(node) }
	for _, s := range f.summaries {
		if slices.ContainsFunc(s.Outnumbered, unexplained) {
			return Check{name, Warn, s.Node + " is in a minority without announcers on " + list(s.Outnumbered), "run the DaemonSet there, or leave those Nodes out of the advertisements' nodeSelector"}
		}
	}
	return Check{name, OK, describeGossip(len(f.summaries)), ""}
}

// oneSidedGossip warns about announcers that miss each other's gossip although the nodes check
// reports no problem with them. It is only a warning, because the announcer whose plan was read
// sees all of them, so clients may well be served.
func oneSidedGossip(f facts) []Check {
	explained := func(s debugapi.Summary) bool { return f.problems.explains(s.Node) }
	gaps := gossipGaps(slices.DeleteFunc(slices.Clone(f.summaries), explained))
	if len(gaps) == 0 {
		return nil
	}
	return []Check{{gossipCheck, Warn, lines(gaps), "that is normal while an announcer starts; otherwise " + f.gossipRemedy()}}
}

func describeGossip(announcers int) string {
	return output.Count(announcers, "announcer answers", "announcers see each other")
}

// excludeLabel lists the Nodes with the label that excludes them from load balancers. An empty
// value counts too, although kubectl get nodes -L does not show it.
func excludeLabel(f facts) Check {
	const name = "exclude-label"
	if f.Nodes.Why != "" {
		return unknown(name, f.Nodes.Why, "")
	}
	able := f.linuxNodes()
	carriers := byText{}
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
		carriers.add(text, n.Name)
		if excludes, err := strconv.ParseBool(value); excludes || err != nil {
			excluded = append(excluded, n.Name)
		}
	}
	seen := fmt.Sprintf("label %s on %s", config.LabelExclude, strings.Join(carriers.sentences("%s (%s)"), ", "))
	switch {
	case len(carriers) == 0:
		return Check{name, OK, "no Node carries " + config.LabelExclude, ""}
	case f.effectiveConfig.ExcludeLabel == config.IgnoreLabel:
		return Check{name, OK, seen + "; the configuration ignores it", ""}
	case len(excluded) == 0:
		return Check{name, OK, seen + ", each with a false value, which does not count", ""}
	}
	do := "to let such a node announce: kubectl label node " + shell.Quote(excluded[0]) + " " + config.LabelExclude + "-"
	if len(excluded) == len(able) {
		return Check{name, Fail, seen + ": no Node is left to announce anything", do}
	}
	return Check{name, Warn, seen, do}
}

// linuxNodes returns the Nodes that can run an announcer.
func (f facts) linuxNodes() (nodes []*v1.Node) {
	for i := range f.Nodes.Value {
		if n := &f.Nodes.Value[i]; n.Labels[v1.LabelOSStable] != "windows" {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// drained warns about nodes that are still drained by kubectl baremetal drain.
func drained(f facts) []Check {
	var names []string
	for i := range f.Nodes.Value {
		if n := kubenode.Convert(&f.Nodes.Value[i]); n.Drain {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []Check{{"drained", Warn, output.ShortList(names) + ": drained, so other nodes get the addresses", "when the work is done: kubectl baremetal undrain " + shell.Quote(names[0])}}
}

// spread suggests a rebalance if the Service IPs are spread unevenly over the nodes. It returns nil
// while a node has a problem or is drained.
func spread(f facts) []Check {
	if len(f.summaries) == 0 || f.Reports.Plan.ObserveOnly || len(f.problems.all) > 0 || drained(f) != nil {
		return nil
	}
	steps, _ := plan.Rebalance(f.Reports.Snapshot) // if a rebalance is refused, do not suggest one
	if len(steps) == 0 {
		return nil
	}
	load := map[string]int{} // the number of IPs on each affected node
	for _, step := range steps {
		load[step.From] = 0
		load[step.To] = 0
	}
	for _, v := range f.Reports.Plan.Verdicts {
		if _, concerned := load[v.Owner]; concerned {
			load[v.Owner]++
		}
	}
	nodes := slices.Sorted(maps.Keys(load))
	byLoad := func(a, b string) int { return load[a] - load[b] }
	most, least := slices.MaxFunc(nodes, byLoad), slices.MinFunc(nodes, byLoad)
	do := "kubectl baremetal rebalance moves " + output.Addresses(len(steps))
	if slices.ContainsFunc(f.summaries, func(s debugapi.Summary) bool { return s.Datapath == nil }) {
		do += "; each move resets connections"
	}
	return []Check{{"spread", Warn, fmt.Sprintf("uneven: %s has %s, %s has %d", most, output.Addresses(load[most]), least, load[least]), do}}
}
