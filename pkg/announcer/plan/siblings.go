package plan

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// siblings is a set of two or more addresses of one Service in the same IP family. Clients treat
// them as alternatives, so they should be on different nodes.
type siblings struct {
	service string // namespace/name
	indices []int  // into addressIndex.addresses, ascending
}

// spreads reports whether spread placement is in effect, so that the election honours homes
// (assigned nodes) and keeps a Service's addresses on different nodes.
func (v *view) spreads() bool {
	return v.config.Placement == config.PlaceSpread
}

// active reports whether the Service influences the placement of its addresses, which requires that
// it is allocated and not being deleted. Endpoints are ignored, because they change often.
func (h holder) active() bool { return h.Allocated && !h.Deleting }

// homeOf returns the home (assigned node) of address according to the first active Service that
// records one, or "". The Services must be sorted oldest first.
func homeOf(address netip.Addr, holders []holder) string {
	for _, h := range holders {
		if home := h.Homes.Of(address); home != "" && h.active() {
			return home
		}
	}
	return ""
}

// addSiblings records, for each Service from oldest to newest, the groups of same-family addresses
// that should be kept on different nodes.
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

// addFamily records that the addresses in family, which belong to service and are in one IP family,
// should be kept on different nodes.
func (i *addressIndex) addFamily(service string, family []netip.Addr) {
	group := siblings{service: service}
	for _, address := range family {
		entry := i.byAddress[address]
		if entry.siblings == 0 {
			entry.siblings = len(family) - 1
			entry.spreadBy = service
			i.byAddress[address] = entry
		}
		index, _ := slices.BinarySearchFunc(i.addresses, address, netip.Addr.Compare)
		group.indices = append(group.indices, index)
	}
	i.siblings = append(i.siblings, group)
}

// spread reorders the candidates in verdicts so that the addresses in group, which belong to one
// Service, get different owners if equally good nodes are available. Addresses that are not on
// their home (assigned node) move first. An address that was already placed for an older Service
// does not move.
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
		case v.byAddress[d.Address].spreadBy != group.service:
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

// drained reports whether spreading must skip node because its Node requests a drain. A drained
// node's addresses are reassigned before its announcer gossips the drain, so it briefly looks free.
func (v *view) drained(node string) bool {
	return v.nodes[v.index(node)].drainRequested
}

// avoidSiblings replaces v's first candidate if that node would also own another address of the
// same Service. It promotes an equally good node that owns none and is not drained, if there is
// such a node. used counts the Service's addresses by node, and is updated.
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

// orderSuccessors reorders the candidates after the owner, so that the second candidate is the node
// that would take over. Among equally good nodes, it puts last the nodes that already own an
// address of the Service, according to used.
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

// relatedServices returns the Services that can influence the election for addresses: the Services
// that use them and, transitively, all Services that share an address with those. It keeps their
// order, and takes linear time.
func relatedServices(services []Service, addresses ...netip.Addr) []Service {
	linking := map[netip.Addr][]int{} // by address, the Services that have further addresses
	for i := range services {
		if all := services[i].Addresses; len(all) > 1 {
			for _, a := range all {
				linking[a] = append(linking[a], i)
			}
		}
	}
	wanted := map[netip.Addr]bool{}
	followed := make([]bool, len(services))
	for queue := slices.Clone(addresses); len(queue) > 0; queue = queue[1:] {
		address := queue[0]
		wanted[address] = true
		for _, i := range linking[address] {
			if !followed[i] {
				followed[i] = true
				queue = append(queue, services[i].Addresses...)
			}
		}
		delete(linking, address)
	}
	var out []Service
	for i := range services {
		if slices.ContainsFunc(services[i].Addresses, func(a netip.Addr) bool { return wanted[a] }) {
			out = append(out, services[i])
		}
	}
	return out
}
