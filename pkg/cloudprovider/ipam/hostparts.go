package ipam

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A pool with host parts arrives with plain addresses, and all other rules see only those.
// This file has what remains: requests for a host part, and the move to a new subnet.

// hostParts returns the pool's host parts of a family, which may be none. The pool may be nil.
func (p *pool) hostParts(f Family) config.HostParts {
	if p == nil {
		return config.HostParts{}
	}
	h, _ := p.HostPartsOf(config.Family(f))
	return h
}

// awaitsSubnet says why the pool's host parts of a family have no subnet. It returns nil if
// they have one, or if there are none.
func (p *pool) awaitsSubnet(f Family) *refusal {
	h := p.hostParts(f)
	if len(h.Ranges) == 0 || h.Subnet.IsValid() {
		return nil
	}
	return p.waitsFor(h)
}

func (p *pool) waitsFor(h config.HostParts) *refusal {
	return refuse(SubnetUnknown, "pool %q waits for its %s subnet: %s", p.Name, h.Family, cmp.Or(h.Waiting, "the controller has not chosen one yet"))
}

// stuckPool says why the pool of an address that a Service holds cannot follow the network,
// nil if all can.
func (a *Allocator) stuckPool(s *service) *refusal {
	if !a.hasHostParts {
		return nil
	}
	for _, addr := range s.held {
		p := a.poolOf(addr)
		if h := p.hostParts(familyOf(addr)); h.Waiting != "" && h.Subnet.Contains(addr) {
			return p.waitsFor(h)
		}
	}
	return nil
}

// followSubnets applies followSubnet to all Services, before any other Service can take one
// of the new addresses.
func (a *Allocator) followSubnets() {
	if !a.hasHostParts {
		return
	}
	all := slices.Collect(maps.Values(a.services))
	slices.SortFunc(all, func(x, y *service) int { return seniority(x.precedence, y.precedence) })
	for _, s := range all {
		a.followSubnet(s)
		if s.asked != nil {
			a.requesters.set(s)
		}
	}
}

// followSubnet replaces the addresses that a Service holds in a former subnet of their pool,
// and resolves the host parts that it requests. If the new address is not available, the old
// one stays, and mismatch has the Service look for another.
//
// The rule looks only at where an address lies, so a new leader finishes a move without knowing
// that one was under way.
func (a *Allocator) followSubnet(s *service) {
	if a.hasHostParts && s.ours {
		held := slices.Clone(s.held)
		for i, old := range held {
			if addr := a.renumbered(old); a.isAvailableTo(s, addr) {
				a.setJoinNumber(s, addr, a.joinNumber(s, old))
				a.drop(s, old)
				a.acquire(s, addr)
				held[i] = addr
			}
		}
		s.held = held
	}
	a.resolveRequest(s)
}

// renumbered returns what a held address is in the present subnet of its pool. It is invalid
// unless the address is in a former subnet, and in no pool.
func (a *Allocator) renumbered(addr netip.Addr) netip.Addr {
	return a.byName[a.origins[addr]].hostParts(familyOf(addr)).Renumbered(addr)
}

// isAvailableTo tells whether a Service can be renumbered to an address. Those that it shares with
// may be there already, so the rule for staying together applies, and not that for joining.
func (a *Allocator) isAvailableTo(s *service, addr netip.Addr) bool {
	seg := a.segmentOf(addr)
	if seg == nil || slices.Contains(s.held, addr) {
		return false
	}
	h := a.allocations[addr]
	taken := h != nil && slices.ContainsFunc(h.holders, func(u *service) bool { return u != s && !s.mayStayWith(u) })
	return a.assignable(seg, addr) && !taken
}

// resolveRequest puts the host parts that a Service requests into the subnets of their pools.
// One without a pool or a subnet stays as it is, and is refused.
func (a *Allocator) resolveRequest(s *service) {
	if s.asked == nil || !slices.ContainsFunc(s.asked.written, config.IsHostPart) {
		return
	}
	resolved := *s.asked // a copy of the Allocator shares the original
	resolved.addresses = nil
	for _, addr := range resolved.written {
		inSubnet := a.poolOfHostPart(s, addr).hostParts(familyOf(addr)).Address(addr)
		resolved.addresses = append(resolved.addresses, cmp.Or(inSubnet, addr))
	}
	resolved.addresses = distinct(resolved.addresses)
	s.asked = &resolved
}

// poolOfHostPart returns the pool that a request for a host part means, nil if none has it.
// Of several, that is the one from which the Service has it already, or else the first that
// would serve it. Whether a pool has a subnet does not count: a Service would otherwise get a
// ULA only because the provider's prefix is late.
func (a *Allocator) poolOfHostPart(s *service, hostPart netip.Addr) *pool {
	if a.segmentOf(hostPart) != nil {
		return nil // a pool lists it under addresses
	}
	f := familyOf(hostPart)
	requested := constraint{pools: s.request().pools}
	var pools []*pool
	for _, p := range a.byPriority {
		if p.hostParts(f).Contains(hostPart) && requested.allowsPool(p) {
			pools = append(pools, p)
		}
	}
	for _, suits := range []func(*pool) bool{
		func(p *pool) bool { return slices.Contains(s.held, p.hostParts(f).Address(hostPart)) },
		func(p *pool) bool { return p.AutoAssign && p.closed() == nil && p.serves(s, false) == nil },
		func(*pool) bool { return true },
	} {
		if i := slices.IndexFunc(pools, suits); i >= 0 {
			return pools[i]
		}
	}
	return nil
}

// unresolved says why a requested host part is no address. It returns nil for other addresses.
func (s *search) unresolved(addr netip.Addr) *refusal {
	if !s.hasHostParts || !config.IsHostPart(addr) {
		return nil
	}
	if no := s.poolOfHostPart(s.s, addr).awaitsSubnet(familyOf(addr)); no != nil {
		return no
	}
	return refuse(AddressNotInPool, "host part %s is in no pool that the Service may use", addr)
}

// describeRenumbering names the addresses in a status that a decision replaces because their
// pool has a new subnet, each with its replacement.
func (a *Allocator) describeRenumbering(shown, decided []netip.Addr) string {
	if !a.hasHostParts {
		return ""
	}
	var texts []string
	for _, old := range shown {
		to := Replacement(old, shown, decided)
		if to.IsValid() && a.renumbered(old).IsValid() {
			texts = append(texts, fmt.Sprintf("%s replaces %s, because pool %q has a new subnet", to, old, a.origins[old]))
		}
	}
	return strings.Join(texts, "; ")
}
