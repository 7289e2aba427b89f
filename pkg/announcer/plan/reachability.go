package plan

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// reachability says which nodes some advertisements select, and whether each has a usable link. Addresses
// with the same subnets and advertisements share one.
type reachability struct {
	id        int      // unique in the view, for cache keys
	reasons   []Reason // by node: NotSelected, NextHop, NoInterface, LinkDown, Unheard, or empty
	offSubnet []bool   // by node, if it is selected: see linkChoice.offSubnet
}

// reachability returns the reachability of an address, from the cache if it can. The nodes in routing use
// the address as a next hop.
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
		// A member that has not gossiped its links yet is assumed to have a usable one.
		if v.nodes[i].linksKnown() {
			all := v.nodes[i].member.Links
			chosen := chooseLinks(all, address, settings, v.rules)
			r.reasons[i] = v.linkReason(all, chosen, address, settings)
			r.offSubnet[i] = isOffSubnet(chosen, address, settings)
		}
		if contains(routing, i) {
			r.reasons[i] = NextHop
		}
	}
	v.reachabilities[string(key)] = r
	return r
}

// linkReason returns why the chosen links cannot announce an address, or nothing if they can. all
// has every link of the node.
func (v *view) linkReason(all, chosen []Link, address netip.Addr, settings []config.Layer2) Reason {
	switch {
	case len(chosen) == 0:
		return NoInterface
	case !chosen[0].Up, v.rules >= narrowestSubnetRules && narrowerIsDown(all, chosen[0], address, settings):
		return LinkDown
	case v.rules >= HearingRules && slices.ContainsFunc(chosen, func(l Link) bool { return l.Unheard }):
		return Unheard
	}
	return ""
}

// isOffSubnet tells whether links were chosen for an address although none has it in a subnet, and no
// setting names them.
func isOffSubnet(chosen []Link, address netip.Addr, settings []config.Layer2) bool {
	holds := func(l Link) bool { return l.holds(address) }
	names := func(w config.Layer2) bool { return len(w.Interfaces) > 0 }
	return !slices.ContainsFunc(chosen, holds) && !slices.ContainsFunc(settings, names)
}

// linkChoice has the links and settings with which one node announces addresses of the same subnets.
type linkChoice struct {
	links  []Link // all up, or all down
	names  []string
	layer2 config.Layer2

	// offSubnet: the node has gossiped its links, none of their subnets holds the address, and no
	// advertisement names links. The link of the default route is then only a guess.
	offSubnet bool
}

// up returns the links that have a carrier.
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

// advertisementsOf returns those that any of the demands matches, ascending.
func advertisementsOf(demands []demand) []int {
	var advertisements []int
	for _, d := range demands {
		advertisements = append(advertisements, d.advertisements...)
	}
	return sortedUniqueInts(advertisements)
}

// servable returns the demands that this node could serve if packets arrived here. It ignores
// links, and all that only makes another node the better choice. So a former owner can answer until
// the new one does.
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

// linkChoice returns how a node announces an address under some advertisements, from the cache if it
// can. node is an index, or -1 for an unknown node.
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
		// A node that is no longer selected still needs links for the hand-over.
		settings = v.allLayer2Settings(advertisements)
	}
	p.layer2 = mergeLayer2(settings)
	if linksKnown {
		p.links = chooseLinks(v.nodes[node].member.Links, address, settings, v.rules)
	}
	p.names = linkNames(p.links)
	p.offSubnet = linksKnown && isOffSubnet(p.links, address, settings)
	v.linkChoices[string(key)] = p
	return p
}

// subnets numbers the subnets of all links. Addresses in the same subnets get the same links, so
// the numbers serve as a cache key.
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

// appendKey appends the numbers of the subnets that hold an address to a cache key.
func (s subnets) appendKey(key []byte, address netip.Addr) []byte {
	var memory [16]int
	in := memory[:0]
	for _, length := range s.lengths {
		p, err := address.Prefix(length)
		if err != nil {
			break // longer than the address
		}
		if id, ok := s.ids[p]; ok {
			in = append(in, id)
		}
	}
	return appendNumbers(key, in)
}

// Subnets returns the subnets of the members' links that are not virtual, sorted.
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

// lostSubnet returns the subnet of a departed member that holds an address, or
// the zero Prefix.
func (v *view) lostSubnet(address netip.Addr) netip.Prefix {
	for _, p := range v.departed {
		if p.Contains(address) {
			return p
		}
	}
	return netip.Prefix{}
}
