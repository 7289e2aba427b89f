package diagnose

import (
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/datapath/decide"
)

// avoidsNodes reports whether the nftables rules keep a Service's new connections away from its pods on
// all the given dead nodes. If they do not, whyNot is the reason, where one is known.
func (f facts) avoidsNodes(service string, nodes []string) (whyNot string, avoids bool) {
	outcomes := f.Reports.Plan.Datapath.OnDeadNodes(service)
	if len(outcomes) == 0 {
		return "", false
	}
	if why := f.serviceProxy.WhyNot(serviceproxy.AvoidDeadNodes); why != "" {
		return why, false
	}
	for _, node := range nodes {
		if outcome := outcomes[node]; outcome != decide.Protected {
			return outcome.Why(), false // empty if the rules have no entry for the node
		}
	}
	return "", true
}

// retriesSYNs reports whether every announcer retries a SYN to a dead node's pod at once.
func (f facts) retriesSYNs() bool {
	onlyDrops := func(s debugapi.Summary) bool { return !s.ObserveOnly && (s.Datapath == nil || !s.Datapath.RetriesSYNs) }
	return len(f.summaries) > 0 && !slices.ContainsFunc(f.summaries, onlyDrops)
}

// proxyModeCaveat returns a parenthesis to append to a statement that is true only in kube-proxy's
// iptables and nftables modes. It returns "" if one of these modes is known to be in use.
func (f facts) proxyModeCaveat() string {
	if f.serviceProxy == serviceproxy.IPTables || f.serviceProxy == serviceproxy.NFTables {
		return ""
	}
	return " (if kube-proxy runs in nftables or iptables mode)"
}

// deadNodeCost estimates how long requests to a node's pods would fail if the node died now. It
// returns nil if the cluster has only one node, or no active announcer was queried.
func deadNodeCost(f facts) []Check {
	active := slices.DeleteFunc(slices.Clone(f.summaries), func(s debugapi.Summary) bool { return s.ObserveOnly })
	nodes := len(f.linuxNodes())
	if len(active) == 0 || nodes < 2 {
		return nil
	}
	c := Check{Name: "dead-node-cost", Verdict: OK}
	if why, do := withoutAvoidance(f, active); why == "" {
		c.Seen = "the nftables table keeps new connections away from a dead node's pods, also without a control plane" + f.proxyModeCaveat()
		if f.retriesSYNs() {
			c.Seen += ". A client's TCP connection is retried on another pod at once. Other traffic can be delayed " + untilMarked(f, nodes)
		} else {
			c.Seen += ". Some take a second or more " + untilMarked(f, nodes)
		}
	} else {
		c.Seen, c.Do = "requests to a dead node's pods fail "+untilMarked(f, nodes)+", and longer if the control plane dies with it. Nothing avoids those pods sooner, because "+why, do
	}
	watched := 0
	if set := f.DaemonSet.Value; set != nil {
		watched = int(set.Status.DesiredNumberScheduled)
	}
	if watched > 0 && watched < nodes {
		c.Verdict = Warn
		c.Seen = fmt.Sprintf("%d of %d Nodes run no announcer: if one of them dies, requests to its pods fail for about 50 s. On the others, %s", nodes-watched, nodes, c.Seen)
		c.Do = "run the announcer on all nodes, and choose those that announce by the advertisement's nodeSelector"
	}
	return []Check{c}
}

// untilMarked returns a phrase such as "for about 3 s": how long a dead node's pods would remain
// ready endpoints in a cluster with that many nodes.
func untilMarked(f facts, nodes int) string {
	switch {
	case f.markingUnknown() != "":
		return "until the pods are marked or the Node is NotReady"
	case f.markingOff() != "":
		return "for about 50 s (" + f.markingOff() + " turns marks off)"
	case len(f.DeniedMarking.Value) > 0:
		return "for about 50 s (the controller may not mark pods)"
	case nodes == 2:
		return "for about 15 s (there are only two Nodes)"
	}
	return "for about 3 s"
}

// withoutAvoidance returns why the nftables rules would not keep new connections away from a dead
// node's pods, and the fix, if there is one. Both are empty if the rules would.
func withoutAvoidance(f facts, summaries []debugapi.Summary) (why, do string) {
	if why := f.serviceProxy.WhyNot(serviceproxy.AvoidDeadNodes); why != "" {
		return why, ""
	}
	var off, lacking []string
	turnedOff := false
	for _, s := range summaries {
		switch d := s.Datapath; {
		case d == nil:
			off = append(off, s.Node)
		case d.Error != "" || d.Lacks(debugapi.PartDeadNodes) != "":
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
		return "datapath.avoidDeadNodes is false, or an announcer is older than that key", ""
	}
	return "", ""
}
