package healthcheck

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// PathThrough returns the interface and destination MAC with which node from can send a SYN for v's
// IP through node to, or false if there is no such path.
//
// It prefers the interface on which client traffic arrives: an interface in the owner's LAN, or
// else one with a default route. Outside the owner's LAN the two interfaces must share a subnet,
// because in a routed fabric each may lead to a different router.
func PathThrough(s plan.Snapshot, v *plan.Verdict, from, to string) (plan.Path, bool) {
	if from == to {
		return plan.Path{}, false
	}
	own := member(s, from).Links
	if from == s.Node {
		own = s.Links
	}
	own, theirs := workingLinks(own), workingLinks(member(s, to).Links)
	for _, owners := range v.OwnersLinks() {
		ours, others := owners.Facing(own), owners.Facing(theirs)
		if len(ours) > 0 && len(others) > 0 {
			return plan.Path{Link: ours[0], MAC: others[0].MAC}, true
		}
	}
	if len(v.Routed) == 0 {
		return plan.Path{}, false
	}
	for _, needsDefault := range []bool{true, false} {
		for _, ours := range own {
			for _, other := range ours.Facing(theirs) {
				commonSubnet := len(ours.Prefixes) > 0 && len(other.Prefixes) > 0
				if commonSubnet && (ours.Default || !needsDefault) {
					return plan.Path{Link: ours, MAC: other.MAC}, true
				}
			}
		}
	}
	return plan.Path{}, false
}

func workingLinks(links []plan.Link) []plan.Link {
	return slices.DeleteFunc(slices.Clone(links), func(l plan.Link) bool { return !l.Up || l.Unheard })
}
