package ipam

import (
	"net/netip"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/cputime"
)

// TestBounds checks the Allocator's promised performance figures with a margin of a factor of two,
// and logs them next to the figures for a linear scan.
func TestBounds(t *testing.T) {
	requests := newRequests(1<<16 + 1)
	const margin = 2 * slowdown

	cputime.Check(t, func(s *cputime.Sample) {
		took := cputime.Of(func() { filled(t, slash16("lowest"), requests[:10000]) })
		s.AtMost("10,000 allocations from a /16", took, margin*100*time.Millisecond)
	})
	l := &linear{netip.MustParseAddr("10.1.0.0"), netip.MustParseAddr("10.1.255.255"), map[netip.Addr]Key{}}
	const part = 2000 // the linear scan is quadratic, so run only a part
	scan := cputime.Of(func() {
		for _, r := range requests[:part] {
			l.allocate(r.Key)
		}
	})
	t.Logf("by a linear scan: %s", scan*(10000/part)*(10000/part))

	cputime.Check(t, func(s *cputime.Sample) {
		full := filled(t, slash16("lowest"), requests[:1<<16])
		const tries = 2000
		took := cputime.Of(func() {
			for range tries {
				full.Decide(requests[1<<16], epoch)
			}
		})
		s.AtMost("a failed allocation on a full /16", took/tries, margin*10*time.Microsecond)
	})
	for addr := l.first; addr != l.last.Next(); addr = addr.Next() {
		l.allocated[addr] = "shop/s"
	}
	t.Logf("by a linear scan: %s", cputime.Of(func() { l.allocate("shop/one-more") }))

	existing, pools := restored(t, 20000)
	cputime.Check(t, func(s *cputime.Sample) {
		took := cputime.Of(func() {
			a := New()
			a.Configure(pools, Cluster{})
			a.Restore(existing)
		})
		s.AtMost("restore of 20,000 Services, each at its own address", took, margin*500*time.Millisecond)
	})
}

// TestSizeOfAPoolCostsNothing compares the time to allocate and release one address in a small and
// a large pool.
func TestSizeOfAPoolCostsNothing(t *testing.T) {
	cost := func(prefix string) time.Duration {
		requests := newRequests(11)
		for i := range requests {
			requests[i].Families = []Family{IPv6}
		}
		a := filled(t, "- {addresses: [\""+prefix+"\"]}\n", requests[:10])
		const rounds = 2000
		return cputime.Least(3, func() {
			for range rounds {
				a.Decide(requests[10], epoch)
				a.Release(requests[10].Key, epoch)
			}
		}) / rounds
	}
	small, large := cost("2001:db8::/124"), cost("2001:db8::/64")
	t.Logf("an address of a /124: %v, of a /64: %v", small, large)
	if large > 3*small {
		t.Errorf("an address of a /64 takes %v, one of a /124 %v", large, small)
	}
}

// TestMemoryPerAddress checks an Allocator's heap use per address in a maximally fragmented pool.
func TestMemoryPerAddress(t *testing.T) {
	const n, bound = 20000, 500
	existing, pools := restored(t, n)
	before := heap()
	a := New()
	a.Configure(pools, Cluster{})
	a.Restore(existing)
	for _, r := range existing {
		a.Decide(r, epoch)
	}
	got := (heap() - before) / n
	runtime.KeepAlive(a)
	runtime.KeepAlive(existing)
	t.Logf("%d bytes per held address (promised: %d)", got, bound)
	if got > bound {
		t.Errorf("%d bytes per held address, promised are %d", got, bound)
	}
}

// TestBatchCostsOnePassOverTheWaiting makes 1,000 changes while 10,000 Services are waiting. One
// pass per change would exceed the bound a hundredfold.
func TestBatchCostsOnePassOverTheWaiting(t *testing.T) {
	const changes, waiting = 1000, 10000
	requests := newRequests(waiting + changes)
	for i := range waiting {
		requests[i].Families, requests[i].Policy = []Family{IPv4, IPv6}, PreferDualStack // no pool has IPv6
	}
	cputime.Check(t, func(s *cputime.Sample) {
		a := filled(t, slash16("lowest"), requests[:waiting])
		took := cputime.Of(func() {
			for _, r := range requests[waiting:] {
				a.Decide(r, epoch)
			}
			for _, r := range requests[waiting:] {
				a.Release(r.Key, epoch)
			}
			if woken := a.Wake(); len(woken) != 0 {
				t.Errorf("%d Services are woken, though their answer is the same", len(woken))
			}
		})
		if n := a.Waiting()[PartialFamilies]; n != waiting {
			t.Errorf("%d Services wait, not %d", n, waiting)
		}
		s.AtMost("the batch", took, slowdown*500*time.Millisecond)
	})
}

func TestLongListsInARequestCostLinearTime(t *testing.T) {
	const n = 50_000
	requests := newRequests(2)
	for i := range requests {
		r := &requests[i]
		r.SharingKey = "k"
		r.Ports = nil
		for j := range n {
			r.Ports = append(r.Ports, Port{[]string{"TCP", "UDP"}[i], uint16(j)})
		}
	}
	ofPools := newRequests(3)[2]
	for j := range n {
		ofPools.Pools = append(ofPools.Pools, strconv.Itoa(j))
	}
	cputime.Check(t, func(s *cputime.Sample) {
		took := cputime.Of(func() { filled(t, slash16("lowest"), requests).Decide(ofPools, epoch) })
		s.AtMost("50,000 ports and pools", took, slowdown*time.Second)
	})
}
