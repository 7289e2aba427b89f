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

// Assigned returns what a Service holds, nil if nothing. What others wrote to
// its status and we have not adopted is not counted.
func (a *Allocator) Assigned(key Key) []netip.Addr {
	s := a.services[key]
	if s == nil || !s.ours {
		return nil
	}
	return slices.Clone(s.held)
}

// Usage is the state of one pool.
type Usage struct {
	Pool    string
	Family  Family
	Size    uint64 // what is held or can be given out; saturates at 1<<63 - 1
	Held    int    // what is not free, be it that a status still shows what its Service has given up
	Cooling int    // freed less than 30 s ago
}

// Usage returns the state of each pool and family, in the order of the pools.
// Addresses that are never given out, such as those of Nodes, count to the size
// only as long as they are held nevertheless, so that what is not held can be
// given out.
func (a *Allocator) Usage(now time.Time) []Usage {
	a.expireCooldowns(now)
	cooling := map[*pool]*[2]int{}
	for addr := range a.cooling {
		if seg := a.segmentOf(addr); seg != nil && a.assignable(seg, addr) {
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
			u := Usage{Pool: p.Name, Family: f, Size: saturatingAdd(p.size[f.index()], uint64(p.unassignable[f.index()])), Held: p.held[f.index()]}
			if c := cooling[p]; c != nil {
				u.Cooling = c[f.index()]
			}
			out = append(out, u)
		}
	}
	return out
}

// Holding is one held address.
type Holding struct {
	Address  netip.Addr
	Pool     string // empty: in no pool
	Services []Key  // sorted; more than one: shared
}

// Holdings returns all held addresses in ascending order.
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

// given tells whether a Service has an address from us.
func (a *Allocator) given(addr netip.Addr) bool {
	for s := range a.users(addr) {
		if s.ours {
			return true
		}
	}
	return false
}

// Holders returns the Services that hold an address, sorted.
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

// Loss is an address in use that other pools would take away or move.
type Loss struct {
	Key     Key
	Address netip.Addr
	To      netip.Addr // what the Service would have instead; not valid if nothing
	Message string

	Renumbered bool // it moves because its pool has a new subnet
}

// Losses tells which held addresses would be taken away or moved if pools
// became active, sorted by address. It changes nothing: it tries the pools on a
// copy, those first that wait and then the others, oldest first, as if every
// status were written at once.
func (a *Allocator) Losses(pools []config.Pool) []Loss {
	return a.LossesExcluding(pools, a.exclusions.ranges)
}

// LossesExcluding is Losses for pools that come with a new Cluster.Excluded.
func (a *Allocator) LossesExcluding(pools []config.Pool, excluded []netipx.IPRange) []Loss {
	changed := a.exclusions
	changed.ranges = excluded
	return a.losses(pools, changed)
}

// LossesUnder is Losses for a whole configuration, with all that it excludes.
func (a *Allocator) LossesUnder(c config.Config) []Loss {
	changed := a.exclusions
	changed.ranges, changed.routers = c.Nodes.Exclude, c.RouterAddresses()
	return a.losses(c.Pools, changed)
}

func (a *Allocator) losses(pools []config.Pool, excluded exclusions) []Loss {
	trial := a.copy()
	trial.configure(pools, excluded)
	var services []*service
	for _, s := range a.waitingByAge() {
		services = append(services, trial.services[s.key])
	}
	waiting := len(services)
	for key, s := range trial.services {
		if _, waits := a.waiting[a.services[key]]; !waits {
			services = append(services, s)
		}
	}
	slices.SortFunc(services[waiting:], byAge)
	var held, out []Loss
	for _, s := range services {
		for _, addr := range a.Assigned(s.key) {
			why, _ := trial.mismatch(s, addr)
			held = append(held, Loss{Key: s.key, Address: addr, Message: why, Renumbered: trial.renumbered(addr).IsValid()})
		}
	}
	for _, s := range services[:waiting] { // as in Wake: all of them before any status is written
		trial.decide(s)
	}
	trial.decideAll(services)
	for _, h := range held {
		if s := trial.services[h.Key]; !slices.Contains(s.held, h.Address) {
			loss := lossOf(h.Key, h.Address, Replacement(h.Address, a.Assigned(h.Key), s.held), h.Message)
			loss.Renumbered = h.Renumbered
			out = append(out, loss)
		}
	}
	slices.SortFunc(out, func(a, b Loss) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Key, b.Key))
	})
	return out
}

// decideAll decides about Services in this order, and then about those that wait,
// as if every status were written at once.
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

// Replacement returns the address that takes the place of lost when the
// addresses of a Service change from before to after. It is not valid if there
// is none. Within a family, the first new address replaces the first lost one,
// and so on.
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

// lossOf says what a Service has instead of an address, and why.
func lossOf(key Key, addr, to netip.Addr, why string) Loss {
	why = cmp.Or(why, "it is not what the Service asks for")
	if to.IsValid() {
		return Loss{Key: key, Address: addr, To: to, Message: fmt.Sprintf("%s moves from %s to %s: %s", key, addr, to, why)}
	}
	return Loss{Key: key, Address: addr, Message: fmt.Sprintf("%s loses %s: %s", key, addr, why)}
}

// copy returns an Allocator without pools in which the same is held.
func (a *Allocator) copy() *Allocator {
	out := New()
	out.now = a.now
	clones := make(map[*service]*service, len(a.services))
	for key, s := range a.services {
		clone := &service{precedence: s.precedence, spec: s.spec, graceEnds: s.graceEnds, held: slices.Clone(s.held), dropped: slices.Clone(s.dropped)}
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
			out.requesters.set(cmp.Or(clones[s], s)) // one that is only expected holds nothing, and never changes
		}
	}
	out.cooling, out.cooldownQueue = maps.Clone(a.cooling), slices.Clone(a.cooldownQueue)
	out.released = maps.Clone(a.released)
	return out
}
