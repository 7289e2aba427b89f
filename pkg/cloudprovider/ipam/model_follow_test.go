package ipam

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file has the model's rule that a family follows a changed request.

// TestRandomWalksWithChangedRequests moves a few dual-stack Services between pools with room for them.
func TestRandomWalksWithChangedRequests(t *testing.T) {
	followed, returned := 0, 0
	for seed := range *walks {
		l := newRandomWalk(t, seed, 3)
		l.configure(l.dualStackPools())
		for range 60 {
			switch {
			case l.broken || len(l.pools) == 0 || l.chance(30):
				l.step()
			case len(l.order) > 3 && l.chance(70):
				l.checked(l.removeAny)
			default:
				l.requestAndMaybeUndo()
			}
			if t.Failed() {
				t.Fatalf("seed %d, the last steps:\n%s", seed, strings.Join(l.trace[max(0, len(l.trace)-20):], "\n"))
			}
		}
		followed += l.followed
		returned += l.returned
	}
	t.Logf("%d families followed a changed request, and %d returned to an address", followed, returned)
	if followed < *walks/10 || returned < *walks/20 {
		t.Error("too few families followed a changed request")
	}
}

// dualStackPools returns random pools that each have four IPv6 addresses.
func (l *randomWalk) dualStackPools() []config.Pool {
	pools := l.somePools()
	for i := range pools {
		first := offset(netip.MustParseAddr("2001:db8::"), uint64(4*i))
		pools[i].Ranges = append(pools[i].Ranges[:1], netipx.IPRangeFrom(first, offset(first, 3)))
	}
	return pools
}

// followsInto returns the pools into which addr may follow, now that the Service has been decided.
// before lists the Service's earlier addresses, including addr.
func (m *model) followsInto(key Key, addr netip.Addr, before []netip.Addr) []*config.Pool {
	r, has := m.objects[key].spec, m.objects[key].answer.Addresses
	from := m.poolsOf(key, []netip.Addr{addr})[0]
	isOtherFamilyThere := func(other netip.Addr) bool {
		return other.Is4() != addr.Is4() && m.poolsOf(key, []netip.Addr{other})[0].pool == from.pool
	}
	hasLeft := slices.ContainsFunc(before, isOtherFamilyThere) && !slices.ContainsFunc(has, isOtherFamilyThere)
	if !hasLeft || from.reserved {
		return nil
	}
	r.Addresses = slices.DeleteFunc(slices.Clone(r.Addresses), func(requested netip.Addr) bool {
		return requested.Is4() != addr.Is4() && !slices.Contains(has, requested)
	})
	return m.poolsBeside(r, familyOf(addr), nil, func(*config.Pool) bool { return true })
}

// hasFollowed reports whether got can replace one of the addresses in before that has followed a
// request.
func (m *model) hasFollowed(key Key, got netip.Addr, before []netip.Addr) bool {
	return slices.ContainsFunc(of(familyOf(got), before), func(addr netip.Addr) bool {
		return !slices.Contains(m.objects[key].answer.Addresses, addr) && slices.Contains(m.followsInto(key, addr, before), m.pool(got))
	})
}

// requestAndMaybeUndo makes a Service with one address of each family request another address, and
// often its old one again.
func (l *randomWalk) requestAndMaybeUndo() {
	candidates := slices.DeleteFunc(slices.Clone(l.order), func(key Key) bool { return !l.isPlainDualStack(key) })
	if len(candidates) == 0 || l.chance(10) {
		r := l.newRequest()
		r.Families, r.Policy = []Family{IPv4, IPv6}, PreferDualStack
		r.SharingKey = []string{r.SharingKey, "k"}[l.rand.IntN(2)]
		l.checked(func() { l.create(r) })
		return
	}
	key := candidates[l.rand.IntN(len(candidates))]
	ranges := l.pools[l.rand.IntN(len(l.pools))].Ranges
	span := ranges[l.rand.IntN(len(ranges))]
	requested := offset(span.From(), l.rand.Uint64N(size(span)))
	old := of(familyOf(requested), l.objects[key].status)[0]
	l.checked(func() { l.requestOneFamily(key, requested) })
	if l.isPlainDualStack(key) && l.chance(60) {
		l.checked(func() { l.requestOneFamily(key, old) })
	}
}

// isPlainDualStack reports whether a Service has all that it requests: one address of each family.
func (m *model) isPlainDualStack(key Key) bool {
	o := m.objects[key]
	isPlain := o.spec.Count == 0 && len(o.spec.Pools) == 0 && o.answer.Reason == Allocated && o.answer.Unmet == ""
	return isPlain && len(of(IPv4, o.status)) == 1 && len(of(IPv6, o.status)) == 1
}

// requestOneFamily makes a plain dual-stack Service request an address. It checks that the other family
// follows if it can, and otherwise stays.
func (l *randomWalk) requestOneFamily(key Key, requested netip.Addr) {
	l.target = key
	o := l.objects[key]
	before := o.status
	l.logf("%s has %v, and requests %s", l.target, before, requested)
	l.change(l.target, func(r *Request) { r.Addresses = []netip.Addr{requested} })

	other := before[slices.IndexFunc(before, func(addr netip.Addr) bool { return addr.Is4() != requested.Is4() })]
	now := of(familyOf(other), o.status)[0]
	if _, replace := l.wrong(o.spec, other); replace {
		return
	}
	if now != other {
		l.followed++
		if !l.hasFollowed(l.target, now, before) {
			l.t.Errorf("%s has %s instead of %s", l.target, now, other)
		}
		l.checkReturn(key, now)
		l.former[holding{key, other}] = l.now
		return
	}
	for _, p := range l.followsInto(l.target, other, before) {
		if free := l.readyFor(o.spec, p, familyOf(other)); len(free) > 0 {
			l.t.Errorf("%s keeps %s, though it could follow to %v", l.target, other, free)
		}
	}
}

// checkReturn fails the test if a family has followed to the free address got, and not to a former one.
func (l *randomWalk) checkReturn(key Key, got netip.Addr) {
	if l.mayBeFormer(key, got) {
		l.returned++
		return
	}
	if l.isOwn(key, got) || l.inUse[got] || len(l.others(key, got)) > 0 {
		return
	}
	for _, addr := range l.readyFor(l.objects[key].spec, l.pool(got), familyOf(got)) {
		if l.hadInLastDay(key, addr) {
			l.t.Errorf("%s follows to %s, though its former address %s is free", key, got, addr)
		}
	}
}

// noteFollowers records the addresses that may have followed a request in a step. They may also have been
// replaced for another reason. had and shown are the allocations and statuses before the step.
func (l *randomWalk) noteFollowers(had, shown map[Key][]netip.Addr) {
	for key, o := range l.objects {
		before := slices.Concat(had[key], shown[key])
		for _, addr := range before {
			if !slices.Contains(o.answer.Addresses, addr) && len(l.followsInto(key, addr, before)) > 0 {
				l.left[holding{key, addr}] = l.now
			}
		}
	}
}

// mayBeFormer reports whether the Allocator may remember addr for the Service.
func (m *model) mayBeFormer(key Key, addr netip.Addr) bool {
	at, ok := m.left[holding{key, addr}]
	return ok && m.now.Sub(at) < 24*time.Hour || m.hadInLastDay(key, addr)
}

// readyFor returns the addresses of family f in p that were free throughout the step, and to which r can
// follow at once.
func (m *model) readyFor(r Request, p *config.Pool, f Family) (out []netip.Addr) {
	for _, span := range p.Ranges {
		for addr := span.From(); span.Contains(addr) && familyOf(addr) == f; addr = addr.Next() {
			isFree := !m.inUse[addr] && len(m.others("", addr)) == 0 && !m.isHeld(addr)
			isLastResort := m.isAwaited(r.Key, addr) || m.isCollected(p, addr)
			if isFree && !isLastResort && m.grantable(r, addr, standing{followsRequest: true}) && m.room(r, []netip.Addr{addr}, nil) {
				out = append(out, addr)
			}
		}
	}
	return out
}
