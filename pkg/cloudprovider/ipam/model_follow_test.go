package ipam

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file has the model's rule that a family follows a changed request.

// TestRandomWalksWithChangedRequests moves a few dual-stack Services between pools with room for them.
func TestRandomWalksWithChangedRequests(t *testing.T) {
	followed := 0
	for seed := range *walks {
		l := &randomWalk{model: newModel(newHarness(t)), rand: rand.New(rand.NewPCG(uint64(seed), 3))}
		l.configure(l.dualStackPools())
		for range 60 {
			switch {
			case l.broken || len(l.pools) == 0 || l.chance(30):
				l.step()
			case len(l.order) > 3 && l.chance(70):
				l.checked(l.removeAny)
			default:
				l.checked(l.requestOneFamily)
			}
			if t.Failed() {
				t.Fatalf("seed %d, the last steps:\n%s", seed, strings.Join(l.trace[max(0, len(l.trace)-20):], "\n"))
			}
		}
		followed += l.followed
	}
	t.Logf("%d families followed a changed request", followed)
	if followed < *walks/10 {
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

// requestOneFamily makes a Service with one address of each family request another address. It checks
// that the other family follows if it can, and otherwise stays.
func (l *randomWalk) requestOneFamily() {
	candidates := slices.DeleteFunc(slices.Clone(l.order), func(key Key) bool {
		o := l.objects[key]
		isPlain := o.spec.Count == 0 && len(o.spec.Pools) == 0 && o.answer.Reason == Allocated && o.answer.Unmet == ""
		return !isPlain || len(of(IPv4, o.status)) != 1 || len(of(IPv6, o.status)) != 1
	})
	if len(candidates) == 0 || l.chance(10) {
		r := l.newRequest()
		r.Families, r.Policy = []Family{IPv4, IPv6}, PreferDualStack
		r.SharingKey = []string{r.SharingKey, "k"}[l.rand.IntN(2)]
		l.create(r)
		return
	}
	l.target = candidates[l.rand.IntN(len(candidates))]
	o := l.objects[l.target]
	ranges := l.pools[l.rand.IntN(len(l.pools))].Ranges
	span := ranges[l.rand.IntN(len(ranges))]
	requested, before := offset(span.From(), l.rand.Uint64N(size(span))), o.status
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
		return
	}
	for _, p := range l.followsInto(l.target, other, before) {
		if free := l.readyFor(o.spec, p, familyOf(other)); free.IsValid() {
			l.t.Errorf("%s keeps %s, though it could follow to %s", l.target, other, free)
		}
	}
}

// readyFor returns an address of family f in p that was free throughout the step, and to which r can
// follow at once. It returns the zero Addr if there is none.
func (m *model) readyFor(r Request, p *config.Pool, f Family) netip.Addr {
	for _, span := range p.Ranges {
		for addr := span.From(); span.Contains(addr) && familyOf(addr) == f; addr = addr.Next() {
			isFree := !m.inUse[addr] && len(m.others("", addr)) == 0 && !m.isHeld(addr)
			isLastResort := m.isAwaited(r.Key, addr) || m.isCollected(p, addr)
			if isFree && !isLastResort && m.grantable(r, addr, standing{followsRequest: true}) && m.room(r, []netip.Addr{addr}, nil) {
				return addr
			}
		}
	}
	return netip.Addr{}
}
