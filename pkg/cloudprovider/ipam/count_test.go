package ipam

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"testing"
)

// wants returns the minimum and maximum number of addresses of family f that r requests. They
// differ by the number of requested pools that lack the family.
func (m *model) wants(r Request, f Family, has []netip.Addr) (least, most int) {
	if !r.PerPool {
		n := cmp.Or(r.Count, len(of(f, r.Addresses)), len(has), 1)
		return n, n
	}
	for _, name := range r.Pools {
		p := m.named(name)
		if p == nil || familyOf(p.Ranges[0].From()) == f || familyOf(p.Ranges[len(p.Ranges)-1].From()) == f {
			least++
		}
	}
	return max(1, least), len(r.Pools)
}

// met returns how many of the n addresses of family f that r requests are satisfied by list.
func (m *model) met(r Request, f Family, n int, list []netip.Addr) int {
	named, others, pools := 0, 0, map[string]bool{}
	for _, addr := range list {
		p := m.pool(addr)
		switch _, replace := m.wrong(r, addr); {
		case replace, len(r.Pools) > 0 && (p == nil || !slices.Contains(r.Pools, p.Name)):
		case r.PerPool:
			pools[p.Name] = true
		case slices.Contains(r.Addresses, addr):
			named++
		default:
			others++
		}
	}
	return len(pools) + named + min(others, n-len(of(f, r.Addresses)))
}

// better returns the available addresses that would satisfy more of r than its current addresses,
// has.
func (m *model) better(r Request, f Family, has []netip.Addr) []netip.Addr {
	n, _ := m.wants(r, f, has)
	met := m.met(r, f, n, has)
	if met == n {
		return nil
	}
	var instead []netip.Addr
	if n == 1 && !r.PerPool { // with several, the Allocator chooses which to replace
		instead = has
	}
	return slices.DeleteFunc(m.available(r, f, instead), func(addr netip.Addr) bool {
		// No address is replaced with one that the certificate has collected.
		if met < len(has) && m.isCollected(m.pool(addr), addr) && len(m.others(r.Key, addr)) == 0 && !slices.Contains(r.Addresses, addr) {
			return true
		}
		return slices.Contains(has, addr) || m.met(r, f, n, append(slices.Clone(has), addr)) == met
	})
}

// checkNumber checks that a Service has the requested number of addresses, and has kept enough of
// the addresses in before.
func (l *randomWalk) checkNumber(key Key, before []netip.Addr) {
	r, d := l.objects[key].spec, l.objects[key].answer
	if d.Foreign || contradictory(r) {
		return
	}
	for _, f := range families(r) {
		has := of(f, d.Addresses)
		had := slices.DeleteFunc(of(f, before), func(addr netip.Addr) bool { // omit addresses that it can no longer share
			return (key == l.target || l.parted(key)) && !slices.Contains(has, addr) &&
				slices.ContainsFunc(l.others(key, addr), func(o Request) bool { return !compatible(r, o) })
		})
		kept := slices.DeleteFunc(slices.Clone(had), func(addr netip.Addr) bool { return !slices.Contains(has, addr) })
		followed := len(slices.DeleteFunc(slices.Clone(has), func(addr netip.Addr) bool {
			return slices.Contains(before, addr) || !l.hasFollowed(key, addr, before)
		}))
		least, most := l.wants(r, f, has)
		switch {
		case len(distinct(has)) < len(has):
			l.t.Errorf("%s has an address twice: %v", key, has)
		case d.Reason.OK() && d.Unmet == "" && (len(has) != least || l.met(r, f, least, has) != least):
			l.t.Errorf("%s asks for %d of %s and is told that all is well: %+v", key, least, f, d)
		case len(has) < min(len(had), most):
			l.t.Errorf("%s has shrunk from %v to %v", key, had, has)
		case l.met(r, f, least, kept)+followed < l.met(r, f, least, had):
			l.t.Errorf("%s has %v, though more of %v could have stayed", key, has, had)
		}
	}
}

// BenchmarkAddressCount allocates 10,000 addresses, 4 or 16 per Service.
func BenchmarkAddressCount(b *testing.B) {
	for _, count := range []int{4, 16} {
		requests := newRequests(10000 / count)
		for i := range requests {
			requests[i].Count = count
		}
		b.Run(strconv.Itoa(count), func(b *testing.B) {
			for b.Loop() {
				filled(b, slash16("lowest"), requests)
			}
		})
	}
}
