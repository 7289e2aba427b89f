package bgp

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// nextHopInterval is how often a session reads the addresses of its interface.
	nextHopInterval = time.Second

	// nextHopGrace is how long a change of the addresses must last before the next hops follow it.
	// Network managers briefly remove addresses when they apply their configuration, as
	// `netplan apply` does.
	nextHopGrace = 2 * time.Second
)

// NextHops are the addresses of a session's interface that this node advertises as next hops.
type NextHops struct {
	IPv4      netip.Addr // invalid if the interface has none
	IPv6      netip.Addr // a global address
	LinkLocal netip.Addr // without its zone; invalid unless the router is directly connected
}

// updated returns the next hops for a session from local to router, whose interface now has the
// given addresses. h contains the current next hops, and is zero for a new session.
//
// local is always the next hop of its own kind (IPv4, global IPv6 or link-local). Each other next
// hop changes only if its address is gone and the interface has a replacement.
func (h NextHops) updated(local, router netip.Addr, addresses []address) NextHops {
	var next NextHops
	next.add(local.WithZone(""))
	candidates := nextHopCandidates(router, addresses)
	current := []netip.Addr{h.IPv4, h.IPv6, h.LinkLocal}
	for _, a := range current {
		if slices.Contains(candidates, a) {
			next.add(a)
		}
	}
	for _, a := range slices.Concat(candidates, current) {
		next.add(a)
	}
	if router.IsLoopback() {
		// The node's own routing daemon replaces the next hop when it re-advertises a route.
		next.IPv4 = cmp.Or(next.IPv4, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
		next.IPv6 = cmp.Or(next.IPv6, netip.IPv6Loopback())
	}
	return next
}

// add stores a as the IPv4, global IPv6 or link-local next hop, unless that next hop is already
// set. It ignores invalid and loopback addresses.
func (h *NextHops) add(a netip.Addr) {
	switch {
	case !a.IsValid(), a.IsLoopback():
	case a.Is4():
		h.IPv4 = cmp.Or(h.IPv4, a)
	case a.IsLinkLocalUnicast():
		h.LinkLocal = cmp.Or(h.LinkLocal, a)
	default:
		h.IPv6 = cmp.Or(h.IPv6, a)
	}
}

// nextHopCandidates returns the addresses of an interface that router can use as next hops, best
// first.
func nextHopCandidates(router netip.Addr, addresses []address) []netip.Addr {
	neighbour := slices.ContainsFunc(addresses, func(a address) bool { return a.Contains(router.WithZone("")) })
	var stable, unstable, temporary []netip.Addr
	for _, a := range addresses {
		switch ip := a.Addr(); {
		case ip.IsLinkLocalUnicast() && !neighbour:
		case a.flags&unix.IFA_F_DADFAILED != 0: // another host has the address
		case ip.Is6() && a.flags&unix.IFA_F_TEMPORARY != 0: // in IPv4, this bit marks a secondary address
			temporary = append(temporary, ip)
		case a.flags&(unix.IFA_F_DEPRECATED|unix.IFA_F_TENTATIVE) != 0:
			unstable = append(unstable, ip)
		default:
			stable = append(stable, ip)
		}
	}
	return slices.Concat(stable, unstable, temporary)
}

// watchNextHops sends each lasting change of the next hops to s.nextHops, until the session ends.
// It needs its own goroutine, because the kernel can delay a read, and KEEPALIVEs must not wait.
func (s *session) watchNextHops(read func() ([]address, error)) {
	local := s.via.local()
	current := s.via.NextHops
	latest, since := current, time.Now()
	for {
		select {
		case <-s.ended:
			return
		case <-time.After(nextHopInterval):
		}
		addresses, err := read()
		if err != nil {
			s.p.o.Log.Debug("cannot read the addresses, keeping the BGP next hops", "peer", s.p.name(), "err", err)
			continue
		}
		if next := current.updated(local, s.p.router(), addresses); next != latest {
			latest, since = next, time.Now()
		}
		if latest == current || time.Since(since) < nextHopGrace {
			continue
		}
		select {
		case <-s.ended:
			return
		case s.nextHops <- latest:
			current = latest
		}
	}
}

// changeNextHops makes the session's next step advertise its routes again with hops, which replaces
// them in place.
func (s *session) changeNextHops(hops NextHops) {
	if s.send.extendedNextHop {
		hops.IPv4 = netip.Addr{} // the IPv4 routes' IPv6 next hop still works
	}
	before := s.send.hops
	s.send, s.skippedFamilies = newSender(s.p.config, s.agreed, hops)
	s.p.updateState(s.showFamilies)
	for f, after := range s.send.hops {
		if !slices.Equal(before[f], after) {
			s.resendAll = true
			s.p.o.Log.Info("BGP next hop changed", "peer", s.p.name(), "family", string(f), "from", before[f], "to", after)
		}
	}
}
