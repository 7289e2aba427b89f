package announcer

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A stand-in need not be able to serve the address: with the policy Local it may have no pod. The
// plan alone would silence it as soon as the owner is back, but the owner may have to probe first.

// standIns has the addresses for which this node stands in, or did within knownAfter.
type standIns map[netip.Addr]standIn

type standIn struct {
	owner string
	links []plan.Link
	ended time.Time // zero: it goes on
}

// handOver returns the verdicts of a pass, with links for the stand-ins that have ended without
// any. These addresses are then handed over like all others.
func (s standIns) handOver(p Pass) []plan.Verdict {
	for i := range p.Verdicts {
		if v := &p.Verdicts[i]; v.StandIn == p.Snapshot.Node {
			s[v.Address] = standIn{owner: v.Owner, links: v.Links}
		}
	}
	var changed []plan.Verdict
	for address, was := range s {
		i, found := plan.FindVerdict(p.Verdicts, address)
		if found && p.Verdicts[i].StandIn == p.Snapshot.Node {
			continue
		}
		was.ended = since(was.ended, true, p.Started)
		if !found || p.Verdicts[i].Owner != was.owner || len(p.Verdicts[i].Links) > 0 || p.Started.Sub(was.ended) > knownAfter {
			delete(s, address)
			continue
		}
		if s[address] = was; changed == nil {
			changed = slices.Clone(p.Verdicts)
		}
		changed[i].Links = stillUp(was.links, p.Snapshot.Links)
	}
	if changed == nil {
		return p.Verdicts
	}
	return changed
}

// stillUp returns those of the current links that are up and among some former ones.
func stillUp(former, current []plan.Link) []plan.Link {
	return slices.DeleteFunc(slices.Clone(current), func(l plan.Link) bool {
		return !l.Up || !slices.ContainsFunc(former, func(was plan.Link) bool { return was.Index == l.Index })
	})
}
