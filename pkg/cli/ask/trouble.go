package ask

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// goneForGood is when an announcer that has stopped on a Ready Node counts as removed.
const goneForGood = time.Hour

// Trouble is what is wrong with one node.
type Trouble struct {
	Node string
	Text string // a sentence that begins with the node's name

	Gone  bool       // it has no announcer
	Cause plan.Cause // why, if that is known
	Since time.Time  // likewise
	Dark  bool       // nobody announces an address that it had

	Apart   []string // the nodes whose announcer runs, and is not heard
	Waiting string   // why its announcer cannot begin
	Do      string   // the remedy, if there is a particular one
}

// Troubles returns what an announcer knows to be wrong with nodes, missing announcers first.
// Times are put into words in the zone of now.
func Troubles(p debugpage.Plan, now time.Time) []Trouble {
	var out []Trouble
	if s, err := p.Snapshot(); err == nil && s.Confidence().HearsNobody() {
		out = append(out, Trouble{Node: s.Node, Text: s.Node + ": hears no other announcer and may be cut off; this is its view"})
	}
	for _, n := range p.World.Nodes {
		i := slices.IndexFunc(p.Outages, func(o debugpage.Outage) bool { return o.Node == n.Name })
		switch {
		case i >= 0 && n.Ready && p.Outages[i].Cause == plan.CauseAnnouncerStopped && now.Sub(p.Outages[i].Since) > goneForGood:
		case i >= 0:
			out = append(out, outage(p, p.Outages[i], now))
		case !n.Ready && !slices.ContainsFunc(p.World.Members, func(m plan.Member) bool { return m.Name == n.Name }):
			out = append(out, Trouble{Node: n.Name, Gone: true, Text: n.Name + ": no announcer, and its Node is not Ready"})
		}
	}
	for _, m := range p.World.Members {
		if text := ailment(p, m); text != "" && !m.Away {
			out = append(out, Trouble{Node: m.Name, Text: m.Name + ": " + text})
		}
	}
	return out
}

// outage says since when a node is out, and what has become of its addresses.
func outage(p debugpage.Plan, o debugpage.Outage, now time.Time) Trouble {
	t := Trouble{Node: o.Node, Gone: true, Cause: o.Cause, Since: o.Since}
	t.Text = fmt.Sprintf("%s: %s since %s", o.Node, o.Cause, Clock(o.Since, now))
	owners, standIns := map[string]bool{}, map[string]bool{}
	moved, held, dark := 0, 0, 0
	for _, v := range p.Verdicts {
		switch lost := slices.Contains(o.Addresses, v.Address); {
		case v.Owner == o.Node && v.StandIn != "":
			held, standIns[v.StandIn] = held+1, true
		case lost && v.Owner != "":
			moved, owners[v.Owner] = moved+1, true
		case lost:
			dark++
		}
	}
	names := func(set map[string]bool) string { return printable.Few(slices.Sorted(maps.Keys(set))) }
	if held > 0 {
		t.Text += fmt.Sprintf("; its machine keeps %s (stand-in: %s)", printable.Addresses(held), names(standIns))
	}
	switch t.Dark = dark > 0; {
	case t.Dark && moved > 0:
		t.Text += fmt.Sprintf("; of its %d addresses nobody announces %d, and %s on %s", dark+moved, dark, printable.Count(moved, "is", "are"), names(owners))
	case t.Dark:
		t.Text += "; nobody announces its " + printable.Addresses(dark)
	case moved > 0:
		t.Text += fmt.Sprintf("; its %s on %s", printable.Count(moved, "address is", "addresses are"), names(owners))
	}
	return t
}

// ailment says what keeps a live member from serving, empty if nothing does.
func ailment(p debugpage.Plan, m plan.Member) string {
	switch {
	case m.Unfit != "":
		return because(m.Unfit)
	case m.NoAPI:
		return "no API server"
	}
	for i := range p.Verdicts {
		if why := p.Verdicts[i].Behind[m.Name]; !slices.Contains([]plan.Reason{"", plan.Settling, plan.Draining}, why) {
			return fmt.Sprintf("%s, for %s", because(why), p.Verdicts[i].Address)
		}
	}
	return ""
}

// Clock returns a time of day in the zone of now, with the date if that is not today's.
func Clock(t, now time.Time) string {
	if t = t.In(now.Location()); t.Format(time.DateOnly) != now.Format(time.DateOnly) {
		return t.Format(time.DateTime)
	}
	return t.Format(time.TimeOnly)
}

// PrintTroubles writes a line for each, and then an empty one. It writes nothing for none.
func PrintTroubles(w io.Writer, troubles []Trouble) error {
	if len(troubles) == 0 {
		return nil
	}
	var b strings.Builder
	for _, t := range troubles {
		fmt.Fprintln(&b, printable.Line(t.Text))
	}
	_, err := fmt.Fprintln(w, b.String())
	return err
}
