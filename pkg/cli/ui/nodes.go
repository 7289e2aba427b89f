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
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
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

// Owns reports whether the node announces any IP by ARP or NDP. Only then does the table of
// Services mention the node.
func (n uiNode) Owns() bool {
	return slices.ContainsFunc(n.addresses, func(a *uiAddress) bool { return !a.ByBGP })
}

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
func nodesOf(f reports.Set, problems []reports.Problem, services []uiService) []uiNode {
	p := f.Corrected()
	cards := map[string]uiNode{}
	for _, n := range p.World.Nodes {
		cards[n.Name] = uiNode{State: "no announcer", Tone: idle}
	}
	for _, m := range query.NewMembers(p).Members {
		card := uiNode{State: m.StateText(), Tone: idle, links: m.Links}
		if m.State == "active" {
			card.Tone = good
		}
		cards[m.Name] = card
	}
	for _, t := range problems {
		// The full message is shown above the cards.
		cards[t.Node] = uiNode{State: cmp.Or(string(t.Cause), "has a problem"), Tone: bad, links: cards[t.Node].links}
		for _, node := range t.Partitioned {
			cards[node] = uiNode{State: "unreachable from " + p.World.Node, Tone: bad}
		}
	}

	addresses, leftOut := addressesByNode(f, services), leftOutByNode(p)
	var withProblems, others []uiNode
	for _, name := range slices.Sorted(maps.Keys(cards)) {
		card := cards[name]
		card.Name = name
		card.addresses = addresses[name]
		if card.Tone == bad {
			withProblems = append(withProblems, card)
			continue
		}
		card.LeftOut = leftOut[name]
		others = append(others, card)
	}
	return append(withProblems, others...)
}

// addressesByNode returns the IPs that each node announces by layer 2 or BGP, worst state first.
func addressesByNode(f reports.Set, services []uiService) map[string][]*uiAddress {
	states := map[string]state{}
	for _, s := range services {
		states[s.Service] = s.State
	}
	routed := plan.Routed(f.Snapshot)
	withoutSession := debugapi.NodeSet{Names: f.WithoutSession()}
	byNode := map[string][]*uiAddress{}
	for _, v := range f.Corrected().Verdicts {
		owned := uiAddress{Address: v.Address, Services: output.ShortList(v.Services), State: notChecked}
		for _, key := range v.Services {
			if s, known := states[key]; known {
				owned.State = min(owned.State, s)
			}
		}
		byNode[v.Owner] = append(byNode[v.Owner], &owned)
		advertised := owned
		advertised.ByBGP = true
		for _, node := range routed[v.Address] {
			if node != v.Owner && !withoutSession.Has(node) {
				byNode[node] = append(byNode[node], &advertised)
			}
		}
	}
	for _, addresses := range byNode {
		slices.SortStableFunc(addresses, func(a, b *uiAddress) int { return cmp.Compare(a.State, b.State) })
	}
	return byNode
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
