package ipam

import (
	"net/netip"
	"slices"
)

// sharingGroup identifies the Services with equal sharing settings, for one family. They may share
// addresses if their ports do not clash.
type sharingGroup struct {
	sharing
	family Family
}

// sharedAddresses contains the addresses allocated to a sharing group.
type sharedAddresses struct {
	addresses []netip.Addr // ascending
	ports     map[Port]int // the number of addresses on which each port is in use
}

// sharingGroup returns the key of the group that s can share addresses of family f with. s must
// have a sharing key.
func (s *service) sharingGroup(f Family) sharingGroup {
	return sharingGroup{*s.sharing, f}
}

// share adds addr and the ports of s to the index of shareable addresses. It does nothing if s has
// no sharing key.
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

// unshare removes the entry for s on addr from the index of shareable addresses. s must have the
// same spec as when share was called, and must have dropped addr unless share is about to be called
// again.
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

// shareable returns the lowest address of family f that s could newly share with other Services and
// that satisfies wanted and suits. wanted runs before the search for conflicts, and suits after it.
func (a *Allocator) shareable(s *service, f Family, wanted, suits func(netip.Addr) bool) (netip.Addr, bool) {
	if s.sharing == nil {
		return netip.Addr{}, false
	}
	c := a.sharingGroups[s.sharing.key][s.sharingGroup(f)]
	if c == nil || c.portTakenEverywhere(s.ports) {
		return netip.Addr{}, false
	}
	for _, addr := range c.addresses {
		if wanted(addr) && !slices.Contains(s.assigned, addr) && a.firstConflict(s, addr) == nil && suits(addr) {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// unsharable returns the lowest address of family f that s cannot share even though it is allocated
// under the same sharing key, and the Service that conflicts with s. holder is nil if there is no
// such address.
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

// portTakenEverywhere reports whether one of ports is in use on every address of the group, in
// which case no address needs to be checked.
func (a *sharedAddresses) portTakenEverywhere(ports []Port) bool {
	return slices.ContainsFunc(ports, func(p Port) bool { return a.ports[p] >= len(a.addresses) })
}

// firstConflict returns the first Service by key that prevents s from sharing addr, or nil. It
// includes Services that have dropped addr but not released it yet.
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

// conflictingUsers returns the other Services that have addr and cannot keep sharing it with s.
func (a *Allocator) conflictingUsers(s *service, addr netip.Addr) []*service {
	var out []*service
	for u := range a.users(addr) {
		if u != s && !s.mayStayWith(u) {
			out = append(out, u)
		}
	}
	return out
}
