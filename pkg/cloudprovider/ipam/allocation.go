package ipam

import (
	"iter"
	"net/netip"
	"slices"
	"time"
)

// cooldownPeriod is how long a freed address is given out last. An announcer or a router that
// lags may still send its traffic to the former Service's node.
const cooldownPeriod = 30 * time.Second

// allocation is an address that is not free.
type allocation struct {
	segment *segment   // nil: in no pool
	holders []*service // hold it, or gave it up and may still show it in their status
}

// exclusion is why an address is never given out, though a pool contains it.
type exclusion struct {
	reason Reason
	text   string
}

// cooldownEntry is an address that cools down, or else a Service that has been released.
type cooldownEntry struct {
	addr     netip.Addr
	released Key
	at       time.Time
}

// users returns the Services that hold an address; more than one: they share
// it.
func (a *Allocator) users(addr netip.Addr) iter.Seq[*service] {
	return func(yield func(*service) bool) {
		h := a.allocations[addr]
		if h == nil {
			return
		}
		for _, s := range h.holders {
			if slices.Contains(s.held, addr) && !yield(s) {
				return
			}
		}
	}
}

func (a *allocation) inNamespace(namespace string) bool {
	return slices.ContainsFunc(a.holders, func(s *service) bool { return s.namespace() == namespace })
}

// bindToPool finds the segment of an allocation in the current pools, and counts
// the address as taken there.
func (a *Allocator) bindToPool(addr netip.Addr, h *allocation) {
	before := h.segment
	h.segment = a.segmentOf(addr)
	if h.segment == nil {
		if before != nil {
			a.origins[addr] = before.pool.Name
		}
		return
	}
	delete(a.origins, addr)
	p := h.segment.pool
	p.held[familyOf(addr).index()]++
	if !a.assignable(h.segment, addr) {
		p.unassignable[familyOf(addr).index()]++
	}
	h.segment.free.ready.cut(single(addr))
	h.segment.free.cooling.cut(single(addr))
	var counted []string
	for _, s := range h.holders {
		if !slices.Contains(counted, s.namespace()) {
			counted = append(counted, s.namespace())
			p.perNamespace[s.namespace()]++
		}
	}
}

// acquire makes a Service hold an address, whoever else does.
func (a *Allocator) acquire(s *service, addr netip.Addr) {
	h, taken := a.allocations[addr]
	switch {
	case !taken:
		h = &allocation{holders: []*service{s}}
		a.allocations[addr] = h
		delete(a.cooling, addr)
		a.bindToPool(addr, h)
	case !slices.Contains(h.holders, s):
		if h.segment != nil && !h.inNamespace(s.namespace()) {
			h.segment.pool.perNamespace[s.namespace()]++
		}
		h.holders = append(h.holders, s)
	}
	s.dropped = without(s.dropped, addr)
	s.held = append(s.held, addr)
	a.inheritHistory(s, addr)
	a.share(s, addr)
	a.markChanged(addr, s.sharing != nil)
}

// markChanged notes that the holders of an address, or their specs, have
// changed. available says that this may let another Service have the address,
// which counts only if a pool gives it out.
func (a *Allocator) markChanged(addr netip.Addr, available bool) {
	a.changed = true
	if seg := a.allocations[addr].segment; available && seg != nil && seg.pool.closed() == nil {
		a.moreRoom = true
	}
}

// drop makes a Service hold an address no more. The address is not free
// before release: the status may still show it.
func (a *Allocator) drop(s *service, addr netip.Addr) {
	s.held = without(s.held, addr)
	s.dropped = append(s.dropped, addr)
	s.forgetHistory(addr)
	a.setJoinNumber(s, addr, 0)
	a.unshare(s, addr)
	a.markChanged(addr, true)
}

// release ends the hold of a Service on an address that it has dropped. The
// address is free if nobody else holds it.
func (a *Allocator) release(s *service, addr netip.Addr) {
	h := a.allocations[addr]
	h.holders = without(h.holders, s)
	s.dropped = without(s.dropped, addr)
	if h.segment != nil {
		a.uncount(s.namespace(), h)
	}
	a.markChanged(addr, true)
	if len(h.holders) == 0 {
		a.free(addr, h)
	}
}

// uncount takes an address from the quota of a namespace, if none of its
// Services has it any more.
func (a *Allocator) uncount(namespace string, h *allocation) {
	p := h.segment.pool
	if h.inNamespace(namespace) {
		return
	}
	p.perNamespace[namespace]--
	if p.perNamespace[namespace] == 0 {
		delete(p.perNamespace, namespace)
	}
}

// releaseDropped releases all addresses that a Service has given up.
func (a *Allocator) releaseDropped(s *service) {
	for len(s.dropped) > 0 {
		a.release(s, s.dropped[0])
	}
	s.reassigned = false
	s.leftSharing = false
}

func (a *Allocator) dropAll(s *service) {
	for len(s.held) > 0 {
		a.drop(s, s.held[0])
	}
}

// free returns an address to its pool and starts its cool-down.
func (a *Allocator) free(addr netip.Addr, h *allocation) {
	delete(a.allocations, addr)
	delete(a.origins, addr)
	a.cooling[addr] = a.now
	a.cooldownQueue = append(a.cooldownQueue, cooldownEntry{addr: addr, at: a.now})
	if h.segment == nil {
		return
	}
	f := familyOf(addr)
	h.segment.pool.held[f.index()]--
	if !a.assignable(h.segment, addr) {
		h.segment.pool.unassignable[f.index()]--
		return
	}
	h.segment.free.cooling.add(single(addr))
}

// assignable tells whether the pool gives an address out while it is free.
func (a *Allocator) assignable(seg *segment, addr netip.Addr) bool {
	return !a.exclusions.excludes(seg, addr) && !seg.pool.avoids(addr)
}

// expireCooldowns sets the time and ends the cool-downs that are over. It also
// ends those that begin after now, so a clock that was set back delays nothing.
func (a *Allocator) expireCooldowns(now time.Time) {
	a.now = now
	for len(a.cooldownQueue) > 0 {
		next := a.cooldownQueue[0]
		if age := now.Sub(next.at); 0 <= age && age < cooldownPeriod {
			return
		}
		a.cooldownQueue = a.cooldownQueue[1:]
		if since, cools := a.cooling[next.addr]; cools && since.Equal(next.at) {
			delete(a.cooling, next.addr)
			a.markReady(next.addr)
		}
		if a.released[next.released].at.Equal(next.at) {
			delete(a.released, next.released)
		}
	}
}

// markReady moves a free address from the cooling to the ready ones.
func (a *Allocator) markReady(addr netip.Addr) {
	if seg := a.segmentOf(addr); seg != nil && a.assignable(seg, addr) {
		seg.free.cooling.cut(single(addr))
		seg.free.ready.add(single(addr))
	}
}

// markCooling moves a free address from the ready to the cooling ones.
func (a *Allocator) markCooling(addr netip.Addr) {
	if seg := a.segmentOf(addr); seg != nil && a.assignable(seg, addr) {
		seg.free.ready.cut(single(addr))
		seg.free.cooling.add(single(addr))
	}
}

// without returns a list without one of its elements, nil if it was the last.
func without[T comparable](list []T, gone T) []T {
	if len(list) == 1 && list[0] == gone {
		return nil
	}
	if i := slices.Index(list, gone); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}
