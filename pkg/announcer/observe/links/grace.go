package links

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
)

// Grace is how long an address or a route still counts after it was removed. A network
// manager removes and adds them whenever it applies its configuration, as at
// `netplan apply`. That takes less than a second, and the rest is for a busy machine.
const Grace = 2 * time.Second

// gracePeriods keeps what was removed in the readings, until Grace has passed. The
// goroutine that reads the links owns it.
type gracePeriods struct {
	addresses recent[netlink.Addr]
	routes    recent[netlink.Route]
	nextHops  recent[netip.Addr]
}

// extend returns a reading together with what was removed within Grace, and when the
// first of that expires, zero for never. A link without a carrier keeps nothing.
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

// recent is the items of the last reading, and those that were removed within Grace.
type recent[T any] []recentItem[T]

type recentItem[T any] struct {
	key     string
	value   T
	expires time.Time // zero while the kernel has it
}

// update takes the items that the kernel has now, and returns all that count. A removed
// item keeps its place, because the first address and the first gateway of a link matter.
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

// forget gives some items no grace period.
func (r *recent[T]) forget(matches func(T) bool) {
	*r = slices.DeleteFunc(*r, func(item recentItem[T]) bool { return matches(item.value) })
}

// expiry returns when the next item expires, zero for never.
func (r *recent[T]) expiry() time.Time {
	var first time.Time
	for _, item := range *r {
		first = earliest(first, item.expires)
	}
	return first
}

// earliest ignores zero times, and returns zero if all are.
func earliest(times ...time.Time) time.Time {
	var first time.Time
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}
