package ipam

import (
	"net/netip"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// spent returns the lowest CPU time of several calls to run. Unlike wall time, it does not depend
// on the machine's load.
func spent(t *testing.T, run func()) time.Duration {
	t.Helper()
	least := time.Duration(1<<63 - 1)
	runs := 3
	if slowdown > 1 {
		runs = 1
	}
	for range runs {
		runtime.GC()
		before := processorTime(t)
		run()
		least = min(least, processorTime(t)-before)
	}
	return least
}

func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// TestBounds checks the Allocator's promised performance figures with a margin of a factor of two,
// and logs them next to the figures for a linear scan.
func TestBounds(t *testing.T) {
	requests := newRequests(1<<16 + 1)
	within := func(what string, bound, got time.Duration, beside string) {
		t.Helper()
		t.Logf("%s: %v (promised: %v; %s)", what, got, bound, beside)
		if got > 2*slowdown*bound {
			t.Errorf("%s takes %v, promised are %v", what, got, bound)
		}
	}

	got := spent(t, func() { filled(t, slash16("lowest"), requests[:10000]) })
	l := &linear{netip.MustParseAddr("10.1.0.0"), netip.MustParseAddr("10.1.255.255"), map[netip.Addr]Key{}}
	const part = 2000 // the linear scan is quadratic, so run only a part
	before := processorTime(t)
	for _, r := range requests[:part] {
		l.allocate(r.Key)
	}
	scan := (processorTime(t) - before) * (10000 / part) * (10000 / part)
	within("10,000 allocations from a /16", 100*time.Millisecond, got, "by a linear scan: "+scan.String())

	full := filled(t, slash16("lowest"), requests[:1<<16])
	const tries = 2000
	got = spent(t, func() {
		for range tries {
			full.Decide(requests[1<<16], epoch)
		}
	}) / tries
	for addr := l.first; addr != l.last.Next(); addr = addr.Next() {
		l.allocated[addr] = "shop/s"
	}
	scan = spent(t, func() { l.allocate("shop/one-more") })
	within("a failed allocation on a full /16", 10*time.Microsecond, got, "by a linear scan: "+scan.String())

	existing, pools := restored(t, 20000)
	got = spent(t, func() {
		a := New()
		a.Configure(pools, Cluster{})
		a.Restore(existing)
	})
	within("restore of 20,000 Services", 500*time.Millisecond, got, "each at its own address")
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
		return spent(t, func() {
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
	a := filled(t, slash16("lowest"), requests[:waiting])
	got := spent(t, func() {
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
	t.Logf("the batch takes %v", got)
	if bound := slowdown * 500 * time.Millisecond; got > bound {
		t.Errorf("the batch takes %v, more than %v", got, bound)
	}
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
	got := spent(t, func() { filled(t, slash16("lowest"), requests).Decide(ofPools, epoch) })
	if bound := slowdown * time.Second; got > bound {
		t.Errorf("%d ports and pools take %v, more than %v", n, got, bound)
	}
}
