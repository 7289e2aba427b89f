package reports

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// removedThreshold is the time after which a stopped announcer on a Ready Node counts as removed on
// purpose.
const removedThreshold = time.Hour

// Problem describes a problem of one node.
type Problem struct {
	Node string
	Text string // a sentence that begins with the node's name

	Gone        bool       // it has no announcer
	Cause       plan.Cause // why the announcer is gone, if known
	Since       time.Time  // since when, if known
	Unannounced bool       // one of its former IPs is not announced

	Partitioned []string    // the nodes whose announcer runs, but is cut off from gossip
	Unfit       plan.Reason // why it ranks below other nodes
	NoAPI       bool        // its announcer cannot read from the API server
	Waiting     Waiting     // why its announcer has not synced
	Do          string      // specific advice, if any

	Others []string // further nodes with the same problem; set by Merge

	state string // Text without the node's name, if other nodes can share it
}

// inState returns a problem with the text "NODE: STATE", which Merge can combine with other nodes
// in the same state.
func inState(node, state string) Problem {
	return Problem{Node: node, Text: node + ": " + state, state: state}
}

// Merge combines problems that differ only in their node. The result keeps the first node's fields,
// and its Text lists all the nodes.
func Merge(problems []Problem) (merged []Problem) {
	nodes := map[string][]string{}
	for _, t := range problems {
		if t.state == "" || nodes[t.state] == nil {
			merged = append(merged, t)
		}
		nodes[t.state] = append(nodes[t.state], t.Node)
	}
	for i, t := range merged {
		if t.state != "" {
			merged[i].Text = output.ShortList(nodes[t.state]) + ": " + t.state
			merged[i].Others = nodes[t.state][1:]
		}
	}
	return merged
}

// Problems returns the problems of all nodes: first partitioned and unsynced announcers, then
// missing announcers, then unhealthy nodes. Times are formatted in the time zone of now.
func (set Set) Problems(now time.Time) []Problem {
	var out []Problem
	reported := map[string]bool{} // a node's own report takes precedence over the plan
	if partitioned := set.Partitioned(); len(partitioned) > 0 {
		out = append(out, set.partition(partitioned))
		reported[set.Plan.World.Node] = true
		for _, node := range partitioned {
			reported[node] = true
		}
	}
	for _, node := range slices.Sorted(maps.Keys(set.Summaries)) {
		if why := Waiting(set.Summaries[node].Waiting); why != "" {
			t := inState(node, "the announcer runs, but has not synced: "+why.String())
			t.Waiting = why
			out = append(out, t)
			reported[node] = true
		}
	}
	byPlan := slices.Concat(set.isolation(), set.missingAnnouncers(now), set.unfitMembers())
	return append(out, slices.DeleteFunc(byPlan, func(t Problem) bool { return reported[t.Node] })...)
}

// isolation returns a problem if the announcer that served the plan receives no gossip from any
// other, so that its view may be wrong.
func (set Set) isolation() []Problem {
	if !set.Snapshot.Confidence().HearsNobody() {
		return nil
	}
	return []Problem{{Node: set.Snapshot.Node, Text: set.Snapshot.Node + ": reaches no other announcer and may be cut off; this is its view"}}
}

// missingAnnouncers returns a problem for each node whose announcer is missing, unless it appears
// to have been removed on purpose.
func (set Set) missingAnnouncers(now time.Time) (out []Problem) {
	p := set.Plan
	for _, n := range p.World.Nodes {
		i := slices.IndexFunc(p.Outages, func(o debugapi.Outage) bool { return o.Node == n.Name })
		switch {
		case i >= 0 && n.Ready && p.Outages[i].Cause == plan.CauseAnnouncerStopped && now.Sub(p.Outages[i].Since) > removedThreshold:
		case i >= 0:
			out = append(out, outage(p, p.Outages[i], now))
		case !n.Ready && !slices.ContainsFunc(p.World.Members, func(m plan.Member) bool { return m.Name == n.Name }):
			out = append(out, Problem{Node: n.Name, Gone: true, Text: n.Name + ": no announcer, and its Node is not Ready"})
		}
	}
	return out
}

// unfitMembers returns a problem for each node whose announcer runs, but which is unhealthy, ranks
// lower for an IP because of a fault, or cannot read from the API server.
func (set Set) unfitMembers() (out []Problem) {
	behind := map[string]string{} // why a node ranks behind others, for its first such address
	for _, v := range set.Plan.Verdicts {
		for node, why := range v.Behind {
			if why != plan.Settling && why != plan.Draining && behind[node] == "" {
				behind[node] = fmt.Sprintf("%s, for %s", DescribeReason(why, ""), v.Address)
			}
		}
	}
	for _, m := range set.Plan.World.Members {
		switch {
		case m.Away:
		case m.Unfit != "":
			t := inState(m.Name, DescribeReason(m.Unfit, ""))
			t.Unfit = m.Unfit
			out = append(out, t)
		case m.NoAPI:
			t := inState(m.Name, "the announcer cannot read from the API server, which is unreachable from there or refuses its requests")
			t.NoAPI = true
			out = append(out, t)
		case behind[m.Name] != "":
			out = append(out, inState(m.Name, behind[m.Name]))
		}
	}
	return out
}

// outage describes a node's outage: its cause, its start, and what has happened to the node's IPs.
func outage(p debugapi.Plan, o debugapi.Outage, now time.Time) Problem {
	if o.Since.After(now) { // the announcer's clock is fast
		o.Since = now
	}
	t := Problem{Node: o.Node, Gone: true, Cause: o.Cause, Since: o.Since}
	t.Text = fmt.Sprintf("%s: %s since %s", o.Node, o.Cause, output.Clock(o.Since, now))
	owners, standIns := map[string]bool{}, map[string]bool{}
	moved, kept, unannounced := 0, 0, 0
	for _, v := range p.Verdicts {
		switch lost := slices.Contains(o.Addresses, v.Address); {
		case v.Owner == o.Node && v.StandIn != "":
			kept++
			standIns[v.StandIn] = true
		case lost && v.Owner != "":
			moved++
			owners[v.Owner] = true
		case lost:
			unannounced++
		}
	}
	names := func(nodes map[string]bool) string { return output.ShortList(slices.Sorted(maps.Keys(nodes))) }
	if kept > 0 {
		t.Text += fmt.Sprintf("; the node keeps %s (stand-in: %s)", output.Addresses(kept), names(standIns))
	}
	t.Unannounced = unannounced > 0
	switch {
	case t.Unannounced && moved > 0:
		t.Text += fmt.Sprintf("; of its %d addresses no node announces %d, and %s on %s", unannounced+moved, unannounced, output.Count(moved, "is", "are"), names(owners))
	case t.Unannounced:
		t.Text += "; no node announces its " + output.Addresses(unannounced)
	case moved > 0:
		t.Text += fmt.Sprintf("; its %s on %s", output.Count(moved, "address is", "addresses are"), names(owners))
	}
	return t
}

// partition describes a network partition between the partitioned nodes and the rest, and its
// effect on the Service IPs.
func (set Set) partition(partitioned []string) Problem {
	t := Problem{Node: partitioned[0], Partitioned: partitioned}
	port := set.Snapshot.Config.Membership.Port
	here := set.active()
	t.Text = fmt.Sprintf("%s: cut off from %s; the announcers run, but cannot reach each other", output.ShortList(partitioned), output.ShortList(here))
	if len(here) == 1 {
		t.Text = output.ShortList(slices.Sorted(slices.Values(append(here, partitioned...)))) + ": the announcers run, but cannot reach each other"
	}
	if slices.ContainsFunc(set.Plan.Outages, func(o debugapi.Outage) bool {
		return o.Cause == plan.CauseMachineSilent && slices.Contains(partitioned, o.Node)
	}) {
		t.Text += fmt.Sprintf(": neither port %d nor ping gets through", port)
		t.Do = "check the network and the firewalls between these nodes"
	} else {
		t.Text += fmt.Sprintf(" on port %d", port)
		t.Do = fmt.Sprintf("open port %d, TCP and UDP, between all nodes, unless their logs say 'refused a gossip packet': then their keys differ. "+
			"Until then a failover is not reliable", port)
	}
	var partitionEffect string
	partitionEffect, t.Unannounced = set.partitionEffect()
	t.Text += partitionEffect
	return t
}

// partitionEffect returns a clause for the description of a partition, which lists the IPs that no
// node announces or that several do. unannounced is true if some IP is certainly not announced.
func (set Set) partitionEffect() (text string, unannounced bool) {
	var elected []netip.Addr
	for _, s := range set.Summaries {
		elected = append(elected, s.Elected...)
	}
	slices.SortFunc(elected, netip.Addr.Compare)
	var none, several []string
	for _, address := range slices.Compact(elected) {
		switch n := len(set.Responders(address)); {
		case n == 0:
			none = append(none, address.String())
		case n > 1:
			several = append(several, address.String())
		}
	}
	if len(elected) > 0 && len(none)+len(several) == 0 {
		return "; each address is still announced by one node", false
	}
	unannounced = len(none) > 0 && set.Complete()
	if unannounced {
		text = "; no node announces " + output.ShortList(none)
	}
	if len(several) > 0 {
		text += "; several nodes announce " + output.ShortList(several)
	}
	return text, unannounced
}

// DescribeReason formats r as "REASON (MEANING: NOTE)". note adds detail, and may be empty.
func DescribeReason(r plan.Reason, note string) string {
	text := r.Meaning()
	switch {
	case strings.HasPrefix(note, text): // the note already includes the meaning
		text = note
	case note != "":
		text += ": " + note
	}
	if text == "" {
		return string(r)
	}
	return fmt.Sprintf("%s (%s)", r, text)
}
