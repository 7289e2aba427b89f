package plan

import "slices"

// tier is the health class of a candidate. Only the candidates in the best non-empty tier compete
// for an address.
type tier int

// The tiers, best first. The tiers from draining on are a last resort. An unfit node is still a
// candidate: if all nodes are unfit, either the health check is wrong or announcing does no harm. A
// node whose interface is down cannot serve at all, so it comes last. It remains a candidate so
// that it responds as soon as the carrier is back.
const (
	normal tier = iota
	settling
	stale
	draining
	notReady
	noNetwork
	dataPathDown
	noQuorum // the node announces nothing
	unheard
	linkDown
)

// Two more tiers exist only for BGP, and view.bgpTiers ranks them. They contain the nodes with the
// drain annotation, which advertise only for Services with policy Local.
const (
	drained = linkDown + 1 + iota
	drainedUnfit
)

func (t tier) isDrained() bool { return t == drained || t == drainedUnfit }

// drainedTier returns the BGP health tier of a drained node for a value of Standing.Unfit.
func drainedTier(unfit Reason) tier {
	if bgpUnfitTier(unfit) == normal {
		return drained
	}
	return drainedUnfit
}

// tierReasons maps each tier to the Reason that users see.
var tierReasons = [...]Reason{
	normal:       "",
	settling:     Settling,
	stale:        Stale,
	draining:     Draining,
	notReady:     NodeNotReady,
	noNetwork:    NetworkUnavailable,
	dataPathDown: DataPathDown,
	noQuorum:     NoQuorum,
	unheard:      Unheard,
	linkDown:     LinkDown,
}

// unfitTier returns the health tier for a value of Standing.Unfit. Unknown values rank as
// DataPathDown. So do ForwardingOff and NotForwarding, which also mean that the node drops client
// traffic.
func unfitTier(unfit Reason) tier {
	switch unfit {
	case "":
		return normal
	case NodeNotReady:
		return notReady
	case NetworkUnavailable:
		return noNetwork
	case NoQuorum:
		return noQuorum
	}
	return dataPathDown
}

// bgpUnfitTier returns the BGP health tier for a value of Standing.Unfit. Unlike unfitTier, it
// treats NoQuorum and NotForwarding as healthy, because BGP needs no quorum and peer checks test
// only layer 2.
func bgpUnfitTier(unfit Reason) tier {
	if unfit == NoQuorum || unfit == NotForwarding {
		return normal
	}
	return unfitTier(unfit)
}

// tier returns the member's health tier, ignoring whether it is draining or unfit.
func (m *Member) tier() tier {
	switch {
	case m.Stale:
		return stale
	case m.Settling:
		return settling
	}
	return normal
}

// lastResortTier returns the member's health tier, taking into account whether it is draining or
// unfit. It applies when such nodes are admitted as a last resort.
func (m *Member) lastResortTier() tier {
	switch {
	case m.Unfit != "":
		return unfitTier(m.Unfit)
	case m.Draining:
		return draining
	}
	return m.tier()
}

// tieredCandidates groups candidate nodes by health tier.
type tieredCandidates struct {
	tiers [linkDown + 1][]string // each sorted by name
	size  int                    // total over all tiers
}

func (c *tieredCandidates) add(t tier, node string) {
	c.tiers[t] = append(c.tiers[t], node)
	c.size++
}

// hasHealthyBesides reports whether there is a candidate outside nodes that is neither draining nor
// unfit, and whose interface works.
func (c *tieredCandidates) hasHealthyBesides(nodes []string) bool {
	isOther := func(name string) bool { return !slices.Contains(nodes, name) }
	return slices.ContainsFunc(slices.Concat(c.tiers[:stale+1]...), isOther)
}

// has reports whether node is a candidate in any tier.
func (c *tieredCandidates) has(node string) bool {
	for _, names := range c.tiers {
		if _, found := slices.BinarySearch(names, node); found {
			return true
		}
	}
	return false
}

// behind maps each candidate below the normal health tier to the reason for its tier. It returns
// nil if there are no such candidates.
func (c *tieredCandidates) behind() map[string]Reason {
	var out map[string]Reason
	for t, names := range c.tiers {
		for _, name := range names {
			if tier(t) == normal {
				break
			}
			if out == nil {
				out = map[string]Reason{}
			}
			out[name] = tierReasons[t]
		}
	}
	return out
}
