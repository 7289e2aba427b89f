package plan

import (
	"net/netip"
	"slices"
)

// MayKeep tells whether s.Node can say that it is Keeping without moving an address: it
// settles, owns addresses all the same, and none that it could serve waits to come home to it.
func MayKeep(s Snapshot, verdicts []Verdict) bool {
	settles := slices.ContainsFunc(s.Members, func(m Member) bool { return m.Name == s.Node && m.Settling })
	// The first announcer is in a minority, and settles, only until the awaited ones start.
	if !settles || s.Confidence() != Sure && len(s.presumed()) == 0 {
		return false
	}
	owns := false
	for i := range verdicts {
		if v := &verdicts[i]; v.Home == s.Node && v.Owner != "" && v.Reason != NotCandidate {
			if owns = v.Owner == s.Node; !owns {
				return false
			}
		}
	}
	return owns
}

// newKeeping returns the members that are Keeping, if the rules know of that.
func (v *view) newKeeping() map[string]bool {
	keeping := map[string]bool{}
	for i := range v.nodes {
		if m := v.nodes[i].member; m != nil && m.Keeping && v.rules >= 4 && v.spreads() {
			keeping[m.Name] = true
		}
	}
	return keeping
}

// keeper returns the place of an address's home if that is Keeping, and -1 otherwise.
// Without this, the first of several nodes to finish settling would take all addresses.
func (v *view) keeper(address netip.Addr) int {
	if len(v.keeping) == 0 || !v.keeping[v.held[address].home] {
		return -1
	}
	return v.index(v.held[address].home)
}
