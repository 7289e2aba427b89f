package ipam

import (
	"net/netip"
	"slices"
	"time"
)

// Another load balancer may allocate from the same ranges, as during a migration. Its addresses are
// kept out of the pools' free ranges, so they are never chosen automatically. They are not
// allocations: requests, reservations and sharing ignore them, and they displace no Service.

// unmanaged indexes the addresses of the Services that we do not manage.
type unmanaged struct {
	addresses map[Key][]netip.Addr
	services  map[netip.Addr]int // how many of these Services list each address
}

// SetUnmanaged replaces the addresses that another load balancer has given to a Service. Automatic
// allocation skips them until they are replaced again; Release does not affect them. SetUnmanaged
// reports whether a newly listed address is also allocated to one of our Services.
func (a *Allocator) SetUnmanaged(key Key, addresses []netip.Addr, now time.Time) (collides bool) {
	before := a.unmanaged.addresses[key]
	if slices.Equal(before, addresses) {
		return false
	}
	a.expireCooldowns(now)
	for _, addr := range addresses {
		a.unmanaged.services[addr]++
		if a.unmanaged.services[addr] == 1 {
			a.withhold(addr)
			collides = collides || a.isAllocated(addr)
		}
	}
	for _, addr := range before {
		a.unmanaged.services[addr]--
		if a.unmanaged.services[addr] == 0 {
			delete(a.unmanaged.services, addr)
			a.stopWithholding(addr)
		}
	}
	if len(addresses) == 0 {
		delete(a.unmanaged.addresses, key)
	} else {
		a.unmanaged.addresses[key] = slices.Clone(addresses)
	}
	return collides
}

// choosable reports whether addr, which lies in seg, belongs in the segment's free ranges while
// none of our Services has it.
func (a *Allocator) choosable(seg *segment, addr netip.Addr) bool {
	return a.usable(seg, addr) && !a.exclusions.withholdsOwn(seg, addr)
}

// usable is like choosable, but also accepts the cluster's own addresses.
func (a *Allocator) usable(seg *segment, addr netip.Addr) bool {
	withheld := seg.owner == "" && a.unmanaged.services[addr] > 0
	return !withheld && a.assignable(seg, addr)
}

// unreservedSegment returns the segment of addr, or nil if addr is reserved, excluded or in no pool.
func (a *Allocator) unreservedSegment(addr netip.Addr) *segment {
	seg := a.segmentOf(addr)
	if seg == nil || seg.owner != "" || !a.assignable(seg, addr) {
		return nil
	}
	return seg
}

// withhold removes an unmanaged Service's address from its pool's free ranges.
func (a *Allocator) withhold(addr netip.Addr) {
	seg := a.unreservedSegment(addr)
	if seg == nil {
		return
	}
	seg.pool.unmanaged[familyOf(addr).index()]++
	seg.free.ready.cut(single(addr))
	seg.free.cooling.cut(single(addr))
	a.changed = true
}

// stopWithholding returns an address to its pool once no unmanaged Service lists it.
func (a *Allocator) stopWithholding(addr netip.Addr) {
	seg := a.unreservedSegment(addr)
	if seg == nil {
		return
	}
	seg.pool.unmanaged[familyOf(addr).index()]--
	if a.allocations[addr] == nil {
		a.startCooldown(addr)
	}
	a.changed, a.moreRoom = true, true
}

// countWithheld returns how many addresses of family f would be free in p without the unmanaged
// Services.
func (a *Allocator) countWithheld(p *pool, f Family) (n uint64) {
	if p.unmanaged[f.index()] == 0 {
		return 0
	}
	for addr := range a.unmanaged.services {
		seg := a.unreservedSegment(addr)
		inPool := seg != nil && seg.pool == p && familyOf(addr) == f
		if inPool && a.allocations[addr] == nil {
			n++
		}
	}
	return n
}
