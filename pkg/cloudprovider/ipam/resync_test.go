package ipam

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// takeTurn writes the move that a Service is waiting for, if any.
func (w *harness) takeTurn(key Key) {
	w.delayMoves = false
	w.pass(key)
	w.delayMoves = true
	w.settle()
}

func TestUndoWhileSharersWaitLeavesEachAddressFreeOnce(t *testing.T) {
	const pools = "- {name: public, addresses: [192.0.2.100-192.0.2.150], %s}\n- {name: new, addresses: [192.0.2.200-192.0.2.250]}"
	for _, sharer := range []int{4, 9} { // shares with s3
		t.Run(fmt.Sprint(sharer), func(t *testing.T) {
			w := newHarness(t)
			w.delayMoves = true
			w.configure(document(t, fmt.Sprintf(pools, "state: active")))
			for i := range 10 {
				r := newRequest(t, fmt.Sprint("shop/s", i), fmt.Sprint("ports=TCP/", 80+i))
				if i == 3 || i == sharer {
					r.SharingKey = "k"
				}
				w.create(r)
			}
			w.configure(document(t, fmt.Sprintf(pools, "state: disabled, onMismatch: reassign")))
			w.takeTurn("shop/s0")
			w.configure(document(t, fmt.Sprintf(pools, "state: draining")))

			w.create(newRequest(t, "web/requester", "addresses=192.0.2.205"))
			seen := map[string]bool{"192.0.2.200": true, "192.0.2.205": true}
			for i := range 49 {
				r := newRequest(t, fmt.Sprint("web/s", i))
				w.create(r)
				o := w.objects[r.Key]
				if len(o.status) == 0 || seen[join(o.status)] {
					t.Fatalf("%s has no IP of its own: %s", r.Key, o.message)
				}
				seen[join(o.status)] = true
			}
		})
	}
}

// TestRandomWalksWithDelayedMoves makes and undoes edits while Services, many of them on shared
// addresses, wait for their move.
func TestRandomWalksWithDelayedMoves(t *testing.T) {
	interrupted := 0 // edits that found sharers waiting
	for seed := range *walks {
		l := newRandomWalk(t, seed, 2)
		l.delayMoves = true
		l.configure(l.somePools())
		previous := l.pools
		for range 100 {
			if l.chance(30) {
				if l.sharersWait() {
					interrupted++
				}
				next := [][]config.Pool{previous, l.withOnePoolDisabled(), l.somePools()}[l.rand.IntN(3)]
				previous = l.pools
				l.logf("pools: %+v", next)
				l.configure(next)
			} else {
				l.stepBetweenEdits()
			}
			l.checkFreeSets()
			l.checkPairs()
			if t.Failed() {
				t.Fatalf("seed %d, the last steps:\n%s", seed, strings.Join(l.trace[max(0, len(l.trace)-20):], "\n"))
			}
		}
	}
	if interrupted < *walks/3 {
		t.Errorf("only %d edits found sharers waiting", interrupted)
	}
}

// sharersWait reports whether two Services wait for their move to the same address.
func (l *randomWalk) sharersWait() bool {
	return slices.ContainsFunc(l.a.Holdings(), func(h Holding) bool {
		hasMoved := func(key Key) bool { return slices.Contains(l.objects[key].status, h.Address) }
		return len(h.Services) > 1 && !slices.ContainsFunc(h.Services, hasMoved)
	})
}

func (l *randomWalk) withOnePoolDisabled() []config.Pool {
	pools := slices.Clone(l.pools)
	if len(pools) > 0 {
		p := &pools[l.rand.IntN(len(pools))]
		p.State, p.OnMismatch = config.Disabled, config.Reassign
	}
	return pools
}

func (l *randomWalk) stepBetweenEdits() {
	if len(l.order) < 8 {
		r := l.newRequest()
		if l.chance(70) {
			r.SharingKey = "k"
		}
		l.create(r)
		return
	}
	l.pick()
	switch l.rand.IntN(5) {
	case 0:
		l.logf("delete %s", l.target)
		l.remove(l.target)
	case 1:
		l.change(l.target, l.edit)
	case 2:
		l.logf("%s may move", l.target)
		l.takeTurn(l.target)
	case 3:
		l.later(time.Duration(l.rand.IntN(40)) * time.Second)
		l.logf("later: %s", l.now.Format(time.TimeOnly))
	case 4:
		addresses := l.anyAddresses()
		l.logf("another load balancer has %v", addresses)
		l.a.SetUnmanaged("other/web", addresses, l.now)
		l.settle()
	}
}
