package ui

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// addressesShown is the number of IPs that fit on a node's card.
const addressesShown = 5

// uiNode is a node's card on the status page.
type uiNode struct {
	Name    string
	State   string // the state that the members command shows, or the node's problem
	Tone    tone
	LeftOut []string // why the node cannot announce some IPs, with their number

	SessionProblems []string // a line for each BGP session that is down or impaired

	links     []query.Link
	addresses []*uiAddress // worst state first
}

// uiAddress is an address that a node announces.
type uiAddress struct {
	Address  netip.Addr
	Services string
	State    state // the worst state among its Services
	ByBGP    bool  // the node announces the IP only by BGP
}

// Shown returns the IPs that fit on the node's card on the status page.
func (n uiNode) Shown() []*uiAddress { return n.addresses[:min(len(n.addresses), addressesShown)] }

// More returns the number of IPs that do not fit on the node's card.
func (n uiNode) More() int { return len(n.addresses) - len(n.Shown()) }

// Summary returns the subtitle of the node's card: the number of its IPs and the names of its
// interfaces.
func (n uiNode) Summary() string {
	parts := []string{output.Addresses(len(n.addresses))}
	for _, l := range n.links {
		parts = append(parts, l.String())
	}
	return strings.Join(parts, " · ")
}

// nodesOf returns the status page's card for each Node. Nodes with a problem come first.
func nodesOf(m *model.Cluster, sessionProblems map[string][]string, addresses map[string][]*uiAddress) []uiNode {
	p := m.Reports.Corrected()
	cards := map[string]uiNode{}
	for _, n := range p.World.Nodes {
		cards[n.Name] = uiNode{State: "no announcer", Tone: idle}
	}
	leftOut, withoutSession := leftOutByNode(p), debugapi.NodeSet{Names: m.Reports.WithoutSession()}
	for _, member := range query.NewMembers(p).Members {
		card := uiNode{State: member.StateText(), Tone: idle, links: member.Links, SessionProblems: sessionProblems[member.Name]}
		switch {
		case withoutSession.Has(member.Name):
			card.State, card.Tone = card.State+", no BGP session", bad
		case len(card.SessionProblems) > 0:
			card.State, card.Tone = card.State+", BGP problem", doubt
		case member.State == "active":
			card.Tone = good
		}
		cards[member.Name] = card
	}
	for _, t := range observed.Problems(m) {
		// The full message is shown above the cards.
		cards[t.Node] = uiNode{State: cmp.Or(string(t.Cause), "has a problem"), Tone: bad, links: cards[t.Node].links}
		delete(leftOut, t.Node)
		for _, node := range t.Partitioned {
			cards[node] = uiNode{State: "unreachable from " + p.World.Node, Tone: bad}
			delete(leftOut, node)
		}
	}

	var all []uiNode
	for _, name := range slices.Sorted(maps.Keys(cards)) {
		card := cards[name]
		card.Name, card.addresses, card.LeftOut = name, addresses[name], leftOut[name]
		all = append(all, card)
	}
	urgency := map[tone]int{bad: 2, doubt: 1}
	slices.SortStableFunc(all, func(a, b uiNode) int { return cmp.Compare(urgency[b.Tone], urgency[a.Tone]) })
	return all
}

// addressesByNode returns the IPs that each node announces by layer 2 or BGP, worst state first.
func addressesByNode(verdicts []plan.Verdict, advertisers map[netip.Addr][]string, services []uiService) map[string][]*uiAddress {
	states := map[string]state{}
	for _, s := range services {
		states[s.Service] = s.State
	}
	byNode := map[string][]*uiAddress{}
	for _, v := range verdicts {
		owned := uiAddress{Address: v.Address, Services: output.ShortList(v.Services), State: notChecked}
		for _, key := range v.Services {
			if s, known := states[key]; known {
				owned.State = min(owned.State, s)
			}
		}
		byNode[v.Owner] = append(byNode[v.Owner], &owned)
		advertised := owned
		advertised.ByBGP = true
		for _, node := range advertisers[v.Address] {
			if node != v.Owner {
				byNode[node] = append(byNode[node], &advertised)
			}
		}
	}
	for _, addresses := range byNode {
		slices.SortStableFunc(addresses, func(a, b *uiAddress) int { return cmp.Compare(a.State.rank(), b.State.rank()) })
	}
	return byNode
}

// uiRoutes lists IPs that the same nodes advertise by BGP, for the filter by node. Both lists are
// separated by spaces. Naming the nodes in each Service's row instead would make the page grow with
// the product of nodes and Services.
type uiRoutes struct{ Nodes, Addresses string }

// groupRoutes groups the IPs of verdicts by the nodes that advertise them.
func groupRoutes(verdicts []plan.Verdict, advertisers map[netip.Addr][]string) (groups []uiRoutes) {
	byNodes := map[string][]string{}
	for _, v := range verdicts {
		if nodes := strings.Join(advertisers[v.Address], " "); nodes != "" {
			byNodes[nodes] = append(byNodes[nodes], v.Address.String())
		}
	}
	for _, nodes := range slices.Sorted(maps.Keys(byNodes)) {
		groups = append(groups, uiRoutes{nodes, strings.Join(byNodes[nodes], " ")})
	}
	return groups
}

// leftOutByNode returns, for each node, the reasons why it cannot announce some IPs. Each line has
// a reason and the number of IPs affected.
func leftOutByNode(p debugapi.Plan) map[string][]string {
	counts := map[string]map[plan.Reason]int{}
	for _, v := range p.Verdicts {
		for _, x := range v.Excluded {
			if counts[x.Node] == nil {
				counts[x.Node] = map[plan.Reason]int{}
			}
			counts[x.Node][x.Reason]++
		}
	}
	byNode := map[string][]string{}
	for node, count := range counts {
		for _, reason := range slices.Sorted(maps.Keys(count)) {
			byNode[node] = append(byNode[node], fmt.Sprintf("%s: %s%s", output.Addresses(count[reason]), reason, excludeLabelValue(reason, node, p)))
		}
	}
	return byNode
}

// excludeLabelValue returns the value of the node's exclude-from-external-load-balancers label in
// parentheses if r is ExcludeLabel, and "" otherwise. It spells out an empty value, which is easy
// to miss.
func excludeLabelValue(r plan.Reason, node string, p debugapi.Plan) string {
	if r != plan.ExcludeLabel {
		return ""
	}
	for _, n := range p.World.Nodes {
		if value, present := n.Labels[config.LabelExclude]; n.Name == node && present {
			if value == "" {
				return " (present and empty)"
			}
			return " (" + value + ")"
		}
	}
	return ""
}
