package ipam

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Assigned returns the addresses allocated to a Service, or nil. Addresses that another controller
// wrote to its status count only once we have adopted them.
func (a *Allocator) Assigned(key Key) []netip.Addr {
	s := a.services[key]
	if s == nil || !s.ours {
		return nil
	}
	return slices.Clone(s.assigned)
}

// Usage contains the address counts for one family of a pool.
type Usage struct {
	Pool    string
	Family  Family
	Size    uint64 // allocated plus allocatable addresses; saturates at 1<<63 - 1
	Held    int    // allocated addresses, including old ones that a status still lists
	Cooling int    // freed less than 30 s ago
}

// Usage returns the address counts for each pool and family, in pool order. An excluded address,
// such as a Node's or an unmanaged Service's, counts towards Size only while it is allocated, so
// Size minus Held is always the number of allocatable addresses.
func (a *Allocator) Usage(now time.Time) []Usage {
	a.expireCooldowns(now)
	cooling := map[*pool]*[2]int{}
	for addr := range a.cooling {
		if seg := a.segmentOf(addr); seg != nil && a.choosable(seg, addr) {
			if cooling[seg.pool] == nil {
				cooling[seg.pool] = new([2]int)
			}
			cooling[seg.pool][familyOf(addr).index()]++
		}
	}
	var out []Usage
	for _, p := range a.pools {
		for _, f := range []Family{IPv4, IPv6} {
			if len(p.rangesOf(f)) == 0 {
				continue
			}
			u := Usage{Pool: p.Name, Family: f, Size: saturatingAdd(p.size[f.index()], uint64(p.unassignable[f.index()])), Held: p.used[f.index()]}
			if u.Size < maxCount {
				u.Size -= a.countWithheld(p, f)
			}
			if c := cooling[p]; c != nil {
				u.Cooling = c[f.index()]
			}
			out = append(out, u)
		}
	}
	return out
}

// Holding is one allocated address and its Services.
type Holding struct {
	Address  netip.Addr
	Pool     string // empty if the address is in no pool
	Services []Key  // sorted; several if the address is shared
}

// Holdings returns all allocated addresses with their Services, in ascending order.
func (a *Allocator) Holdings() []Holding {
	var out []Holding
	for _, addr := range slices.SortedFunc(maps.Keys(a.allocations), netip.Addr.Compare) {
		holders := a.Holders(addr)
		if len(holders) == 0 {
			continue
		}
		h := Holding{Address: addr, Services: holders}
		if seg := a.allocations[addr].segment; seg != nil {
			h.Pool = seg.pool.Name
		}
		out = append(out, h)
	}
	return out
}

// isAllocated reports whether we have allocated or adopted addr for any Service.
func (a *Allocator) isAllocated(addr netip.Addr) bool {
	for s := range a.users(addr) {
		if s.ours {
			return true
		}
	}
	return false
}

// Holders returns the sorted keys of the Services to which addr is allocated.
func (a *Allocator) Holders(addr netip.Addr) []Key {
	var out []Key
	for s := range a.users(addr) {
		if s.ours {
			out = append(out, s.key)
		}
	}
	slices.Sort(out)
	return out
}

// Loss is an allocated address that a new configuration would remove or replace.
type Loss struct {
	Key     Key
	Address netip.Addr
	To      netip.Addr // the replacement; invalid if there is none
	Message string

	Renumbered bool // the address changes because its pool has a new subnet
}

// Losses returns the allocated addresses that would be removed or replaced if pools became active,
// sorted by address. It changes nothing. It simulates the change on a copy: first the waiting
// Services and then the rest, oldest first, as if every status were written immediately.
func (a *Allocator) Losses(pools []config.Pool) []Loss {
	return a.LossesExcluding(pools, a.exclusions.ranges)
}

// LossesExcluding is like Losses, but also simulates replacing Cluster.Excluded with excluded.
func (a *Allocator) LossesExcluding(pools []config.Pool, excluded []netipx.IPRange) []Loss {
	changed := a.exclusions
	changed.ranges = excluded
	return a.losses(pools, changed)
}

// LossesUnder is like Losses, but takes the pools, excluded ranges and router addresses from c.
func (a *Allocator) LossesUnder(c config.Config) []Loss {
	changed := a.exclusions
	changed.ranges, changed.routers = c.Nodes.Exclude, c.RouterAddresses()
	return a.losses(c.Pools, changed)
}

func (a *Allocator) losses(pools []config.Pool, excluded exclusions) []Loss {
	simulated := a.copy()
	simulated.configure(pools, excluded)
	var services []*service
	for _, s := range a.waitingByAge() {
		services = append(services, simulated.services[s.key])
	}
	waiting := len(services)
	for key, s := range simulated.services {
		if _, waits := a.waiting[a.services[key]]; !waits {
			services = append(services, s)
		}
	}
	slices.SortFunc(services[waiting:], byAge)
	var current, out []Loss
	for _, s := range services {
		for _, addr := range a.Assigned(s.key) {
			why, _ := simulated.mismatch(s, addr)
			current = append(current, Loss{Key: s.key, Address: addr, Message: why, Renumbered: simulated.renumbered(addr).IsValid()})
		}
	}
	for _, s := range services[:waiting] { // as in Wake, before any status is written
		simulated.decide(s)
	}
	simulated.decideAll(services)
	for _, h := range current {
		if s := simulated.services[h.Key]; !slices.Contains(s.assigned, h.Address) {
			loss := lossOf(h.Key, h.Address, Replacement(h.Address, a.Assigned(h.Key), s.assigned), h.Message)
			loss.Renumbered = h.Renumbered
			out = append(out, loss)
		}
	}
	slices.SortFunc(out, func(a, b Loss) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Key, b.Key))
	})
	return out
}

// decideAll allocates for services in order, and then retries the waiting Services. It frees old
// addresses at once, as if every status were written immediately.
func (a *Allocator) decideAll(services []*service) {
	for _, s := range services {
		a.decide(s)
		a.releaseDropped(s)
	}
	for a.moreRoom {
		a.retryWaiting()
		for _, s := range services {
			a.releaseDropped(s)
		}
	}
}

// Replacement returns the address that replaces lost when a Service's addresses change from before
// to after, or the zero Addr if there is none. Within a family, the first new address replaces the
// first lost address, and so on.
func Replacement(lost netip.Addr, before, after []netip.Addr) netip.Addr {
	onlyIn := func(list, other []netip.Addr) []netip.Addr {
		return slices.DeleteFunc(inFamily(familyOf(lost), list), func(addr netip.Addr) bool { return slices.Contains(other, addr) })
	}
	gained := onlyIn(after, before)
	if i := slices.Index(onlyIn(before, after), lost); 0 <= i && i < len(gained) {
		return gained[i]
	}
	return netip.Addr{}
}

// lossOf returns the Loss, with its message, for a Service that gives up addr. to is the
// replacement, if it is valid, and why is the cause.
func lossOf(key Key, addr, to netip.Addr, why string) Loss {
	why = cmp.Or(why, "it does not match the Service's request")
	if to.IsValid() {
		return Loss{Key: key, Address: addr, To: to, Message: fmt.Sprintf("%s moves from %s to %s: %s", key, addr, to, why)}
	}
	return Loss{Key: key, Address: addr, Message: fmt.Sprintf("%s loses %s: %s", key, addr, why)}
}

// copy returns an independent Allocator with the same allocations but no pools.
func (a *Allocator) copy() *Allocator {
	out := New()
	out.now = a.now
	out.unmanaged = unmanaged{maps.Clone(a.unmanaged.addresses), maps.Clone(a.unmanaged.services)}
	clones := make(map[*service]*service, len(a.services))
	for key, s := range a.services {
		clone := &service{precedence: s.precedence, spec: s.spec, graceEnds: s.graceEnds, assigned: slices.Clone(s.assigned), dropped: slices.Clone(s.dropped)}
		out.services[key], clones[s] = clone, clone
	}
	out.origins = maps.Clone(a.origins)
	out.joinNumbers = maps.Clone(a.joinNumbers)
	for addr, h := range a.allocations {
		if h.segment != nil {
			out.origins[addr] = h.segment.pool.Name
		}
		own := &allocation{}
		for _, s := range h.holders {
			own.holders = append(own.holders, clones[s])
		}
		out.allocations[addr] = own
		for s := range out.users(addr) {
			out.share(s, addr)
		}
	}
	for _, services := range a.requesters.services {
		for _, s := range services {
			out.requesters.set(cmp.Or(clones[s], s)) // a Service from Expect has no clone, but is never modified
		}
	}
	out.cooling, out.cooldownQueue = maps.Clone(a.cooling), slices.Clone(a.cooldownQueue)
	out.released = maps.Clone(a.released)
	out.declined = maps.Clone(a.declined)
	return out
}
