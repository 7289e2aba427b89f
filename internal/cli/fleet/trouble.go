package fleet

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

// removedThreshold is when an announcer that has stopped on a Ready Node counts as removed.
const removedThreshold = time.Hour

// Trouble is what is wrong with one node.
type Trouble struct {
	Node string
	Text string // a sentence that begins with the node's name

	Gone        bool       // it has no announcer
	Cause       plan.Cause // why, if that is known
	Since       time.Time  // likewise
	Unannounced bool       // nobody announces an address that it had

	Partitioned []string    // the nodes whose announcer runs, and is not heard
	Unfit       plan.Reason // why it ranks below other nodes
	NoAPI       bool        // its announcer cannot read from the API server
	Waiting     Waiting     // why its announcer cannot begin
	Do          string      // the remedy, if there is a particular one

	Others []string // the further nodes that Merge has put into this Trouble

	state string // Text without the name, if it is true of any node with this trouble
}

// inState returns a Trouble that several nodes may have in common.
func inState(node, state string) Trouble {
	return Trouble{Node: node, Text: node + ": " + state, state: state}
}

// Merge makes one Trouble of those that differ only in their node. It is that of the first
// node, and its Text names all.
func Merge(troubles []Trouble) (merged []Trouble) {
	nodes := map[string][]string{}
	for _, t := range troubles {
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

// Troubles returns what is wrong with nodes: first announcers that do not hear each other or
// cannot begin, then missing ones, then unfit ones. Times are put into words in the zone of now.
func (f Fleet) Troubles(now time.Time) []Trouble {
	var out []Trouble
	reported := map[string]bool{} // what a node says itself counts more than what the plan says of it
	if partitioned := f.Partitioned(); len(partitioned) > 0 {
		out = append(out, f.partition(partitioned))
		reported[f.Plan.World.Node] = true
		for _, node := range partitioned {
			reported[node] = true
		}
	}
	for _, node := range slices.Sorted(maps.Keys(f.Summaries)) {
		if why := Waiting(f.Summaries[node].Waiting); why != "" {
			t := inState(node, "the announcer runs, but cannot begin: "+why.String())
			t.Waiting = why
			out = append(out, t)
			reported[node] = true
		}
	}
	byPlan := slices.Concat(f.isolation(), f.missingAnnouncers(now), f.unfitMembers())
	return append(out, slices.DeleteFunc(byPlan, func(t Trouble) bool { return reported[t.Node] })...)
}

// isolation warns that the plan is that of an announcer which hears nobody.
func (f Fleet) isolation() []Trouble {
	if !f.Snapshot.Confidence().HearsNobody() {
		return nil
	}
	return []Trouble{{Node: f.Snapshot.Node, Text: f.Snapshot.Node + ": hears no other announcer and may be cut off; this is its view"}}
}

// missingAnnouncers names the nodes whose announcer is missing.
func (f Fleet) missingAnnouncers(now time.Time) (out []Trouble) {
	p := f.Plan
	for _, n := range p.World.Nodes {
		i := slices.IndexFunc(p.Outages, func(o debugapi.Outage) bool { return o.Node == n.Name })
		switch {
		case i >= 0 && n.Ready && p.Outages[i].Cause == plan.CauseAnnouncerStopped && now.Sub(p.Outages[i].Since) > removedThreshold:
		case i >= 0:
			out = append(out, outage(p, p.Outages[i], now))
		case !n.Ready && !slices.ContainsFunc(p.World.Members, func(m plan.Member) bool { return m.Name == n.Name }):
			out = append(out, Trouble{Node: n.Name, Gone: true, Text: n.Name + ": no announcer, and its Node is not Ready"})
		}
	}
	return out
}

// unfitMembers says what keeps live members from serving.
func (f Fleet) unfitMembers() (out []Trouble) {
	behind := map[string]string{} // why a node ranks behind others, for its first such address
	for _, v := range f.Plan.Verdicts {
		for node, why := range v.Behind {
			if why != plan.Settling && why != plan.Draining && behind[node] == "" {
				behind[node] = fmt.Sprintf("%s, for %s", DescribeReason(why, ""), v.Address)
			}
		}
	}
	for _, m := range f.Plan.World.Members {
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

// outage says since when a node is out, and what has become of its addresses.
func outage(p debugapi.Plan, o debugapi.Outage, now time.Time) Trouble {
	t := Trouble{Node: o.Node, Gone: true, Cause: o.Cause, Since: o.Since}
	t.Text = fmt.Sprintf("%s: %s since %s", o.Node, o.Cause, output.Clock(o.Since, now))
	owners, standIns := map[string]bool{}, map[string]bool{}
	moved, held, unannounced := 0, 0, 0
	for _, v := range p.Verdicts {
		switch lost := slices.Contains(o.Addresses, v.Address); {
		case v.Owner == o.Node && v.StandIn != "":
			held++
			standIns[v.StandIn] = true
		case lost && v.Owner != "":
			moved++
			owners[v.Owner] = true
		case lost:
			unannounced++
		}
	}
	names := func(set map[string]bool) string { return output.ShortList(slices.Sorted(maps.Keys(set))) }
	if held > 0 {
		t.Text += fmt.Sprintf("; its machine keeps %s (stand-in: %s)", output.Addresses(held), names(standIns))
	}
	t.Unannounced = unannounced > 0
	switch {
	case t.Unannounced && moved > 0:
		t.Text += fmt.Sprintf("; of its %d addresses nobody announces %d, and %s on %s", unannounced+moved, unannounced, output.Count(moved, "is", "are"), names(owners))
	case t.Unannounced:
		t.Text += "; nobody announces its " + output.Addresses(unannounced)
	case moved > 0:
		t.Text += fmt.Sprintf("; its %s on %s", output.Count(moved, "address is", "addresses are"), names(owners))
	}
	return t
}

// partition says which announcers do not hear each other, and who answers meanwhile.
func (f Fleet) partition(partitioned []string) Trouble {
	t := Trouble{Node: partitioned[0], Partitioned: partitioned}
	port := f.Snapshot.Config.Membership.Port
	here := f.active()
	t.Text = fmt.Sprintf("%s: cut off from %s; the announcers run, but do not hear each other", output.ShortList(partitioned), output.ShortList(here))
	if len(here) == 1 {
		t.Text = output.ShortList(slices.Sorted(slices.Values(append(here, partitioned...)))) + ": the announcers run, but do not hear each other"
	}
	if slices.ContainsFunc(f.Plan.Outages, func(o debugapi.Outage) bool {
		return o.Cause == plan.CauseMachineSilent && slices.Contains(partitioned, o.Node)
	}) {
		t.Text += fmt.Sprintf(": neither port %d nor ping gets through", port)
		t.Do = "check the network and the firewalls between these nodes"
	} else {
		t.Text += fmt.Sprintf(" on port %d", port)
		t.Do = fmt.Sprintf("open port %d, TCP and UDP, between all nodes, unless their logs say 'refused a gossip packet': then their keys differ. "+
			"Until then a failover is not reliable", port)
	}
	var outcome string
	outcome, t.Unannounced = f.outcome()
	t.Text += outcome
	return t
}

// outcome says which addresses have no node that answers, or several.
func (f Fleet) outcome() (text string, unannounced bool) {
	var elected []netip.Addr
	for _, s := range f.Summaries {
		elected = append(elected, s.Elected...)
	}
	slices.SortFunc(elected, netip.Addr.Compare)
	var none, several []string
	for _, address := range slices.Compact(elected) {
		switch n := len(f.Answerers(address)); {
		case n == 0:
			none = append(none, address.String())
		case n > 1:
			several = append(several, address.String())
		}
	}
	if len(elected) > 0 && len(none)+len(several) == 0 {
		return "; one node still answers for each address", false
	}
	unannounced = len(none) > 0 && f.Complete()
	if unannounced {
		text = "; no node answers for " + output.ShortList(none)
	}
	if len(several) > 0 {
		text += "; several nodes answer for " + output.ShortList(several)
	}
	return text, unannounced
}

// DescribeReason says a reason, what it means, and what led to it. The note may be empty.
func DescribeReason(r plan.Reason, note string) string {
	text := r.Meaning()
	switch {
	case strings.HasPrefix(note, text): // it says the same, and more
		text = note
	case note != "":
		text += ": " + note
	}
	if text == "" {
		return string(r)
	}
	return fmt.Sprintf("%s (%s)", r, text)
}
