package plan

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// reachability records which nodes a set of advertisements selects, and whether each node has a
// usable interface. It is shared by addresses with the same subnets and advertisements.
type reachability struct {
	id        int      // unique in the view, for cache keys
	reasons   []Reason // by node: NotSelected, NextHop, NoInterface, LinkDown, Unheard, or empty
	offSubnet []bool   // by node, if it is selected: see linkChoice.offSubnet
}

// reachability returns, for every node, whether advertisements select it and whether it has a
// usable interface for address. routing lists the nodes to exclude because they use the address as
// a next hop. Results are cached.
func (v *view) reachability(address netip.Addr, advertisements, routing []int) *reachability {
	var memory keyBuffer
	key := appendNumbers(v.subnets.appendKey(memory[:0], address), advertisements)
	key = appendNumbers(key, routing)
	if known, ok := v.reachabilities[string(key)]; ok {
		return known
	}
	r := &reachability{id: len(v.reachabilities), reasons: make([]Reason, len(v.nodes)), offSubnet: make([]bool, len(v.nodes))}
	for i := range v.nodes {
		settings := v.layer2Settings(i, advertisements)
		if len(settings) == 0 {
			r.reasons[i] = NotSelected
			continue
		}
		// A member that has not gossiped its interfaces yet is assumed to have a usable interface.
		if v.nodes[i].linksKnown() {
			all := v.nodes[i].member.Links
			chosen := chooseLinks(all, address, settings)
			r.reasons[i] = linkReason(all, chosen, address, settings)
			r.offSubnet[i] = isOffSubnet(chosen, address, settings)
		}
		if contains(routing, i) {
			r.reasons[i] = NextHop
		}
	}
	v.reachabilities[string(key)] = r
	return r
}

// linkReason returns the reason why a node cannot announce address on the chosen interfaces, or ""
// if it can. all lists every interface of the node.
func linkReason(all, chosen []Link, address netip.Addr, settings []config.Layer2) Reason {
	switch {
	case len(chosen) == 0:
		return NoInterface
	case !chosen[0].Up, narrowerIsDown(all, chosen[0], address, settings):
		return LinkDown
	case slices.ContainsFunc(chosen, func(l Link) bool { return l.Unheard }):
		return Unheard
	}
	return ""
}

// isOffSubnet reports whether none of the chosen interfaces is in the subnet of address, and
// settings name no interfaces explicitly.
func isOffSubnet(chosen []Link, address netip.Addr, settings []config.Layer2) bool {
	inSubnet := func(l Link) bool { return l.inSubnet(address) }
	names := func(w config.Layer2) bool { return len(w.Interfaces) > 0 }
	return !slices.ContainsFunc(chosen, inSubnet) && !slices.ContainsFunc(settings, names)
}

// linkChoice contains the interfaces and settings with which one node announces the addresses in a
// given set of subnets.
type linkChoice struct {
	links  []Link // all up, or all down
	names  []string
	layer2 config.Layer2

	// offSubnet is true if the node's interfaces are known, none of them is in the address's
	// subnet, and no advertisement names interfaces. The default route's interface is then only a
	// guess.
	offSubnet bool
}

// up returns the chosen interfaces that have a carrier.
func (c linkChoice) up() []Link {
	if len(c.links) == 0 || c.links[0].Up {
		return c.links
	}
	var links []Link
	for _, l := range c.links {
		if l.Recovering {
			links = append(links, l)
		}
	}
	return links
}

// advertisementsOf returns the sorted, unique indices of the advertisements that apply to any of
// demands.
func advertisementsOf(demands []demand) []int {
	var advertisements []int
	for _, d := range demands {
		advertisements = append(advertisements, d.advertisements...)
	}
	return sortedUniqueInts(advertisements)
}

// servable filters demands down to the Services that this node could serve if their packets arrived
// here. It requires only an active announcer and, with externalTrafficPolicy Local, a local
// endpoint. It ignores interfaces and rank, so that a former owner can keep responding until the
// new owner takes over.
func (v *view) servable(demands []demand) []demand {
	isMember := v.self >= 0 && v.nodes[v.self].member != nil
	if !isMember || v.nodes[v.self].member.Passive {
		return nil
	}
	var out []demand
	for _, d := range demands {
		if !d.local || contains(d.serving, v.self) {
			out = append(out, d)
		}
	}
	return out
}

// linkChoice returns the interfaces and layer 2 settings with which a node announces address under
// the given advertisements. node is an index, or -1 for an unknown node. Results are cached.
func (v *view) linkChoice(node int, address netip.Addr, advertisements []int) linkChoice {
	var memory keyBuffer
	key := binary.AppendVarint(memory[:0], int64(node))
	key = appendNumbers(v.subnets.appendKey(key, address), advertisements)
	if known, ok := v.linkChoices[string(key)]; ok {
		return known
	}
	var p linkChoice
	linksKnown := node >= 0 && v.nodes[node].linksKnown()
	var settings []config.Layer2
	if node >= 0 {
		settings = v.layer2Settings(node, advertisements)
	}
	if len(settings) == 0 {
		// A node that is no longer selected still needs interfaces for the handover.
		settings = v.allLayer2Settings(advertisements)
	}
	p.layer2 = mergeLayer2(settings)
	if linksKnown {
		p.links = chooseLinks(v.nodes[node].member.Links, address, settings)
	}
	p.names = linkNames(p.links)
	p.offSubnet = linksKnown && isOffSubnet(p.links, address, settings)
	v.linkChoices[string(key)] = p
	return p
}

// subnets assigns an ID to the subnets of all nodes' interfaces. Addresses in the same subnets use
// the same interfaces, so the IDs serve as a cache key.
type subnets struct {
	ids     map[netip.Prefix]int
	lengths []int // the prefix lengths that occur, ascending
}

func newSubnets(nodes []node) subnets {
	s := subnets{ids: map[netip.Prefix]int{}}
	for i := range nodes {
		if !nodes[i].linksKnown() {
			continue
		}
		for _, link := range nodes[i].member.Links {
			for _, p := range link.Prefixes {
				s.add(p)
			}
		}
	}
	s.lengths = sortedUniqueInts(s.lengths)
	return s
}

func (s *subnets) add(p netip.Prefix) {
	if _, known := s.ids[p.Masked()]; !known {
		s.ids[p.Masked()] = len(s.ids)
		s.lengths = append(s.lengths, p.Bits())
	}
}

// appendKey appends the IDs of the subnets that contain address to a cache key.
func (s subnets) appendKey(key []byte, address netip.Addr) []byte {
	var memory [16]int
	in := memory[:0]
	for _, length := range s.lengths {
		p, err := address.Prefix(length)
		if err != nil {
			break // the prefix is too long for this family
		}
		if id, ok := s.ids[p]; ok {
			in = append(in, id)
		}
	}
	return appendNumbers(key, in)
}

// Subnets returns the sorted, unique subnets of the members' non-virtual interfaces.
func Subnets(members []Member) []netip.Prefix {
	var all []netip.Prefix
	for i := range members {
		for _, link := range members[i].Links {
			if !IsVirtual(link.Name) {
				all = append(all, link.Prefixes...)
			}
		}
	}
	for i := range all {
		all[i] = all[i].Masked()
	}
	slices.SortFunc(all, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	return slices.Compact(all)
}

// lostSubnet returns a subnet of a former member that contains address, or the zero Prefix if there
// is none.
func (v *view) lostSubnet(address netip.Addr) netip.Prefix {
	for _, p := range v.departed {
		if p.Contains(address) {
			return p
		}
	}
	return netip.Prefix{}
}
