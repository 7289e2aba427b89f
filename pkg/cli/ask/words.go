package ask

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// Word is what an announcer says of itself. Its plan for other nodes is no fact: it may
// have lost contact with an announcer that still serves.
type Word struct {
	Waiting string // why it has not synced; then the rest is empty

	Hears   []string                // the live announcers, itself included
	Elected []netip.Addr            // the addresses that it wants to answer for
	Answers map[netip.Addr][]string // the links on which it does, as their owner
}

// WordOf returns what a page says of its own node.
func WordOf(p debugpage.Plan) Word {
	w := Word{Hears: live(p), Answers: map[netip.Addr][]string{}}
	for i := range p.Verdicts {
		if v := &p.Verdicts[i]; v.Owner == p.World.Node {
			w.Elected = append(w.Elected, v.Address)
		}
	}
	for _, a := range p.Answering {
		if a.Owns() {
			w.Answers[a.Address] = names(a.Links)
		}
	}
	return w
}

// live returns the announcers that take part, as a page has them.
func live(p debugpage.Plan) (nodes []string) {
	for _, m := range p.World.Members {
		if !m.Away && !m.Passive {
			nodes = append(nodes, m.Name)
		}
	}
	return nodes
}

// Suspects returns the nodes whose announcer is missing or has not synced, by a page.
func Suspects(p debugpage.Plan) (nodes []string) {
	for _, o := range p.Outages {
		nodes = append(nodes, o.Node)
	}
	for _, m := range p.World.Members {
		if (m.Away || m.Passive) && m.Name != p.World.Node {
			nodes = append(nodes, m.Name)
		}
	}
	if s, err := p.Snapshot(); err == nil {
		nodes = append(nodes, s.Missing()...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Words has those of the announcers that were asked, by node.
type Words map[string]Word

// Apart returns the nodes whose announcer runs, while it and that of the page do not hear
// each other. If only one of them misses the other, their pages are just of different moments.
func (ws Words) Apart(p debugpage.Plan) (nodes []string) {
	heard := live(p)
	if !slices.Contains(heard, p.World.Node) {
		return nil
	}
	for _, node := range slices.Sorted(maps.Keys(ws)) {
		if hears := ws[node].Hears; slices.Contains(hears, node) && !slices.Contains(hears, p.World.Node) && !slices.Contains(heard, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// Answerers returns the nodes that say that they answer for an address.
func (ws Words) Answerers(address netip.Addr) (nodes []string) {
	for node, w := range ws {
		if _, answers := w.Answers[address]; answers {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Disputed tells whether a page is only one side's view of an address and its owner. The side
// of a majority counts if that owner alone answers.
func (ws Words) Disputed(p debugpage.Plan, address netip.Addr, owner string) bool {
	return len(ws.Apart(p)) > 0 && (!p.Sure() || !slices.Equal(ws.Answerers(address), []string{owner}))
}

// Complete tells whether every announcer that one of them hears has a Word too.
func (ws Words) Complete() bool {
	for _, w := range ws {
		if slices.ContainsFunc(w.Hears, func(node string) bool { return ws[node].Hears == nil }) {
			return false
		}
	}
	return true
}

// Troubles is the function Troubles, corrected by what the nodes say themselves.
func (ws Words) Troubles(p debugpage.Plan, now time.Time) []Trouble {
	apart := ws.Apart(p)
	var out []Trouble
	if len(apart) > 0 {
		out = append(out, ws.split(p, apart))
	}
	for _, node := range slices.Sorted(maps.Keys(ws)) {
		if why := ws[node].Waiting; why != "" {
			out = append(out, Trouble{Node: node, Waiting: why, Text: node + ": its announcer runs, but cannot begin: " + why})
		}
	}
	for _, t := range Troubles(p, now) {
		told := slices.Contains(apart, t.Node) || len(apart) > 0 && t.Node == p.World.Node || ws[t.Node].Waiting != ""
		if !told {
			out = append(out, t)
		}
	}
	return out
}

// split says which announcers do not hear each other, the likely cause, and who answers meanwhile.
func (ws Words) split(p debugpage.Plan, apart []string) Trouble {
	t := Trouble{Node: apart[0], Apart: apart}
	port := 0
	if s, err := p.Snapshot(); err == nil {
		port = s.Config.Membership.Port
	}
	here := live(p)
	t.Text = fmt.Sprintf("%s: cut off from %s; the announcers run, but do not hear each other", printable.Few(apart), printable.Few(here))
	if len(here) == 1 {
		t.Text = printable.Few(slices.Sorted(slices.Values(append(here, apart...)))) + ": the announcers run, but do not hear each other"
	}
	if slices.ContainsFunc(p.Outages, func(o debugpage.Outage) bool {
		return o.Cause == plan.CauseMachineSilent && slices.Contains(apart, o.Node)
	}) {
		t.Text += fmt.Sprintf(": neither port %d nor ping gets through", port)
		t.Do = "check the network and the firewalls between these nodes"
	} else {
		t.Text += fmt.Sprintf(": port %d is probably closed", port)
		t.Do = fmt.Sprintf("open port %d, TCP and UDP, between all nodes; until then a failover is not reliable", port)
	}
	var outcome string
	outcome, t.Dark = ws.outcome()
	t.Text += outcome
	return t
}

// outcome says which addresses have no node that answers, or several.
func (ws Words) outcome() (text string, dark bool) {
	var elected []netip.Addr
	for _, w := range ws {
		elected = append(elected, w.Elected...)
	}
	slices.SortFunc(elected, netip.Addr.Compare)
	var none, several, parts []string
	for _, address := range slices.Compact(elected) {
		switch n := len(ws.Answerers(address)); {
		case n == 0:
			none = append(none, address.String())
		case n > 1:
			several = append(several, address.String())
		}
	}
	if dark = len(none) > 0 && ws.Complete(); dark {
		parts = append(parts, "; no node answers for "+printable.Few(none))
	}
	if len(several) > 0 {
		parts = append(parts, "; several nodes answer for "+printable.Few(several))
	}
	if len(elected) > 0 && len(none)+len(several) == 0 {
		return "; one node still answers for each address", false
	}
	return strings.Join(parts, ""), dark
}

// Corrected returns a plan in which the owners are the nodes that say that they answer. While
// the announcers hear each other, that is the plan itself.
func (ws Words) Corrected(p debugpage.Plan) debugpage.Plan {
	if len(ws.Apart(p)) == 0 {
		return p
	}
	p.Verdicts = slices.Clone(p.Verdicts)
	for i := range p.Verdicts {
		v := &p.Verdicts[i]
		if nodes := ws.Answerers(v.Address); len(nodes) > 0 {
			v.Owner, v.OwnerLinks, v.StandIn = nodes[0], ws[nodes[0]].Answers[v.Address], ""
		}
	}
	return p
}
