package diagnose

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// longStandIn is how long a stand-in is safe with EVPN and an anycast gateway. A leaf checks
// its neighbour entry after about that time, and asks only the owner, which is mute.
const longStandIn = 30 * time.Second

// longStandIns hints at what a long stand-in does to routed clients. No node can try it, nor
// tell such a network from another.
func longStandIns(f facts) []Check {
	const (
		name   = "stand-ins"
		harm   = "with EVPN and an anycast gateway, clients behind a router then fail, because a leaf probes only the owner"
		remedy = "in such a network set membership.standIn: 30s"
	)
	if f.Fleet.Snapshot.Config.Membership.StandIn <= longStandIn {
		return nil
	}
	lasting, ended := f.lastingStandIns(), f.endedStandIns()
	switch {
	case len(lasting) > 0:
		return []Check{{name, Warn, "the stand-in for " + output.ShortList(lasting) + " has lasted over 30s; " + harm,
			remedy + ", which also ends this one"}}
	case len(ended) > 0:
		return []Check{unknown(name, "within the last hour, the stand-in for "+output.ShortList(ended)+" ended, and may have lasted over 30s; "+harm, remedy)}
	}
	return nil
}

// standIns returns for each node the owners that it answers for, once for each address.
func (f facts) standIns() map[string][]string {
	owners := map[string][]string{}
	for _, v := range f.Fleet.Plan.Verdicts {
		if v.StandIn != "" {
			owners[v.StandIn] = append(owners[v.StandIn], v.Owner)
		}
	}
	return owners
}

// lastingStandIns returns the owners whose stand-in has lasted long by now.
func (f facts) lastingStandIns() (owners []string) {
	p := f.Fleet.Plan
	for _, o := range p.Outages {
		held := slices.ContainsFunc(p.Verdicts, func(v plan.Verdict) bool { return v.Owner == o.Node && v.StandIn != "" })
		if held && f.Now.Sub(o.Since) > longStandIn {
			owners = append(owners, o.Node)
		}
	}
	return owners
}

// endedStandIns returns the nodes that lost their addresses within the last hour because a
// long stand-in ran out.
func (f facts) endedStandIns() (owners []string) {
	// A stand-in that is not heard ends at once, with the same cause. So does one for a machine that dies.
	for _, m := range f.Fleet.Plan.World.Members {
		if slices.ContainsFunc(m.Links, func(l plan.Link) bool { return l.NoStandIn }) {
			return nil
		}
	}
	for _, m := range f.Fleet.Plan.Moves {
		if m.Why == plan.CauseStandInEnded && f.Now.Sub(m.Time) < time.Hour && !slices.Contains(f.trouble.silent, m.From) {
			owners = append(owners, m.From)
		}
	}
	return distinct(owners)
}
