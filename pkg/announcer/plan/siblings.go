package plan

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// siblings are the two or more addresses of one family that a Service holds.
// Clients take them for alternatives, so they should not fail together.
type siblings struct {
	service string // namespace/name
	indices []int  // into addressIndex.addresses, ascending
}

// spreads tells whether homes and siblings count.
func (v *view) spreads() bool {
	return v.rules >= placementRules && v.config.Placement == config.PlaceSpread
}

// active tells whether a Service has a say in where its addresses live.
// Endpoints do not count: they come and go.
func (h holder) active() bool { return h.Allocated && !h.Deleting }

// homeOf returns the home that the oldest of its holders gives an address.
func homeOf(address netip.Addr, holders []holder) string {
	for _, h := range holders {
		if home := h.Homes.Of(address); home != "" && h.active() {
			return home
		}
	}
	return ""
}

// addSiblings records the siblings of Services with several addresses, the oldest Service first.
func (i *addressIndex) addSiblings(holders []holder) {
	slices.SortFunc(holders, byAge)
	for _, h := range holders {
		all := distinct(h.Addresses)
		firstV6, _ := slices.BinarySearchFunc(all, netip.IPv6Unspecified(), netip.Addr.Compare)
		for _, family := range [][]netip.Addr{all[:firstV6], all[firstV6:]} {
			if len(family) > 1 {
				i.addFamily(h.key, family)
			}
		}
	}
}

// addFamily records a Service's addresses of one family as siblings.
func (i *addressIndex) addFamily(service string, family []netip.Addr) {
	group := siblings{service: service}
	for _, address := range family {
		held := i.held[address]
		if held.siblings == 0 {
			held.siblings = len(family) - 1
			held.spreadBy = service
			i.held[address] = held
		}
		index, _ := slices.BinarySearchFunc(i.addresses, address, netip.Addr.Compare)
		group.indices = append(group.indices, index)
	}
	i.siblings = append(i.siblings, group)
}

// spread moves addresses that share a node with a sibling to equally good nodes
// without one. Those that are not at home give way first. An address that an
// older Service has spread stays.
func (v *view) spread(group siblings, verdicts []Verdict) {
	used := map[string]int{} // by node: how many of the siblings it would own
	var away, atHome []*Verdict
	for _, index := range slices.Backward(group.indices) {
		d := &verdicts[index]
		if len(d.Candidates) == 0 {
			continue
		}
		used[d.Candidates[0]]++
		switch {
		case v.held[d.Address].spreadBy != group.service:
			// An older Service has placed this address.
		case d.Candidates[0] == d.Home:
			atHome = append(atHome, d)
		default:
			away = append(away, d)
		}
	}
	movable := slices.Concat(away, atHome)
	for _, d := range movable {
		d.avoidSiblings(used, v.drained)
	}
	for _, d := range movable {
		d.orderSuccessors(used)
	}
}

// drained tells whether a node is giving its addresses away. Its homes change before its
// announcer says that it drains, so it looks free for a moment.
func (v *view) drained(node string) bool {
	return v.rules >= drainedSiblingRules && v.nodes[v.index(node)].drainRequested
}

// avoidSiblings acts if the first candidate would also own a sibling. It then puts an equally good node
// without a sibling first. It updates used, the number of siblings by node.
func (v *Verdict) avoidSiblings(used map[string]int, drained func(node string) bool) {
	if used[v.Candidates[0]] == 1 {
		return
	}
	equal := v.Candidates[:min(len(v.Candidates), v.selection.classes[0].size())]
	if i := slices.IndexFunc(equal, func(node string) bool { return used[node] == 0 && !drained(node) }); i >= 0 {
		used[equal[0]]--
		used[equal[i]]++
		promote(equal, equal[i])
		v.DecidedBy = BySpread
	}
}

// orderSuccessors puts the nodes with a sibling last in their class, so that the
// second candidate is the one that would take over.
func (v *Verdict) orderSuccessors(used map[string]int) {
	start := 1 // the owner stays first
	end := 0
	for _, c := range v.selection.classes {
		end = min(end+c.size(), len(v.Candidates))
		var busy []string
		for _, node := range v.Candidates[start:end] {
			if used[node] > 0 {
				busy = append(busy, node)
				continue
			}
			v.Candidates[start] = node
			start++
		}
		start += copy(v.Candidates[start:], busy)
	}
}

// relatedServices returns the Services that the owner of an address can depend on: its
// holders, those of their other addresses, and so on.
func relatedServices(services []Service, address netip.Addr) []Service {
	var out []Service
	wanted := map[netip.Addr]bool{address: true}
	found := make([]bool, len(services))
	// Repeat until a round adds no address.
	for known := 0; known < len(wanted); {
		known = len(wanted)
		for i, svc := range services {
			if found[i] || !slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return wanted[a] }) {
				continue
			}
			found[i] = true
			out = append(out, svc)
			for _, a := range svc.Addresses {
				wanted[a] = true
			}
		}
	}
	return out
}
