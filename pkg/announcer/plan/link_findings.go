package plan

import "slices"

// HearingRules are the first rules in which an unheard link ranks last. An announcer that
// offers them answers hellos.
const HearingRules = 4

// Findings are the results of a node's health checks on one of its links, mostly of the hellos
// that it exchanges with other nodes there. Package healthcheck makes them.
type Findings struct {
	// Misses has the MACs of other members that the node heard on the link, and no longer does.
	Misses []string `json:",omitempty"`

	// Unheard: other members miss this link. The node ranks last for its addresses.
	Unheard bool `json:",omitempty"`

	// NoStandIn: the link's network has dropped the answers of a stand-in.
	NoStandIn bool `json:",omitempty"`

	// NoGateway: the link's gateway has answered before, and no longer does. It is not gossiped.
	NoGateway bool `json:",omitempty"`

	// NoNeighbour: a member that was heard on the link no longer is, whoever is at fault. It is not gossiped.
	NoNeighbour bool `json:",omitempty"`

	// Unplugged has the nodes that say on this link that the link with their Node's address has
	// no carrier, each with its MAC here. It is not gossiped.
	Unplugged map[string]string `json:",omitempty"`

	// Forwarding has what the node has seen of its SYNs through other nodes. It is empty while they are answered.
	Forwarding []ForwardingReport `json:",omitempty"`

	// DropsIPv4: the link has no IPv4 address or route, and rp_filter is on.
	DropsIPv4 bool `json:",omitempty"`
}

// Path leads from this node to the owner of an address.
type Path struct {
	Link Link   // this node's
	MAC  string // the owner's, in the same LAN
}

// Paths returns how this node would reach the owner as a client. It is empty for the
// owner, without an owner, and for a verdict that was read from JSON.
func (v *Verdict) Paths() []Path {
	if v.Reason == Owner {
		return nil
	}
	var paths []Path
	owner := v.OwnersLinks()
	for _, theirs := range owner {
		if ours, ok := counterpart(theirs, v.selection.own.up(), len(owner) == 1); ok {
			paths = append(paths, Path{ours, theirs.MAC})
		}
	}
	return paths
}

// CouldUse tells whether this node is a candidate, and would announce on the link with an index.
func (v *Verdict) CouldUse(index int) bool {
	isCandidate := v.selection != nil && v.selection.candidate
	return isCandidate && slices.ContainsFunc(v.selection.own.links, func(l Link) bool { return l.Index == index })
}

// OwnersLinks returns the links that OwnerLinks names, unless the verdict was read from JSON.
func (v *Verdict) OwnersLinks() []Link {
	if v.selection == nil {
		return nil
	}
	return v.selection.owners[v.Owner].links
}

// DroppingLink returns a link of the owner that drops the packets for the address, and whether
// there is one. It is of no concern beside a link in the address's subnet, where clients are.
func (v *Verdict) DroppingLink() (Link, bool) {
	links := v.OwnersLinks()
	i := slices.IndexFunc(links, func(l Link) bool { return l.DropsIPv4 })
	drops := i >= 0 && v.Address.Is4()
	if !drops || slices.ContainsFunc(links, func(l Link) bool { return l.holds(v.Address) }) {
		return Link{}, false
	}
	return links[i], true
}

// UsedLinks returns the links of this node that are up and could carry an address.
func UsedLinks(verdicts []Verdict) []Link {
	var used []Link
	for i := range verdicts {
		if verdicts[i].selection == nil {
			continue
		}
		for _, l := range verdicts[i].selection.own.up() {
			if !slices.ContainsFunc(used, func(known Link) bool { return known.Index == l.Index }) {
				used = append(used, l)
			}
		}
	}
	return used
}

// Facing returns those links of another node that may be in the LAN of l. Subnets tell if
// both have some. Otherwise the name does, or else any two links without a subnet may be.
func (l Link) Facing(links []Link) []Link {
	bare := func(l Link) bool { return len(l.Prefixes) == 0 }
	for _, fits := range []func(Link) bool{
		l.sameLAN,
		func(other Link) bool { return other.Name == l.Name && (bare(l) || bare(other)) },
		func(other Link) bool { return bare(l) && bare(other) },
	} {
		var facing []Link
		for _, other := range links {
			if fits(other) {
				facing = append(facing, other)
			}
		}
		if facing != nil {
			return facing
		}
	}
	return nil
}
