package plan

import (
	"cmp"
	"net/netip"
	"slices"
)

// Mostly one node can serve all Services on an address. If none can, some of them decide
// without the others. An edit of one Service must not take the address from the others.

// mismatched tells whether a Service was edited and no longer matches those that share its address.
// See Service.Parting. Rules before the sixth ignore that.
func (v *view) mismatched(h holder) bool { return v.rules >= sharingRules && h.Parting }

// sortDemands puts the demands of mismatched Services last. Otherwise those come first that the
// home fits, so the address also stays where it is before the controller has seen an edit.
// The oldest comes first among equals, and under rules before the sixth.
func (v *view) sortDemands(address netip.Addr, demands []demand) {
	if v.rules < sharingRules || len(demands) < 2 {
		return
	}
	home := v.index(v.held[address].home)
	hasHome := v.spreads() && home >= 0 && v.nodes[home].object != nil
	atHome := func(d demand) bool { return hasHome && d.fits(home) }
	slices.SortStableFunc(demands, func(a, b demand) int {
		return cmp.Or(trueFirst(!a.mismatched, !b.mismatched), trueFirst(atHome(a), atHome(b)))
	})
}

// group is a range of the Services on an address that decide together. to is exclusive.
type group struct{ from, to int }

func (g group) has(i int) bool { return g.from <= i && i < g.to }

// decidingGroups returns two rounds of groups, in the order in which they may decide. The first round has
// all Services, then those that still match, and then each of those alone. The second round has
// each mismatched Service alone, and is for when no node of any tier can serve one of the others.
// Mismatched Services must come last in services.
func decidingGroups[T any](services []T, mismatched func(T) bool) [][]group {
	all := len(services)
	matching := slices.IndexFunc(services, mismatched)
	if matching <= 0 {
		matching = all // none is mismatched, or all are
	}
	first := []group{{0, all}}
	if 1 < matching && matching < all {
		first = append(first, group{0, matching})
	}
	var second []group
	for i := range all {
		switch alone := (group{i, i + 1}); {
		case i >= matching:
			second = append(second, alone)
		case all > 1:
			first = append(first, alone)
		}
	}
	return [][]group{first, second}
}

// unserved returns the Overruled Services that the owner of an address cannot serve.
func (v *view) unserved(d *Verdict) []string {
	if !slices.ContainsFunc(d.Holders, func(h Holder) bool { return h.Reason == Overruled }) {
		return nil
	}
	var out []string
	holders := make([]Holder, len(d.Holders))
	owner := v.index(d.Owner)
	for _, demand := range v.demands(d.Address, holders, nil) {
		if !demand.fits(owner) || demand.reachability.reasons[owner] == NoInterface {
			out = append(out, holders[demand.holder].Service)
		}
	}
	slices.Sort(out)
	return out
}
