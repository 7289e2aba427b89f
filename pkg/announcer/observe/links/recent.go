package links

import (
	"cmp"
	"slices"
	"time"
)

// itemID identifies an address, a route or a next hop across dumps.
type itemID struct {
	link   int // the index of its interface
	family int
	key    string
}

// recent contains the items of the latest dump, plus the removed items that are in their grace
// period.
type recent[T any] []recentItem[T]

type recentItem[T any] struct {
	itemID
	lifetime
	value T
}

// update records the items now present in the kernel, and returns them plus the removed items that
// are in their grace period. links contains the enabled interfaces. A removed item keeps its
// position, because an interface's first address and first gateway are significant.
func (r *recent[T]) update(present []T, identify func(T) itemID, links map[int]*linkState, now time.Time) []T {
	pending := make(recent[T], len(present)) // the present items that are not in next yet
	isPresent := make(map[itemID]bool, len(present))
	for i, value := range present {
		pending[i] = recentItem[T]{itemID: identify(value), value: value}
		isPresent[pending[i].itemID] = true
	}
	next := make(recent[T], 0, max(len(present), len(*r)))
	lifetimes := make(map[itemID]lifetime, len(*r))
	for place, item := range *r {
		l := links[item.link]
		if l == nil {
			continue
		}
		item.lifetime = item.step(l, item.family, isPresent[item.itemID], now)
		lifetimes[item.itemID] = item.lifetime
		superseded := l.replaced || l.moved[item.itemID]
		if !isPresent[item.itemID] && item.isRetained(superseded, now) {
			before := min(place-len(next), len(pending))
			next = append(next, pending[:before]...)
			next = append(next, item)
			pending = pending[before:]
		}
	}
	next = append(next, pending...)
	values := make([]T, len(next))
	for i, item := range next {
		next[i].lifetime = lifetimes[item.itemID]
		values[i] = item.value
	}
	*r = next
	return values
}

// expiry returns when the next removed item's grace period expires, or zero if there is no such
// item.
func (r *recent[T]) expiry() time.Time {
	var first time.Time
	for _, item := range *r {
		first = earliest(first, item.expiry())
	}
	return first
}

// lifetime is the state that decides how long an item outlives its removal. It also follows the
// carrier while the item exists, because the removal may be read after the carrier has returned.
//
//	The interface                                 A removed item is remembered
//	is set down or deleted                        not at all
//	keeps its carrier                             for Grace
//	has no carrier                                until the carrier returns (1, 2)
//	has regained its carrier                      for graceAfterCarrier (1)
//	  and has a new subnet in the item's family   for at most Grace more (1)
//
//	(1) Not at all if another interface has taken over: see replaced and moved in linkState.
//	(2) Such an address is not reported to the controller: see reportedSubnets.
type lifetime struct {
	removed time.Time // zero while the item exists in the kernel

	// afterCarrier is how long the item will be kept once the carrier returns. It is zero while the
	// interface has a carrier.
	afterCarrier time.Duration

	// keptUntil is when the period after the carrier's last return ends. It is zero if the item has
	// seen no such return.
	keptUntil time.Time
}

// step returns the lifetime of an item of interface l after a dump. family is the item's IP family,
// and present is whether the dump contains the item.
func (t lifetime) step(l *linkState, family int, present bool, now time.Time) lifetime {
	if present {
		t.removed = time.Time{}
	} else {
		t.removed = cmp.Or(t.removed, now)
	}
	if !l.hasCarrier || l.dropped {
		t.afterCarrier = cmp.Or(t.afterCarrier, graceAfterCarrier)
	}
	if l.renumbered[family] {
		t.afterCarrier = min(t.afterCarrier, Grace)
		if t.keptUntil.Sub(now) > Grace {
			t.keptUntil = now.Add(Grace)
		}
	}
	if l.hasCarrier && t.afterCarrier > 0 {
		t.keptUntil = now.Add(t.afterCarrier)
		t.afterCarrier = 0
	}
	return t
}

// inOutage reports whether the item's interface has no carrier, or the period after its return is
// still running.
func (t lifetime) inOutage(now time.Time) bool { return t.afterCarrier > 0 || now.Before(t.keptUntil) }

// isRetained reports whether a removed item is still treated as present. superseded is whether another
// interface has taken the item's place.
func (t lifetime) isRetained(superseded bool, now time.Time) bool {
	if t.inOutage(now) {
		return !superseded
	}
	return now.Before(t.expiry())
}

// expiry returns when the item's grace period expires. It returns zero while the item exists, and
// while its interface has no carrier.
func (t lifetime) expiry() time.Time {
	if t.removed.IsZero() || t.afterCarrier > 0 {
		return time.Time{}
	}
	return slices.MaxFunc([]time.Time{t.removed.Add(Grace), t.keptUntil}, time.Time.Compare)
}
