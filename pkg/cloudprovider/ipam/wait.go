package ipam

import (
	"maps"
	"slices"
)

// Waiter is a Service whose request is not fully met.
type Waiter struct {
	Key      Key
	Decision Decision
	Pools    []string // the pools that would serve it if they had room, sorted

	full [2][]string // Pools by family, unsorted
}

// WaitsFor reports whether the Service waits for an address of family f from pool.
func (w Waiter) WaitsFor(pool string, f Family) bool { return slices.Contains(w.full[f.index()], pool) }

// setWaiting adds s to the waiting Services, or removes it if d fully meets its request. full names
// the pools that had no room for s, by family.
func (a *Allocator) setWaiting(s *service, d Decision, full [2][]string) {
	if d.Reason.OK() && d.Unmet == "" {
		delete(a.waiting, s)
		a.requesters.forget(s.key)
		return
	}
	a.requesters.set(s)
	pools := slices.Concat(full[0], full[1])
	slices.Sort(pools)
	a.waiting[s] = Waiter{Key: s.key, Decision: d, Pools: slices.Compact(pools), full: full}
}

func (a *Allocator) waitingByAge() []*service {
	return slices.SortedFunc(maps.Keys(a.waiting), byAge)
}

// retryWaiting retries allocation for all waiting Services, oldest first, until a pass changes
// nothing. It terminates because each change brings a Service closer to its request.
func (a *Allocator) retryWaiting() {
	for a.changed {
		a.changed, a.moreRoom = false, false
		for _, s := range a.waitingByAge() {
			before := a.waiting[s]
			switch d := a.decide(s); {
			case !d.HoldEnds.IsZero() && slices.Equal(d.Addresses, before.Decision.Addresses):
				// All that wait for a full pool reach the same held address. Reporting that would
				// cost two writes for each of them at every deletion.
				a.waiting[s] = before
			case !d.equal(before.Decision):
				a.woken[s] = struct{}{}
			}
		}
	}
}

func (d Decision) equal(other Decision) bool {
	return d.Reason == other.Reason && d.Unmet == other.Unmet && d.Message == other.Message &&
		slices.Equal(d.Addresses, other.Addresses)
}

// Wake returns the Services that need a new Decide, oldest first: waiting Services whose decision
// has changed since the last call, and Services that lost an address to a Service with a better
// claim. Their new addresses stay reserved for them.
//
// After any change Wake retries all waiting Services, so call it once per batch of changes. Without
// a change it costs nothing.
func (a *Allocator) Wake() []Key {
	a.retryWaiting()
	keys := make([]Key, 0, len(a.woken))
	for _, s := range slices.SortedFunc(maps.Keys(a.woken), byAge) {
		keys = append(keys, s.key)
	}
	clear(a.woken)
	return keys
}

// Waiters returns the Services whose requests are not fully met, oldest first, each with its last
// decision. Call Wake first to bring the decisions up to date.
func (a *Allocator) Waiters() []Waiter {
	var out []Waiter
	for _, s := range a.waitingByAge() {
		w := a.waiting[s]
		w.Pools = slices.Clone(w.Pools)
		out = append(out, w)
	}
	return out
}

// WaitingForRoom returns, for each full pool, the number of Services that have no address and are
// waiting for it.
func (a *Allocator) WaitingForRoom() map[string]int {
	out := map[string]int{}
	for _, w := range a.waiting {
		if w.Decision.Reason != PoolExhausted {
			continue
		}
		for _, pool := range w.Pools {
			out[pool]++
		}
	}
	return out
}

// Waiting counts the Services whose requests are not fully met, by Decision.Reason. A Service that
// has a valid address in each family is counted under Decision.Unmet instead.
func (a *Allocator) Waiting() map[Reason]int {
	out := map[Reason]int{}
	for _, w := range a.waiting {
		d := w.Decision
		if d.Reason.OK() && d.Reason != PartialFamilies {
			out[d.Unmet]++
			continue
		}
		out[d.Reason]++
	}
	return out
}

// SingleStackFallbacks counts the PreferDualStack Services that have one family because no pool
// offers them the other. Their policy allows that. Waiting includes them under PartialFamilies.
func (a *Allocator) SingleStackFallbacks() int {
	n := 0
	for s, w := range a.waiting {
		if w.Decision.Reason != PartialFamilies || s.require || len(w.Pools) > 0 {
			continue
		}
		// NoPool is a mistake if the Service names a pool. Otherwise it has, for example, requested
		// one address from a pool without autoAssign.
		noAutomaticPool := w.Decision.Unmet == NoPool && len(s.request().pools) == 0
		if w.Decision.Unmet == FamilyUnavailable || noAutomaticPool {
			n++
		}
	}
	return n
}
