package ipam

import (
	"iter"
	"net/netip"
	"slices"
	"time"
)

// cooldownPeriod is how long a freed address is allocated only as a last resort. A lagging
// announcer or router may still send its traffic to the previous Service's node.
const cooldownPeriod = 30 * time.Second

// allocation is the state of an address that is not free.
type allocation struct {
	segment *segment   // nil if the address is in no pool
	holders []*service // Services that have the address, or dropped it but may still list it in their status
}

// exclusion is the reason why an address is never allocated, even if a pool contains it.
type exclusion struct {
	reason Reason
	text   string
}

// cooldownEntry records when either an address was freed or a Service was released.
type cooldownEntry struct {
	addr     netip.Addr
	released Key
	at       time.Time
}

// users yields the Services that currently have addr, omitting Services that have dropped it. It
// yields several if addr is shared.
func (a *Allocator) users(addr netip.Addr) iter.Seq[*service] {
	return func(yield func(*service) bool) {
		h := a.allocations[addr]
		if h == nil {
			return
		}
		for _, s := range h.holders {
			if slices.Contains(s.assigned, addr) && !yield(s) {
				return
			}
		}
	}
}

func (a *allocation) inNamespace(namespace string) bool {
	return slices.ContainsFunc(a.holders, func(s *service) bool { return s.namespace() == namespace })
}

// bindToPool links h, the allocation of addr, to its segment in the current pools. It removes addr
// from the pool's free addresses, and updates the usage and quota counts.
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
	p.used[familyOf(addr).index()]++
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

// acquire assigns addr to s, without checking for conflicts with other Services.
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
	s.assigned = append(s.assigned, addr)
	a.inheritHistory(s, addr)
	a.share(s, addr)
	a.markChanged(addr, s.sharing != nil)
}

// markChanged schedules a retry of the waiting Services, because the Services on addr or their
// specs have changed. available means that another Service might now get addr. If so, and addr's
// pool is open, the retry runs before the next Decide.
func (a *Allocator) markChanged(addr netip.Addr, available bool) {
	a.changed = true
	if seg := a.allocations[addr].segment; available && seg != nil && seg.pool.closed() == nil {
		a.moreRoom = true
	}
}

// drop takes addr away from s. The address is not free until release is called, because the
// Service's status may still list it.
func (a *Allocator) drop(s *service, addr netip.Addr) {
	s.assigned = without(s.assigned, addr)
	s.dropped = append(s.dropped, addr)
	s.forgetHistory(addr)
	a.setJoinNumber(s, addr, 0)
	a.unshare(s, addr)
	a.markChanged(addr, true)
}

// release removes the last reference from s to addr, which s has already dropped. It frees addr
// unless another Service has it.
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

// uncount stops counting allocation h towards the namespace's pool quota, unless a Service in the
// namespace still has the address.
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

// releaseDropped releases all addresses that s has dropped, so that other Services can get them.
func (a *Allocator) releaseDropped(s *service) {
	for len(s.dropped) > 0 {
		a.release(s, s.dropped[0])
	}
	s.reassigned = false
	s.leftSharing = false
}

func (a *Allocator) dropAll(s *service) {
	for len(s.assigned) > 0 {
		a.drop(s, s.assigned[0])
	}
}

// free returns an address to its pool and starts its cool-down.
func (a *Allocator) free(addr netip.Addr, h *allocation) {
	delete(a.allocations, addr)
	delete(a.origins, addr)
	a.startCooldown(addr)
	if h.segment == nil {
		return
	}
	f := familyOf(addr)
	h.segment.pool.used[f.index()]--
	if !a.assignable(h.segment, addr) {
		h.segment.pool.unassignable[f.index()]--
	}
}

// startCooldown makes a free address a last resort for cooldownPeriod.
func (a *Allocator) startCooldown(addr netip.Addr) {
	a.cooling[addr] = a.now
	a.cooldownQueue = append(a.cooldownQueue, cooldownEntry{addr: addr, at: a.now})
	a.markCooling(addr)
}

// assignable reports whether addr, which lies in seg, may be allocated when it is free: it is
// neither excluded nor an avoided .0 or .255 address.
func (a *Allocator) assignable(seg *segment, addr netip.Addr) bool {
	return !a.exclusions.excludes(seg, addr) && !seg.pool.avoids(addr)
}

// expireCooldowns sets the Allocator's clock to now, and ends the expired holds, and the cool-downs
// of freed addresses and released Services. It also ends cool-downs that start in the future, so a
// clock that was set back delays nothing.
func (a *Allocator) expireCooldowns(now time.Time) {
	a.now = now
	a.expireHolds()
	a.expireFormerAddresses()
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

// markReady ends the cool-down of a free address by moving it to its segment's ready set.
func (a *Allocator) markReady(addr netip.Addr) {
	if seg := a.segmentOf(addr); seg != nil && a.choosable(seg, addr) {
		seg.free.cooling.cut(single(addr))
		seg.free.ready.add(single(addr))
	}
}

// markCooling moves a free address to its segment's cooling set, from which addresses are allocated
// last.
func (a *Allocator) markCooling(addr netip.Addr) {
	if seg := a.segmentOf(addr); seg != nil && a.choosable(seg, addr) {
		seg.free.ready.cut(single(addr))
		seg.free.cooling.add(single(addr))
	}
}

// without removes the first occurrence of gone from list, in place. It returns nil if that empties
// the list.
func without[T comparable](list []T, gone T) []T {
	if len(list) == 1 && list[0] == gone {
		return nil
	}
	if i := slices.Index(list, gone); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}
