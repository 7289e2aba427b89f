// Package reports combines the announcers' reports: the full plan of one announcer, and short
// summaries from the others. From these it derives which node announces an IP, and which nodes have
// problems. It needs no API server, so the announcer's own commands use it too. The package is
// pure.
package reports

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Set contains the reports of a cluster's announcers. Plan is one announcer's view, and that
// announcer may have lost contact with a node that still serves traffic. Summaries are the nodes'
// reports about themselves, and take precedence.
type Set struct {
	Err       error   // why no plan was read; if set, Plan and the later fields are empty
	TimedOut  bool    // Err is a timeout
	Forbidden bool    // Err means that the user lacks a permission
	Waiting   Waiting // set if Err means that an announcer has not synced

	Plan     debugapi.Plan
	Snapshot plan.Snapshot // the inputs of Plan; zero if its configuration cannot be read

	Summaries map[string]debugapi.Summary // by node, including the node that served Plan
	Unread    map[string]string           // the errors of failed requests, by node
}

// FromPlan returns the reports that follow from a single announcer's plan, before any other
// announcer is queried.
func FromPlan(p debugapi.Plan) Set {
	snapshot, _ := p.Snapshot() // the check of the configuration reports an invalid one
	return Set{Plan: p, Snapshot: snapshot, Summaries: map[string]debugapi.Summary{p.World.Node: p.Summary()}, Unread: map[string]string{}}
}

// Verdict returns the plan's election result for address, or the zero Verdict if it has none.
func (set Set) Verdict(address netip.Addr) *plan.Verdict {
	return plan.Outcome{Verdicts: set.Plan.Verdicts}.Verdict(address)
}

// Suspects returns the sorted names of the nodes whose announcer is missing or has not synced,
// according to the plan.
func (set Set) Suspects() []string {
	nodes := set.Snapshot.Missing()
	for _, o := range set.Plan.Outages {
		nodes = append(nodes, o.Node)
	}
	for _, m := range set.Plan.World.Members {
		if (m.Away || m.Passive) && m.Name != set.Plan.World.Node {
			nodes = append(nodes, m.Name)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// WithoutSession returns the sorted names of the live announcers' nodes that report no BGP session.
func (set Set) WithoutSession() (nodes []string) {
	for _, m := range set.Plan.World.Members {
		if m.NoSession && !m.Away {
			nodes = append(nodes, m.Name)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// LackingSessions returns the sorted names of the nodes in WithoutSession, and of the nodes that have
// sessions, but none for some IP that they should advertise.
func (set Set) LackingSessions() []string {
	nodes := slices.Concat(set.WithoutSession(), plan.NodesLackingSessions(set.Snapshot))
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Subnets returns the subnets of all live announcers, or nil if one has not reported its interfaces
// yet.
func (set Set) Subnets() []netip.Prefix {
	w := set.Plan.World
	if slices.ContainsFunc(w.Members, func(m plan.Member) bool { return m.Links == nil && m.Name != w.Node }) {
		return nil
	}
	return plan.Subnets(append([]plan.Member{{Links: w.Links}}, w.Members...))
}

// active returns the sorted names of the nodes whose announcer is running and synced, according to
// the plan.
func (set Set) active() (nodes []string) {
	for _, m := range set.Plan.World.Members {
		if !m.Away && !m.Passive {
			nodes = append(nodes, m.Name)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Partitioned returns the nodes whose announcer runs, but exchanges no gossip in either direction
// with the announcer that served the plan. A gap in one direction does not count, because the two
// reports may be from different moments.
func (set Set) Partitioned() (nodes []string) {
	here := set.Plan.World.Node
	visible := debugapi.NodeSet{Names: set.active()}
	if !visible.Has(here) {
		return nil
	}
	for node, s := range set.Summaries {
		takesPart := s.Waiting == "" && !s.Member.Passive
		if takesPart && !s.Hears.Has(here) && !visible.Has(node) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Responders returns the sorted names of the nodes that report that they own address and respond to
// ARP or NDP for it.
func (set Set) Responders(address netip.Addr) (nodes []string) {
	for node, s := range set.Summaries {
		if s.Answers[address].Owns {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// NotResponding reports whether the node that should respond to ARP or NDP for the IP of v reports
// that it does not. It returns false if that node was not queried.
func (set Set) NotResponding(v *plan.Verdict) bool {
	s, queried := set.Summaries[v.Answerer()]
	_, answers := s.Answers[v.Address]
	return queried && !answers
}

// OwnerUncertain reports whether a network partition makes it doubtful that owner, the plan's
// choice, announces address. The plan is still trusted if it comes from the majority and only owner
// announces the IP.
func (set Set) OwnerUncertain(address netip.Addr, owner string) bool {
	if len(set.Partitioned()) == 0 {
		return false
	}
	return set.Snapshot.Confidence() != plan.Sure || !slices.Equal(set.Responders(address), []string{owner})
}

// Complete reports whether there is a summary from every announcer that any queried announcer
// receives gossip from.
func (set Set) Complete() bool {
	for _, n := range set.Plan.World.Nodes {
		if _, answered := set.Summaries[n.Name]; answered {
			continue
		}
		for _, s := range set.Summaries {
			if s.Hears.Has(n.Name) {
				return false
			}
		}
	}
	return true
}

// Corrected returns the plan with each IP's owner replaced by the node that reports that it
// announces the IP. Without a network partition, it returns the plan unchanged.
func (set Set) Corrected() debugapi.Plan {
	p := set.Plan
	if len(set.Partitioned()) == 0 {
		return p
	}
	p.Verdicts = slices.Clone(p.Verdicts)
	for i := range p.Verdicts {
		v := &p.Verdicts[i]
		if nodes := set.Responders(v.Address); len(nodes) > 0 {
			v.Owner = nodes[0]
			v.OwnerLinks = set.Summaries[v.Owner].Answers[v.Address].Links
			v.StandIn = ""
		}
	}
	return p
}
