package ipam

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestMemoryOfDeletedServicesIsBounded(t *testing.T) {
	a, requests := New(), newRequests(10001)
	a.Configure(document(t, "- addresses: [10.1.0.0/16]"), Cluster{})
	var had [][]netip.Addr
	for _, r := range requests {
		had = append(had, a.Decide(r, epoch).Addresses)
	}
	for _, r := range requests {
		a.Delete(r.Key, epoch)
	}
	if n := len(a.memory.byKey); n != 10000 || a.memory.addressesOf(requests[0].Key) != nil {
		t.Errorf("%d names are remembered, want all but the oldest", n)
	}
	if got := a.Decide(requests[10000], epoch.Add(time.Hour)).Addresses; !slices.Equal(got, had[10000]) {
		t.Errorf("the last Service gets %v, want %v", got, had[10000])
	}

	r := newRequest(t, "ci/job")
	for i := range 100 {
		r.Addresses = []netip.Addr{netip.AddrFrom4([4]byte{10, 1, 200, byte(i)})}
		a.Decide(r, epoch.Add(48*time.Hour))
		a.Delete(r.Key, epoch.Add(48*time.Hour))
	}
	if names, n := a.memory.order.Len(), len(a.memory.addressesOf(r.Key)); names != 1 || n != 32 {
		t.Errorf("two days later, %d names are remembered, and %d addresses of one name; want 1 and 32", names, n)
	}
}

// TestRandomWalksWithReinstallations deletes Services, and creates them again after a while.
func TestRandomWalksWithReinstallations(t *testing.T) {
	regained, listed := 0, 0
	for seed := range *walks {
		l := newRandomWalk(t, seed, 4)
		l.configure(l.somePools())
		for range 12 {
			l.step()
			l.reinstall()
			if t.Failed() {
				t.Fatalf("seed %d, the last steps:\n%s", seed, strings.Join(l.trace[max(0, len(l.trace)-20):], "\n"))
			}
		}
		regained += l.regained
		listed += l.regainedListed
	}
	t.Logf("%d former addresses were regained, and %d of them were external IPs", regained, listed)
	if regained < *walks || listed < *walks/4 {
		t.Error("too few former addresses were regained")
	}
}

// reinstall deletes up to three Services, waits, and creates them in the reverse order. Sometimes a
// ClusterIP Service first borrows addresses that are in use.
func (l *randomWalk) reinstall() {
	if l.chance(20) {
		l.checked(func() {
			var borrowed []netip.Addr
			for _, key := range l.order[:len(l.order)/2] {
				borrowed = append(borrowed, l.objects[key].status...)
			}
			l.logf("external IPs: %v", borrowed)
			l.reconfigured = true
			l.setListed("web/lists", borrowed)
			l.reconfigure()
		})
	}
	var deleted []Request
	for range min(3, len(l.order)) {
		l.checked(func() {
			l.pick()
			l.logf("delete %s", l.target)
			deleted = append(deleted, l.objects[l.target].spec)
			l.remove(l.target)
		})
	}
	for _, pause := range []time.Duration{holdPeriod, []time.Duration{0, time.Minute, 9 * time.Hour}[l.rand.IntN(3)]} {
		l.checked(func() {
			l.later(pause)
			l.logf("later: %s", l.now.Format(time.DateTime))
		})
	}
	for _, r := range slices.Backward(deleted) {
		r.Created = l.now
		l.checked(func() { l.create(r) })
	}
}

// hadInLastDay reports whether a Service of the same name was deleted with addr in the last day, or left
// it to follow a request.
func (m *model) hadInLastDay(key Key, addr netip.Addr) bool {
	at, ok := m.former[holding{key, addr}]
	return ok && m.now.Sub(at) < 24*time.Hour
}

// checkPrecedence fails the test if a Service got the free address got, although the pool's order or
// a former address puts the free addr first. before lists the Service's earlier addresses.
func (l *randomWalk) checkPrecedence(key Key, p *config.Pool, got, addr netip.Addr, before []netip.Addr) {
	has := l.objects[key].answer.Addresses
	switch {
	case len(before) == 0 && l.mayBeFormer(key, got):
	case len(before) == 0 && len(has) == 1 && l.hadInLastDay(key, addr):
		l.t.Errorf("%s got %s, though its former address %s is free", key, got, addr)
	case p.Order == config.Lowest && addr.Less(got), p.Order == config.Highest && got.Less(addr):
		l.t.Errorf("%s got %s, though %s is free and the order is %s", key, got, addr, p.Order)
	}
}
