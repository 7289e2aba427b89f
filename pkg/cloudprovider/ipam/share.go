package ipam

import (
	"net/netip"
	"slices"
)

// sharingGroup names the Services with a sharing key that may share addresses,
// ports permitting, and their addresses of one family.
type sharingGroup struct {
	sharing
	family Family
}

// sharedAddresses are the addresses that a sharing group holds.
type sharedAddresses struct {
	addresses []netip.Addr // ascending
	ports     map[Port]int // on how many of the addresses it is in use
}

// sharingGroup must not be called for a Service without a sharing key.
func (s *service) sharingGroup(f Family) sharingGroup {
	return sharingGroup{*s.sharing, f}
}

// share adds an address that a Service holds to its sharing group.
func (a *Allocator) share(s *service, addr netip.Addr) {
	if s.sharing == nil {
		return
	}
	id := s.sharingGroup(familyOf(addr))
	groups := a.sharingGroups[id.key]
	if groups == nil {
		groups = map[sharingGroup]*sharedAddresses{}
		a.sharingGroups[id.key] = groups
	}
	c := groups[id]
	if c == nil {
		c = &sharedAddresses{ports: map[Port]int{}}
		groups[id] = c
	}
	if i, found := slices.BinarySearchFunc(c.addresses, addr, netip.Addr.Compare); !found {
		c.addresses = slices.Insert(c.addresses, i, addr)
	}
	for _, port := range s.ports {
		c.ports[port]++
	}
}

// unshare undoes share, with the same spec. The address must not count the
// Service as a user any more, unless it is about to be entered again.
func (a *Allocator) unshare(s *service, addr netip.Addr) {
	if s.sharing == nil {
		return
	}
	id := s.sharingGroup(familyOf(addr))
	c := a.sharingGroups[id.key][id]
	for _, port := range s.ports {
		c.ports[port]--
		if c.ports[port] == 0 {
			delete(c.ports, port)
		}
	}
	another := false
	for u := range a.users(addr) {
		another = another || u != s && u.sameSharing(&s.spec)
	}
	if !another {
		if i, found := slices.BinarySearchFunc(c.addresses, addr, netip.Addr.Compare); found {
			c.addresses = slices.Delete(c.addresses, i, i+1)
		}
	}
	if len(c.addresses) == 0 {
		delete(a.sharingGroups[id.key], id)
	}
	if len(a.sharingGroups[id.key]) == 0 {
		delete(a.sharingGroups, id.key)
	}
}

// shareable returns the lowest address that others hold and the Service may
// share, and that suits it.
func (a *Allocator) shareable(s *service, f Family, suits func(netip.Addr) bool) (netip.Addr, bool) {
	if s.sharing == nil {
		return netip.Addr{}, false
	}
	c := a.sharingGroups[s.sharing.key][s.sharingGroup(f)]
	if c == nil || c.portTakenEverywhere(s.ports) {
		return netip.Addr{}, false
	}
	for _, addr := range c.addresses {
		if !slices.Contains(s.held, addr) && a.firstConflict(s, addr) == nil && suits(addr) {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// unsharable returns the lowest address that is held under the sharing key of
// a Service and that it cannot share all the same, and who is in its way.
func (a *Allocator) unsharable(s *service, f Family) (lowest netip.Addr, holder *service) {
	for id, c := range a.sharingGroups[s.sharing.key] {
		if id.family != f {
			continue
		}
		for _, addr := range c.addresses {
			if holder != nil && lowest.Less(addr) {
				break
			}
			if other := a.firstConflict(s, addr); other != nil {
				lowest, holder = addr, other
				break
			}
		}
	}
	return lowest, holder
}

// portTakenEverywhere tells whether one of the ports is in use on every address: then
// there is no need to look at each.
func (a *sharedAddresses) portTakenEverywhere(ports []Port) bool {
	return slices.ContainsFunc(ports, func(p Port) bool { return a.ports[p] >= len(a.addresses) })
}

// firstConflict returns the first Service, by name, that does not let another one
// have an address with it, nil if there is none. Who is about to leave counts.
func (a *Allocator) firstConflict(s *service, addr netip.Addr) *service {
	h := a.allocations[addr]
	if h == nil {
		return nil
	}
	var first *service
	for _, u := range h.holders {
		if u != s && !s.mayShareWith(u) && (first == nil || u.key < first.key) {
			first = u
		}
	}
	return first
}

// conflictingUsers returns the Services that hold an address and cannot keep it together with s.
func (a *Allocator) conflictingUsers(s *service, addr netip.Addr) []*service {
	var out []*service
	for u := range a.users(addr) {
		if u != s && !s.mayStayWith(u) {
			out = append(out, u)
		}
	}
	return out
}
