package ipam

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// exclusions are the addresses that are never given out.
type exclusions struct {
	hosts   map[netip.Addr]exclusion // a Node or the API server has them: no Service is announced with one
	ranges  []netipx.IPRange         // disjoint; a Service that has one keeps it
	routers map[netip.Addr]string    // the configuration names them; a Service that has one keeps it

	// nextHops are all that announcers have reported to this process, but for established
	// addresses. The report may be outdated, so a Service still gets one that it requests or
	// has reserved.
	nextHops map[netip.Addr]bool
}

// exclusionsOf returns the addresses of a cluster that are never given out.
func exclusionsOf(c Cluster) exclusions {
	b := exclusions{hosts: make(map[netip.Addr]exclusion, len(c.NodeAddresses)+len(c.Reserved)), ranges: c.Excluded, routers: c.Routers}
	for _, addr := range c.Reserved {
		b.hosts[addr] = exclusion{AddressInUse, "an address of the API server"}
	}
	for addr, node := range c.NodeAddresses {
		b.hosts[addr] = exclusion{NodeAddress, "an address of Node " + node}
	}
	return b
}

// why tells why an address is never given out, and whether that is so.
func (e exclusions) why(addr netip.Addr) (exclusion, bool) {
	if why, ok := e.hosts[addr]; ok {
		return why, true
	}
	if what, ok := e.routers[addr]; ok {
		return exclusion{AddressInUse, what}, true
	}
	return exclusion{AddressInUse, "set aside by nodes.excludeAddresses"}, e.inRanges(addr)
}

func (e exclusions) has(addr netip.Addr) bool {
	_, has := e.why(addr)
	return has
}

func (e exclusions) inRanges(addr netip.Addr) bool {
	return slices.ContainsFunc(e.ranges, func(r netipx.IPRange) bool { return r.Contains(addr) })
}

// exclude removes the exclusions from the free ranges and from the pools' sizes.
func (l *layout) exclude(b exclusions) {
	for _, r := range b.ranges {
		for _, seg := range l.segments {
			if common, ok := intersection(r, seg.IPRange); ok {
				seg.exclude(common)
			}
		}
	}
	singles := slices.Concat(slices.Collect(maps.Keys(b.hosts)), slices.Collect(maps.Keys(b.routers)), slices.Collect(maps.Keys(b.nextHops)))
	slices.SortFunc(singles, netip.Addr.Compare)
	for _, addr := range slices.Compact(singles) {
		if seg := l.segmentOf(addr); seg != nil && !b.inRanges(addr) && b.excludes(seg, addr) {
			seg.exclude(single(addr))
		}
	}
}

// excludes tells whether an address of a segment is not among those to choose from.
func (e exclusions) excludes(seg *segment, addr netip.Addr) bool {
	return e.has(addr) || e.nextHops[addr] && seg.owner == ""
}

// exclude removes a part of the segment from what is given out.
func (seg *segment) exclude(r netipx.IPRange) {
	seg.free.ready.cut(r)
	i := familyOf(r.From()).index()
	if seg.pool.size[i] < maxCount {
		seg.pool.size[i] -= seg.pool.countable(r)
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
