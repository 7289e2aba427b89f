package ipam

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// barred are the addresses that are never given out.
type barred struct {
	others   map[netip.Addr]bar // a Node or the API server has them: no Service is announced with one
	excluded []netipx.IPRange   // disjoint; a Service that has one keeps it
}

// barredBy returns what a cluster bars.
func barredBy(c Cluster) barred {
	b := barred{others: make(map[netip.Addr]bar, len(c.NodeAddresses)+len(c.Reserved)), excluded: c.Excluded}
	for _, addr := range c.Reserved {
		b.others[addr] = bar{AddressInUse, "an address of the API server"}
	}
	for addr, node := range c.NodeAddresses {
		b.others[addr] = bar{NodeAddress, "an address of Node " + node}
	}
	return b
}

// why tells why an address is never given out, and whether that is so.
func (b barred) why(addr netip.Addr) (bar, bool) {
	if why, ok := b.others[addr]; ok {
		return why, true
	}
	return bar{AddressInUse, "set aside by nodes.excludeAddresses"}, b.excludes(addr)
}

func (b barred) has(addr netip.Addr) bool {
	_, has := b.why(addr)
	return has
}

func (b barred) excludes(addr netip.Addr) bool {
	return slices.ContainsFunc(b.excluded, func(r netipx.IPRange) bool { return r.Contains(addr) })
}

// bar takes what is barred off the shelves, and out of the count of what could
// be given out.
func (l *layout) bar(b barred) {
	for _, r := range b.excluded {
		for _, at := range l.places {
			if common, ok := intersection(r, at.IPRange); ok {
				at.bar(common)
			}
		}
	}
	for addr := range b.others {
		if at := l.at(addr); at != nil && !b.excludes(addr) {
			at.bar(single(addr))
		}
	}
}

// bar takes a part of a place out of what is given out.
func (at *place) bar(r netipx.IPRange) {
	at.shelf.rested.cut(r)
	i := familyOf(r.From()).index()
	if at.pool.size[i] < most {
		at.pool.size[i] -= at.pool.countable(r)
	}
}

func intersection(a, b netipx.IPRange) (netipx.IPRange, bool) {
	from, to := a.From(), a.To()
	if from.Less(b.From()) {
		from = b.From()
	}
	if b.To().Less(to) {
		to = b.To()
	}
	common := netipx.IPRangeFrom(from, to)
	return common, common.IsValid()
}
