package ipam

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A user who requests a LAN address for a public Service does not expect the other family to stay
// public. So when a changed request takes one family out of a pool, the other family follows into
// the requested address's pool.
//
// That happens only in the decision that meets the request. Afterwards nothing distinguishes the
// Service from a Service that has always had two pools, and whose working addresses must stay.
//
// The request may be undone, as by helm rollback. So the address that is left becomes a former address
// (reinstalled.go), which the family prefers when it follows back into that pool.

// A departure is a Service's move out of a pool, to an address that it requests.
type departure struct {
	from      string       // the pool
	to        netip.Addr   // the requested address
	followers []netip.Addr // the addresses that may follow it
}

// departures returns a departure for each address that s gives up for a requested address when slots
// are assigned.
func (a *Allocator) departures(s *service, slots []slot) (out []departure) {
	r := s.request()
	if len(r.pools) > 0 {
		return nil // requested pools apply to both families anyway
	}
	for _, addr := range s.assigned {
		requested := inFamily(familyOf(addr), r.addresses)
		// An edit of the pools can resolve an unchanged host part in another pool.
		mayBeUnchanged := slices.ContainsFunc(r.written, config.IsHostPart) && a.poolOf(addr) == nil
		if len(requested) == 0 || slices.Contains(requested, addr) || mayBeUnchanged {
			continue
		}
		d := departure{from: a.sourcePool(addr)}
		switch t := slotOf(slots, addr); {
		case t != nil && t.requestsOther:
			d.to = t.got
		case t == nil && r.count <= len(requested):
			d.to = requested[0]
		}
		if d.from != "" && d.to.IsValid() {
			d.followers = a.unboundAddresses(s, d.from)
			out = append(out, d)
		}
	}
	return out
}

// unboundAddresses returns the addresses that s has from a pool, unless they are reserved or s
// requests an address of their family.
func (a *Allocator) unboundAddresses(s *service, pool string) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(s.assigned), func(addr netip.Addr) bool {
		isRequested := len(inFamily(familyOf(addr), s.request().addresses)) > 0
		return isRequested || a.isReservedFor(s, addr) || a.sourcePool(addr) != pool
	})
}

// followRequests moves the followers of each departure whose family has left its pool altogether, if
// the new pool selects s. It reports whether an address has moved.
func (a *Allocator) followRequests(s *service, left []departure) bool {
	var moved []netip.Addr
	for _, d := range left {
		to := a.poolOf(d.to)
		hasArrived := to != nil && slices.Contains(s.assigned, d.to)
		remains := slices.ContainsFunc(inFamily(familyOf(d.to), s.assigned), func(addr netip.Addr) bool { return a.sourcePool(addr) == d.from })
		if !hasArrived || remains || a.checkSelectors(s, to, false) != nil {
			continue
		}
		for _, addr := range d.followers {
			if a.moveInto(s, addr, to) {
				moved = append(moved, addr)
			}
		}
	}
	a.memory.remember(s.key, moved, a.now)
	return len(moved) > 0
}

// moveInto replaces addr with an address of p, and reports whether p had one for s at once.
func (a *Allocator) moveInto(s *service, addr netip.Addr, p *pool) bool {
	f, slots := familyOf(addr), a.slots(s)
	t := slotOf(slots, addr)
	if t == nil {
		return false // s has given it up since
	}
	*t = slot{constraint: constraint{family: f, pools: []string{p.Name}}, kept: t.kept, requestsOther: true, needsSearch: true, follows: true}
	var pair [2]*slot
	pair[f.index()] = t
	q := a.newSearch(s, slots, pair)
	q.former, _ = a.formerAddresses(s, true) // a follower never waits, so their expiry needs no retry
	t.got = q.findFollower(f)
	if t.gains() {
		a.assign(s, slots)
	}
	return t.gains()
}
