package plan

import (
	"net/netip"
	"reflect"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Planner returns what Decide returns, and caches what a pass has in common with the one before.
// So a pass in a large cluster is cheap if only one node came or went. The cache changes no
// decision. The zero value is ready for use, by one goroutine at a time.
type Planner struct {
	// The input and the results of the last pass.
	last     Snapshot
	verdicts []Verdict
	peerings []Peering
	sysctls  SysctlEffect

	nodes        []string // the names to which node indices in addressIndex and favourites refer
	addressIndex *addressIndex
	favourites   []*election.Favourites // parallel to addressIndex.addresses; nil for an address without an election
}

// Decide returns Decide(s), and prepares what Peerings and Sysctls return. Verdicts of
// passes share memory.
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

// view returns newView(s, Ranked), with the addressIndex of the last pass if it is
// the same.
func (p *Planner) view(s Snapshot) *view {
	v := newEmptyView(s, Ranked)
	v.addressIndex = p.addressIndex
	indexIsCurrent := p.addressIndex != nil && sameServices(p.last, s) && slices.Equal(p.nodes, v.names)
	if !indexIsCurrent {
		v.addressIndex = v.newAddressIndex(s.Services)
	}
	return v
}

// Peerings returns Peerings(s) for the snapshot of the last Decide. Results of passes share memory.
func (p *Planner) Peerings() []Peering { return p.peerings }

// Sysctls returns the effect of this node's forwarding sysctls in the snapshot of the last Decide.
func (p *Planner) Sysctls() SysctlEffect { return p.sysctls }

// pendingFavourites are an address's cached best nodes, with a change of the node list that has yet to be
// applied. Applying it hashes, so that is left to the parallel part of the pass.
type pendingFavourites struct {
	*election.Favourites
	renumbering *election.Renumbering // nil: nothing has changed
}

func (f pendingFavourites) update(address netip.Addr) {
	if f.renumbering != nil {
		f.Follow(*f.renumbering, address)
	}
}

// followNodes returns the favourites for each verdict that has an election, and drops the others from
// the cache.
func (p *Planner) followNodes(v *view, cases []Verdict) []pendingFavourites {
	var changed *election.Renumbering
	if !slices.Equal(p.nodes, v.names) {
		r := election.Renumber(p.nodes, v.names)
		changed = &r
	}
	fresh := election.Renumber(nil, v.names)
	known := p.cachedFavourites(v.addresses)
	out := make([]pendingFavourites, len(cases))
	for i := range cases {
		switch {
		case cases[i].Reason != "":
			known[i] = nil
		case known[i] == nil:
			known[i] = &election.Favourites{}
			out[i] = pendingFavourites{known[i], &fresh}
		default:
			out[i] = pendingFavourites{known[i], changed}
		}
	}
	p.favourites = known
	return out
}

// cachedFavourites returns the cached favourites for each of the sorted addresses, or nil where there are none.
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

// sameInputs tells whether two snapshots are known to give the same verdicts. Package kube returns
// the same slice until something in it changes, so the long lists are compared by identity.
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

// sameMembers tells whether two lists of members differ at most in their Claims. Those change
// after every move, and no verdict depends on them.
func sameMembers(a, b []Member) bool {
	var x, y Member // outside of the loop, because reflection moves them to the heap
	return slices.EqualFunc(a, b, func(before, after Member) bool {
		x, y = before, after
		x.Claims, y.Claims = 0, 0
		return reflect.DeepEqual(&x, &y)
	})
}

// sameServices tells whether two snapshots have the same Services and configuration.
func sameServices(a, b Snapshot) bool {
	return a.Config.Hash != "" && a.Config.Hash == b.Config.Hash && sameList(a.Services, b.Services)
}

// sameList tells whether two lists are one in memory.
func sameList[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
