package plan

import "slices"

// Findings contains the results of a node's health checks on one interface. Most come from hellos,
// the ARP packets that announcers exchange to test an interface. Package healthcheck computes them.
type Findings struct {
	// Misses lists the MACs of other members that were reachable on the interface and no longer
	// are.
	Misses []string `json:",omitempty"`

	// Unheard is true if other members can no longer reach this interface. The node then ranks last
	// for the addresses that it would announce there.
	Unheard bool `json:",omitempty"`

	// NoStandIn is true if the interface's network has dropped a stand-in's proxy ARP replies.
	NoStandIn bool `json:",omitempty"`

	// NoGateway is true if the interface's gateway has stopped responding. It is not gossiped.
	NoGateway bool `json:",omitempty"`

	// NoNeighbour is true if a member has become unreachable on the interface, whichever side is at
	// fault. It is not gossiped.
	NoNeighbour bool `json:",omitempty"`

	// Unplugged contains the nodes that report on this interface that their management interface
	// has no carrier. It maps each node to its MAC in this LAN. It is not gossiped.
	Unplugged map[string]string `json:",omitempty"`

	// Forwarding contains the results of the node's TCP SYN probes through other nodes. It is empty
	// while the probes succeed.
	Forwarding []ForwardingReport `json:",omitempty"`

	// DropsIPv4 is true if the interface has no IPv4 address or route, and rp_filter is on.
	DropsIPv4 bool `json:",omitempty"`
}

// Path is a layer 2 path from this node to the owner of an address.
type Path struct {
	Link Link   // the local interface
	MAC  string // the owner's MAC in the same LAN
}

// Paths returns the pairs of local interface and remote MAC by which this node would reach the
// address's owner as a client. The result is empty if this node is the owner, if there is no owner,
// or if v was decoded from JSON.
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

// CouldUse reports whether this node is a candidate for the address, and would announce it on the
// interface with the given ifindex.
func (v *Verdict) CouldUse(index int) bool {
	isCandidate := v.selection != nil && v.selection.candidate
	return isCandidate && slices.ContainsFunc(v.selection.own.links, func(l Link) bool { return l.Index == index })
}

// OwnersLinks returns the interfaces on which the owner announces the address, whose names are in
// v.OwnerLinks. It returns nil if v was decoded from JSON.
func (v *Verdict) OwnersLinks() []Link {
	if v.selection == nil {
		return nil
	}
	return v.selection.owners[v.Owner].links
}

// DroppingLink returns an interface of the owner on which rp_filter drops the IPv4 packets for the
// address. It returns false if there is none, or if the owner also announces on an interface in the
// address's subnet, where the clients are.
func (v *Verdict) DroppingLink() (Link, bool) {
	links := v.OwnersLinks()
	i := slices.IndexFunc(links, func(l Link) bool { return l.DropsIPv4 })
	drops := i >= 0 && v.Address.Is4()
	if !drops || slices.ContainsFunc(links, func(l Link) bool { return l.inSubnet(v.Address) }) {
		return Link{}, false
	}
	return links[i], true
}

// UsedLinks returns the local interfaces that have a carrier and on which this node could announce
// any address in verdicts.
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

// Facing returns the interfaces in links, which belong to another node, that may be in the same LAN
// as l. It uses the first of these criteria that finds any: a shared subnet, the same name if
// either side has no subnet, or no subnet on either side.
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
