package ipam

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file has the model's rules that withhold an address which the pools would grant.

// isHeld reports whether addr is free because its last Service was deleted in the last 3 s.
func (m *model) isHeld(addr netip.Addr) bool {
	at, ok := m.heldSince[addr]
	return ok && m.now.Sub(at) < 3*time.Second
}

func (m *model) holdsAny() bool {
	for addr := range m.heldSince {
		if m.isHeld(addr) {
			return true
		}
	}
	return false
}

// isOwn reports whether addr is reserved for the Service, or is its previous address.
func (m *model) isOwn(key Key, addr netip.Addr) bool {
	p := m.pool(addr)
	return m.getsBack(key, addr) || p != nil && owner(p, addr) == key
}

// mayAwaitHold reports whether the search for r, or for a Service that it may share with, can end at
// a held address.
func (m *model) mayAwaitHold(r Request) bool {
	for addr := range m.heldSince {
		if !m.isHeld(addr) {
			continue
		}
		for key, o := range m.objects {
			if (key == r.Key || compatible(r, o.spec)) && !m.isOwn(key, addr) && m.mayReach(o.spec, addr) {
				return true
			}
		}
	}
	return false
}

func (m *model) mayReach(r Request, addr netip.Addr) bool {
	s := m.standingOf(r, addr)
	// The other family may come from any pool in the same search.
	s.follows, s.mayReturn = len(families(r)) == 2, true
	return m.grantable(r, addr, s)
}

// awaitsCorrection reports whether an unknown annotation keeps r from a first address that is not
// its own.
func awaitsCorrection(r Request, has []netip.Addr) bool {
	return r.UnknownAnnotation != "" && len(r.Addresses)+len(r.Pools)+len(has) == 0
}

// returnsTo reports whether r may get addr, which lies in p, as a former address although it is skipped
// as the cluster's own. That holds only for an external IP. If surely is set, r must get it.
func (m *model) returnsTo(r Request, p *config.Pool, addr netip.Addr, surely bool) bool {
	if slices.Contains(m.certified, addr) && !m.isCollected(p, addr) {
		return false
	}
	if surely {
		return m.hadInLastDay(r.Key, addr) && !m.cools(addr) && len(m.a.Assigned(r.Key))+len(m.objects[r.Key].status) == 0
	}
	return m.mayBeFormer(r.Key, addr)
}

// isCollected reports whether the certificate lists addr and at least two more addresses of its
// family in p, apart from those of hosts.
func (w *harness) isCollected(p *config.Pool, addr netip.Addr) bool {
	c, n := w.cluster, 0
	for _, other := range distinct(w.certified) {
		if other.Is4() == addr.Is4() && contains(p.Ranges, other) && c.NodeAddresses[other] == "" && !slices.Contains(c.Reserved, other) {
			n++
		}
	}
	return n > 2 && slices.Contains(w.certified, addr) && owner(p, addr) == ""
}

func isDualStack(p *config.Pool) bool {
	return p.Ranges[0].From().Is4() && p.Ranges[len(p.Ranges)-1].From().Is6()
}

func isRestricted(p *config.Pool) bool {
	return len(p.Namespaces) > 0 || len(p.NamespaceSelector) > 0 || len(p.ServiceSelector) > 0
}

// leads reports whether a Service's other family follows an address of p.
func leads(p *config.Pool) bool { return !p.AutoAssign && p.MaxPerNamespace == 0 && isDualStack(p) }

// poolsBeside returns the pools that select r, satisfy suits, and contain an address that r requests
// or that is in has, of the family other than f. It returns nil if r requests anything in f.
func (m *model) poolsBeside(r Request, f Family, has []netip.Addr, suits func(*config.Pool) bool) (out []*config.Pool) {
	if len(families(r)) < 2 || len(r.Pools)+len(of(f, r.Addresses)) > 0 {
		return nil
	}
	for _, addr := range slices.Concat(has, r.Addresses) {
		p := m.pool(addr)
		if familyOf(addr) != f && p != nil && m.forNamespace(p, r.Namespace) && p.ServiceSelector.Matches(r.Labels) && suits(p) {
			out = append(out, p)
		}
	}
	return out
}

// leavesItsPool reports whether r, which has the addresses in has, must not get the free addr because
// its other family is in an internal or a tenant's pool.
func (m *model) leavesItsPool(r Request, addr netip.Addr, has []netip.Addr) bool {
	f, p := familyOf(addr), m.pool(addr)
	if r.Policy != PreferDualStack || f == r.Families[0] || m.isOwn(r.Key, addr) {
		return false
	}
	if leaders := m.poolsBeside(r, f, has, leads); len(leaders) > 0 {
		return !slices.Contains(leaders, p)
	}
	return p.AutoAssign && !isRestricted(p) && isDualStack(p) && len(m.poolsBeside(r, f, has, isRestricted)) > 0
}

// insteadOf returns the addresses that r can get if the pools would grant it addr.
func (m *model) insteadOf(r Request, addr netip.Addr) (out []netip.Addr) {
	has := m.a.Assigned(r.Key)
	if slices.Contains(has, addr) || len(m.others(r.Key, addr)) > 0 || !m.leavesItsPool(r, addr, has) {
		return []netip.Addr{addr}
	}
	leaders := slices.Compact(m.poolsBeside(r, familyOf(addr), has, leads))
	if len(leaders) != 1 { // of several, the Allocator chooses one
		return nil
	}
	for _, span := range leaders[0].Ranges {
		for free := span.From(); free.IsValid() && !span.To().Less(free); free = free.Next() {
			s := standing{follows: true}
			if free.Is4() == addr.Is4() && len(m.others("", free)) == 0 && m.grantable(r, free, s) {
				out = append(out, free)
			}
		}
	}
	return out
}

// checkWithheld fails the test if a Service got addr although it should have waited. before lists
// its earlier addresses, and shared is set if it may have joined another Service.
func (l *randomWalk) checkWithheld(key Key, addr netip.Addr, before []netip.Addr, shared bool) {
	r, has := l.objects[key].spec, l.objects[key].answer.Addresses
	isOwn := func(addr netip.Addr) bool { return l.isOwn(key, addr) }
	if awaitsCorrection(r, before) && !slices.ContainsFunc(has, isOwn) && r.Count < 2 {
		l.t.Errorf("%s got %s despite its unknown annotation", key, addr)
	}
	if shared || isOwn(addr) {
		return
	}
	if l.isHeld(addr) {
		l.t.Errorf("%s got %s, which is held", key, addr)
	}
	l.checkConfinement(key, addr, before)
	// A change of the cluster reaches the Services one at a time.
	isOnlyOne := len(of(familyOf(addr), slices.Concat(before, has))) == 1 && len(has) == 2
	if isOnlyOne && !l.reconfigured && l.leavesItsPool(r, addr, has) {
		l.t.Errorf("%s got %s beside %v", key, addr, has)
	}
}
