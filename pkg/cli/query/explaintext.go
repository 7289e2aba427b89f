package query

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
)

// Print prints the explanation of each IP as text.
func (a Answer) Print(w io.Writer) {
	for i, e := range a.Addresses {
		if i > 0 {
			fmt.Fprintln(w)
		}
		e.print(w, a.Node)
	}
}

func (e Explanation) print(w io.Writer, node string) {
	fmt.Fprintf(w, "%s, allocated to %s\n", e.Address, strings.Join(e.Services, ", "))
	for i, c := range e.Conflicts {
		line(w, title(i, "conflict"), condition.ForDisplay(c))
	}
	for _, f := range e.Findings {
		line(w, "problem", f.Service+": "+f.Seen)
		for i, text := range strings.Split(f.Do, "\n") {
			line(w, "", fmt.Sprintf("%2s %s", title(i, "->"), text))
		}
	}
	for i, note := range e.Notes {
		line(w, title(i, "note"), note)
	}
	if e.partitioned && len(e.AnsweredBy) > 0 { // the remaining fields show only one side of the partition
		line(w, "announced by", strings.Join(append([]string{e.Owner}, e.OwnerLinks...), ", "))
		line(w, "confirmed", cmp.Or(e.confirmed, "no"))
		return
	}
	e.printOwner(w, node)
	for i, why := range e.NotProbed {
		line(w, title(i, "not probed"), why)
	}
	e.printTraffic(w)
	for i, l := range e.Lingering {
		line(w, title(i, "lingering"), l.String())
	}
	e.printSpecs(w)
	for i, p := range e.Endpoints {
		line(w, title(i, "endpoints"), p.String())
		for _, text := range p.deadNodeLines() {
			line(w, "", text)
		}
		for _, pod := range p.Marked {
			line(w, "", "marked not ready: "+pod+", whose node does not answer")
		}
	}
	if e.HostParts != "" {
		line(w, "pool", e.HostParts)
	}
	line(w, "advertisements", output.ListOr(e.Advertisements, "none selects it"))
	e.printCandidates(w)
	e.printRouters(w)
	for i, h := range e.Overruled {
		line(w, title(i, "ignored"), h.Service+": "+describeReason(h.Reason))
	}
	if m := e.LastMove; m != nil && m.Cause != plan.CauseReleased { // a release belongs to the IP's previous Service
		line(w, "last move", output.Clock(m.Time, time.Now())+", "+timeline.Move(*m))
	}
}

// printOwner prints which node announces the IP, or why none does. node is the queried node.
func (e Explanation) printOwner(w io.Writer, node string) {
	switch {
	case e.Reason == plan.OnlyBGP && !slices.ContainsFunc(e.Routers, func(a Advertiser) bool { return a.Reason == "" }):
		line(w, "announced by", "nobody: no node that should advertise it has a BGP session (kubectl baremetal bgp shows why)")
	case e.Reason == plan.OnlyBGP:
		line(w, "announced by", "every node that can serve it: OnlyBGP (it is advertised to routers, see kubectl baremetal bgp)")
	case e.Reason == plan.AnnouncedByOthers:
		line(w, "announced by", "others, not checked: "+describeReason(e.Reason))
	case e.Owner == "":
		line(w, "announced by", "nobody: "+describeReason(e.Reason))
	default:
		by := strings.Join(append([]string{e.Owner}, e.OwnerLinks...), ", ")
		if e.NoSubnet {
			by += ", by its default route: the address is in no node's subnet"
		}
		line(w, "announced by", by)
		e.printRule(w)
		e.printStandIn(w)
		if e.confirmed != "" {
			line(w, "confirmed", e.confirmed)
		}
		if e.confirmed == "" || e.HandingOver {
			line(w, "as "+node+" sees it", e.localView())
		}
		if e.Delay != nil {
			line(w, "delayed", e.Delay.String())
		}
	}
}

// printCandidates prints the nodes that could announce the IP, best first, and then the excluded
// nodes with their reasons.
func (e Explanation) printCandidates(w io.Writer) {
	for i, c := range e.Candidates {
		text := fmt.Sprintf("%d. %s", i+1, c.Node)
		if c.Weight > 0 {
			text += fmt.Sprintf(", preferred with weight %d", c.Weight)
		}
		if c.Tier != normal {
			text += ": " + reports.DescribeReason(c.Tier, c.Note)
		}
		line(w, title(i, "candidates"), text)
	}
	for i, x := range e.Excluded {
		line(w, title(i, "left out"), x.Node+": "+reports.DescribeReason(x.Reason, x.Note))
	}
}

func (e Explanation) printStandIn(w io.Writer) {
	switch {
	case e.StandIn != "":
		line(w, "stand-in", e.StandIn+" does proxy ARP or NDP with the MAC of "+e.Owner+", whose announcer is down")
	case e.NoEcho:
		line(w, "stand-in", "none is possible: "+e.Owner+" does not respond to pings")
	}
}

// printRule prints the election rule that chose the IP's owner, unless it was the hash. It also
// prints the IP's home (assigned node) if that is not the owner.
func (e Explanation) printRule(w io.Writer) {
	switch e.DecidedBy {
	case plan.ByHome:
		line(w, "decided by", "home (the address stays on this node while it can)")
	case plan.ByPreference:
		line(w, "decided by", "preferred (layer2.prefer puts this node before others)")
	case plan.BySpread:
		line(w, "decided by", "spread (the first choice has another address of the Service)")
	}
	if e.Home != "" && e.Home != e.Owner {
		line(w, "not at home", e.Home)
	}
}

// printRouters prints the nodes that advertise the IP by BGP with their peers, and then the other
// nodes with their reasons.
func (e Explanation) printRouters(w io.Writer) {
	advertising, notAdvertising := 0, 0
	for _, h := range e.Routers {
		if h.Reason == "" {
			line(w, title(advertising, "advertised by"), h.Node+": "+strings.Join(h.Peers, ", "))
			advertising++
		}
	}
	for _, h := range e.Routers {
		if h.Reason != "" {
			line(w, title(notAdvertising, "no route from"), h.Node+": "+reports.DescribeReason(h.Reason, h.Note))
			notAdvertising++
		}
	}
}

// localView describes the queried node's election result for the IP, and whether that node really
// responds to ARP or NDP for it.
func (e Explanation) localView() string {
	text := describeReason(e.Reason)
	switch {
	case e.HandingOver:
		text += "; still answering on " + strings.Join(e.Answering, ", ") + " until the new owner announces it"
	case len(e.Answering) > 0:
		text += "; answering on " + strings.Join(e.Answering, ", ")
	case e.ObserveOnly && e.Reason == plan.Owner:
		text += "; not answering, because it only observes"
	case e.Reason == plan.Owner && e.Delay != nil:
		text += "; NOT answering"
	case e.Reason == plan.Owner:
		text += "; NOT answering, see the log and announcer_layer2_link_open"
	}
	return text
}

func line(w io.Writer, title, text string) {
	fmt.Fprintf(w, "  %-14s  %s\n", title, sanitize.Line(text))
}

// title returns text if i is 0, and "" otherwise, so that only the first line of a list gets a
// label.
func title(i int, text string) string { return output.If(i == 0, text) }

// describeReason formats r followed by its explanation.
func describeReason(r plan.Reason) string { return reports.DescribeReason(r, "") }

// String returns the Service's name, its traffic policy, and the nodes with its endpoints.
func (e Endpoints) String() string {
	var places []string
	if len(e.Ready) > 0 || !e.Nodeless {
		places = append(places, "ready on "+output.ListOr(e.Ready, "no node"))
	}
	if len(e.Terminating) > 0 {
		places = append(places, "terminating on "+strings.Join(e.Terminating, ", "))
	}
	if e.Nodeless {
		places = append(places, "endpoints without a nodeName")
	}
	return fmt.Sprintf("%s, policy %s: %s", e.Service, e.Policy, strings.Join(places, ", "))
}
