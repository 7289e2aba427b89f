package plan

import (
	"net/netip"
	"reflect"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Planner computes the same results as Decide, but caches work between reconcile passes. This makes
// a pass in a large cluster cheap if only one node has joined or left. The zero value is ready to
// use. A Planner is not safe for concurrent use.
type Planner struct {
	// The input and the results of the last pass.
	last     Snapshot
	verdicts []Verdict
	peerings []Peering
	sysctls  SysctlEffect

	nodes        []string // the names to which node indices in addressIndex and favourites refer
	addressIndex *addressIndex
	favourites   []*election.Favourites // parallel to addressIndex.addresses; nil for an address that needs no cache
}

// Decide returns the same election results as the package-level Decide, and also computes the
// results of Peerings and Sysctls. The verdicts of different calls may share memory.
func (p *Planner) Decide(s Snapshot) []Verdict {
	if p.verdicts != nil && sameInputs(p.last, s) {
		return p.verdicts
	}
	v := p.view(s)
	verdicts := v.unrankedVerdicts()
	favourites := p.followNodes(v, verdicts)
	inParallel(len(verdicts), func(i int) {
		favourites[i].update(verdicts[i].Address)
		v.rank(&verdicts[i], favourites[i].Favourites)
	})
	v.electAll(verdicts)

	p.nodes = v.names
	p.addressIndex = v.addressIndex
	p.last = s
	p.verdicts = verdicts
	p.peerings = v.peerings(s)
	p.sysctls = v.sysctlEffect(s, verdicts)
	return p.verdicts
}

// view indexes s for an election, like newView(s, Ranked). It reuses the previous pass's
// addressIndex if the Services, configuration and node names are unchanged.
func (p *Planner) view(s Snapshot) *view {
	v := newEmptyView(s, Ranked)
	v.addressIndex = p.addressIndex
	indexIsCurrent := p.addressIndex != nil && sameServices(p.last, s) && slices.Equal(p.nodes, v.names)
	if !indexIsCurrent {
		v.addressIndex = v.newAddressIndex(s.Services)
	}
	return v
}

// Peerings returns this node's BGP sessions and routes for the snapshot last passed to Decide. The
// results of different calls may share memory.
func (p *Planner) Peerings() []Peering { return p.peerings }

// Sysctls returns how this node's disabled IP forwarding sysctls affect its addresses, for the
// snapshot last passed to Decide.
func (p *Planner) Sysctls() SysctlEffect { return p.sysctls }

// pendingFavourites is an address's cache of best nodes, together with a change of the node list
// that has not been applied yet. Applying it requires hashing, so it is deferred to the parallel
// part of the pass.
type pendingFavourites struct {
	*election.Favourites
	renumbering *election.Renumbering // nil if the node list is unchanged
}

func (f pendingFavourites) update(address netip.Addr) {
	if f.renumbering != nil {
		f.Follow(*f.renumbering, address)
	}
}

// followNodes returns, for each verdict that needs an election, the cache of best nodes and the
// node list change that must still be applied to it. It creates a cache once an address has too
// many candidates to hash in each pass, and discards the caches of addresses without an election.
func (p *Planner) followNodes(v *view, verdicts []Verdict) []pendingFavourites {
	var changed *election.Renumbering
	if !slices.Equal(p.nodes, v.names) {
		r := election.Renumber(p.nodes, v.names)
		changed = &r
	}
	fresh := election.Renumber(nil, v.names)
	known := p.cachedFavourites(v.addresses)
	out := make([]pendingFavourites, len(verdicts))
	for i := range verdicts {
		switch {
		case verdicts[i].Reason != "":
			known[i] = nil
		case known[i] != nil:
			out[i] = pendingFavourites{known[i], changed}
		case verdicts[i].Eligible > maxNodesToHash:
			known[i] = &election.Favourites{}
			out[i] = pendingFavourites{known[i], &fresh}
		}
	}
	p.favourites = known
	return out
}

// cachedFavourites returns the previous pass's cache of best nodes for each of addresses, which
// must be sorted. An entry is nil if the address has no cache.
func (p *Planner) cachedFavourites(addresses []netip.Addr) []*election.Favourites {
	out := make([]*election.Favourites, len(addresses))
	j := 0
	for i, address := range addresses {
		for j < len(p.favourites) && p.addressIndex.addresses[j].Less(address) {
			j++
		}
		if j < len(p.favourites) && p.addressIndex.addresses[j] == address {
			out[i] = p.favourites[j]
		}
	}
	return out
}

// sameInputs reports whether two snapshots are certain to give the same election results. It
// compares the lists of Services and Nodes by identity, because package kube returns the same slice
// until its content changes.
func sameInputs(a, b Snapshot) bool {
	sameLongLists := sameServices(a, b) && sameList(a.Nodes, b.Nodes) && sameMembers(a.Members, b.Members)
	if !sameLongLists {
		return false
	}
	// Compare all other fields, so that a new field cannot be forgotten.
	for _, s := range []*Snapshot{&a, &b} {
		s.Services = nil
		s.Nodes = nil
		s.Members = nil
		s.Config = config.Config{}
	}
	return reflect.DeepEqual(a, b)
}

// sameMembers reports whether two member lists are equal, ignoring Claims. That field changes after
// every move, and does not affect the election.
func sameMembers(a, b []Member) bool {
	var x, y Member // outside of the loop, because reflection moves them to the heap
	return slices.EqualFunc(a, b, func(before, after Member) bool {
		x, y = before, after
		x.Claims, y.Claims = 0, 0
		return reflect.DeepEqual(&x, &y)
	})
}

// sameServices reports whether two snapshots have the same configuration and share the same slice
// of Services.
func sameServices(a, b Snapshot) bool {
	return a.Config.Hash != "" && a.Config.Hash == b.Config.Hash && sameList(a.Services, b.Services)
}

// sameList reports whether a and b are the same slice in memory, or are both empty.
func sameList[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
