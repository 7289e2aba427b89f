package ipam

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// exclusions contains the addresses that are never allocated.
type exclusions struct {
	hosts   map[netip.Addr]exclusion // addresses of Nodes and the API server, which are never announced
	ranges  []netipx.IPRange         // disjoint; existing allocations are kept
	routers map[netip.Addr]string    // routers named in the configuration; existing allocations are kept

	// nextHops contains all next hops that announcers have reported to this process, except
	// established addresses (see nexthops.go). A report may be outdated, so a Service can still get
	// such an address by request or reservation.
	nextHops map[netip.Addr]bool

	own map[netip.Addr]Own // see own.go
}

// exclusionsOf collects the addresses in c that must not be allocated.
func exclusionsOf(c Cluster) exclusions {
	b := exclusions{hosts: make(map[netip.Addr]exclusion, len(c.NodeAddresses)+len(c.Reserved)), ranges: c.Excluded, routers: c.Routers, own: c.Own}
	for _, addr := range c.Reserved {
		b.hosts[addr] = exclusion{AddressInUse, "an address of the API server"}
	}
	for addr, node := range c.NodeAddresses {
		b.hosts[addr] = exclusion{NodeAddress, "an address of Node " + node}
	}
	return b
}

// why reports whether addr is excluded from allocation, and if so returns the reason. It does not
// consider next hops.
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

// excludes reports whether addr, which lies in seg, is excluded from automatic allocation. A next
// hop is excluded only if seg is not reserved.
func (e exclusions) excludes(seg *segment, addr netip.Addr) bool {
	return e.has(addr) || e.nextHops[addr] && seg.owner == ""
}

// exclude removes r from the segment's free addresses and from its pool's size.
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
