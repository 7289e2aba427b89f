package links

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
)

// Grace is how long a removed address or route is still treated as present. Network managers remove
// and re-add them whenever they apply their configuration, as `netplan apply` does. That takes less
// than a second; the rest is a margin for busy hosts.
const Grace = 2 * time.Second

// gracePeriods retains removed addresses, routes and next hops until Grace has passed. Only
// Watcher.Run's goroutine uses it.
type gracePeriods struct {
	addresses recent[netlink.Addr]
	routes    recent[netlink.Route]
	nextHops  recent[netip.Addr]
}

// extend returns r plus the addresses, routes and next hops that were removed less than Grace ago.
// It also returns when the first of them expires, or zero if there are none. The addresses and
// routes of an interface without a carrier get no grace period.
func (g *gracePeriods) extend(r reading, now time.Time) (reading, time.Time) {
	upByIndex := map[int]bool{}
	for _, l := range r.links {
		upByIndex[l.Attrs().Index] = isUp(l.Attrs())
	}
	g.addresses.forget(func(a netlink.Addr) bool { return !upByIndex[a.LinkIndex] })
	g.routes.forget(func(route netlink.Route) bool { return len(route.MultiPath) == 0 && !upByIndex[route.LinkIndex] })

	r.addresses = g.addresses.update(r.addresses, addressKey, now)
	r.routes = g.routes.update(r.routes, routeKey, now)
	r.nextHops = g.nextHops.update(r.nextHops, netip.Addr.String, now)
	return r, earliest(g.addresses.expiry(), g.routes.expiry(), g.nextHops.expiry())
}

func addressKey(a netlink.Addr) string { return fmt.Sprint(a.LinkIndex, a.IPNet) }

func routeKey(r netlink.Route) string {
	return fmt.Sprint(r.Family, r.LinkIndex, r.Dst, r.Gw, r.Priority, r.MultiPath)
}

// recent contains the items of the latest dump, plus the items removed less than Grace ago.
type recent[T any] []recentItem[T]

type recentItem[T any] struct {
	key     string
	value   T
	expires time.Time // zero while the item exists in the kernel
}

// update records the items now present in the kernel, and returns them plus the items removed less
// than Grace ago. key identifies an item across calls. A removed item keeps its position, because
// an interface's first address and first gateway are significant.
func (r *recent[T]) update(present []T, key func(T) string, now time.Time) []T {
	next := make(recent[T], len(present))
	isPresent := make(map[string]bool, len(present))
	for i, value := range present {
		next[i] = recentItem[T]{key: key(value), value: value}
		isPresent[next[i].key] = true
	}
	for place, item := range *r {
		if isPresent[item.key] {
			continue
		}
		if item.expires.IsZero() {
			item.expires = now.Add(Grace)
		}
		if now.Before(item.expires) {
			next = slices.Insert(next, min(place, len(next)), item)
		}
	}
	*r = next
	values := make([]T, len(next))
	for i, item := range next {
		values[i] = item.value
	}
	return values
}

// forget drops the matching items immediately, so that they get no grace period.
func (r *recent[T]) forget(matches func(T) bool) {
	*r = slices.DeleteFunc(*r, func(item recentItem[T]) bool { return matches(item.value) })
}

// expiry returns when the next removed item's grace period expires, or zero if there is no such
// item.
func (r *recent[T]) expiry() time.Time {
	var first time.Time
	for _, item := range *r {
		first = earliest(first, item.expires)
	}
	return first
}

// earliest returns the earliest non-zero time, or zero if there is none.
func earliest(times ...time.Time) time.Time {
	var first time.Time
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}
