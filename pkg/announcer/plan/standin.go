package plan

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// away tells whether the node is a member without its announcer.
func (n *node) away() bool { return n.member != nil && n.member.Away }

// fillStandIn says who answers for an owner that is away, and how this node does.
// If nobody can, the address has no owner.
func (v *view) fillStandIn(d *Verdict, owner linkChoice) {
	if !v.nodes[v.index(d.Owner)].away() {
		return
	}
	if d.StandIn = v.standIn(d); d.StandIn == "" {
		d.Owner, d.OwnerLinks, d.Reason = "", nil, NoEligibleNode
		return
	}
	if d.StandIn != v.node {
		return
	}
	d.ownerMACs = map[string]string{}
	own := d.selection.own.up()
	for _, theirs := range owner.links {
		if ours, ok := counterpart(theirs, own, len(owner.links) == 1); ok {
			d.ownerMACs[ours.Name] = theirs.MAC
		}
	}
	d.Links = slices.DeleteFunc(slices.Clone(own), func(l Link) bool { return d.ownerMACs[l.Name] == "" })
}

// standIn returns the next candidate that can answer. A stand-in forwards
// nothing, so without one a node will do that lacks an endpoint, leaves or is unfit.
func (v *view) standIn(d *Verdict) string {
	able := func(node int) bool {
		return !v.nodes[node].away() && len(v.ownerLinkChoice(v.names[node], d.Address, d.selection).up()) > 0
	}
	for _, name := range d.Candidates[1:min(len(d.Candidates), Ranked)] {
		if able(v.index(name)) {
			return name
		}
	}
	var others []string
	for _, node := range slices.Concat(d.selection.eligibility.passing, d.selection.eligibility.fallback) {
		if len(others) < Ranked && able(node) {
			others = append(others, v.names[node])
		}
	}
	name, _ := election.Owner(others, d.Address)
	return name
}

// counterpart returns the link among own that is in the LAN of another node's
// link: by subnet, else by name, else because neither node has a choice.
func counterpart(theirs Link, own []Link, only bool) (Link, bool) {
	for _, fits := range []func(Link) bool{
		theirs.sameLAN,
		func(l Link) bool { return l.Name == theirs.Name },
		func(Link) bool { return only && len(own) == 1 },
	} {
		if i := slices.IndexFunc(own, fits); i >= 0 {
			return own[i], true
		}
	}
	return Link{}, false
}

// EchoAddress returns where this node wants its echo requests: its own address on
// the link that could carry the most addresses. It is invalid if there is none.
func EchoAddress(verdicts []Verdict) netip.Addr {
	var best netip.Addr
	counts := map[netip.Addr]int{}
	for i := range verdicts {
		if verdicts[i].selection == nil {
			continue
		}
		for _, l := range verdicts[i].selection.own.links {
			if !l.Address.IsValid() {
				continue
			}
			if counts[l.Address]++; counts[l.Address] > counts[best] {
				best = l.Address
			}
		}
	}
	return best
}
