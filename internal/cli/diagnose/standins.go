package diagnose

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// longStandIn is how long a stand-in (proxy ARP by another node) is safe with EVPN and an anycast
// gateway. After about that time, a leaf switch refreshes its neighbour entry by probing only the
// owner, whose announcer is down.
const longStandIn = 30 * time.Second

// longStandIns reports current or recent stand-ins (proxy ARP for a node whose announcer is down)
// that lasted over 30 s, which breaks routed clients in EVPN networks. Nodes can neither test that
// nor detect such a network.
func longStandIns(f facts) []Check {
	const (
		name   = "stand-ins"
		harm   = "with EVPN and an anycast gateway, clients behind a router then fail, because a leaf probes only the owner"
		remedy = "in such a network set membership.standIn: 30s"
	)
	if f.Reports.Snapshot.Config.Membership.StandIn <= longStandIn {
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

// standIns maps each node that acts as a stand-in (proxy ARP) to the nodes on whose behalf it
// responds, with one entry per IP.
func (f facts) standIns() map[string][]string {
	owners := map[string][]string{}
	for _, v := range f.Reports.Plan.Verdicts {
		if v.StandIn != "" {
			owners[v.StandIn] = append(owners[v.StandIn], v.Owner)
		}
	}
	return owners
}

// lastingStandIns returns the nodes whose announcer has been down for longer than longStandIn, and
// for which another node still responds to ARP or NDP.
func (f facts) lastingStandIns() (owners []string) {
	p := f.Reports.Plan
	for _, o := range p.Outages {
		hasStandIn := slices.ContainsFunc(p.Verdicts, func(v plan.Verdict) bool { return v.Owner == o.Node && v.StandIn != "" })
		if hasStandIn && f.Now.Sub(o.Since) > longStandIn {
			owners = append(owners, o.Node)
		}
	}
	return owners
}

// endedStandIns returns the nodes that lost their IPs within the last hour because their announcer
// stayed down until the stand-in (proxy ARP by another node) expired.
func (f facts) endedStandIns() (owners []string) {
	// A stand-in also ends, at once and with the same cause, if the network drops its replies or
	// the owner dies. Neither case counts.
	for _, m := range f.Reports.Plan.World.Members {
		if slices.ContainsFunc(m.Links, func(l plan.Link) bool { return l.NoStandIn }) {
			return nil
		}
	}
	for _, m := range f.Reports.Plan.Moves {
		if m.Why == plan.CauseStandInEnded && f.Now.Sub(m.Time) < time.Hour && !slices.Contains(f.problems.unreachable, m.From) {
			owners = append(owners, m.From)
		}
	}
	return distinct(owners)
}
