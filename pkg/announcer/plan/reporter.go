package plan

import "github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"

// Reporter returns the single node that writes the events and conditions for v's address. That is
// the node that responds to ARP for it or, if there is no owner, a live announcer chosen by hash.
// It returns "" if no member qualifies.
func Reporter(v Verdict, members []Member) string {
	if v.Owner != "" {
		return v.Answerer()
	}
	first, _ := election.Owner(ReportersAmong(members), v.Address)
	return first
}

// Reporters lists the nodes that may write events and conditions for an address without a layer 2
// owner, such as a BGP-only address.
type Reporters []string

// ReportersAmong returns the members that may write events and conditions for an address without an
// owner: the announcers that are running, synced and not draining. If all of them are draining, it
// returns the draining announcers.
func ReportersAmong(members []Member) Reporters {
	var staying, leaving Reporters
	for i := range members {
		switch m := &members[i]; {
		case m.Passive || m.Away:
		case m.Draining:
			leaving = append(leaving, m.Name)
		default:
			staying = append(staying, m.Name)
		}
	}
	if len(staying) == 0 {
		return leaving
	}
	return staying
}

// Reports reports whether node writes the events and conditions for v's address. Unlike Reporter,
// it rarely has to hash all nodes, so it is cheap enough to call for every address in every pass.
func (r Reporters) Reports(node string, v *Verdict) bool {
	if v.Owner != "" {
		return v.Answerer() == node
	}
	return election.IsOwner(node, r, v.Address)
}
