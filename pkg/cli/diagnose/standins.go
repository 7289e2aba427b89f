package diagnose

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

// machines warns about active stand-ins (proxy ARP for a node whose announcer is down), nodes that
// do not respond to pings, interfaces that other nodes cannot reach, and networks that drop a
// stand-in's replies.
func machines(obs observed.State) finding.Finding {
	const name = "machines"
	var seen, do, noPing, unheard, filtered []string
	var whyUnheard string // the advice for the first unreachable interface
	for _, s := range obs.Summaries {
		noPing = append(noPing, s.NoEcho...)
		for _, l := range s.Member.Links {
			if l.Unheard {
				if unheard == nil {
					whyUnheard = advice.UnreachableLink(obs, s.Node, l.Name)
				}
				unheard = append(unheard, finding.OnLink(s.Node, l.Name))
			}
			if l.NoStandIn {
				filtered = append(filtered, finding.OnLink(s.Node, l.Name))
			}
		}
	}
	if len(obs.Problems.Partitioned) == 0 {
		owners := standIns(obs)
		for _, node := range slices.Sorted(maps.Keys(owners)) {
			seen = append(seen, node+" stands in for "+finding.List(finding.Distinct(owners[node])))
		}
	}
	if len(seen) > 0 {
		do = append(do, "that is normal in a rollout, otherwise check the missing announcer's pod and the gossip port: its addresses move after membership.standIn")
	}
	if len(noPing) > 0 {
		seen = append(seen, "no ping replies from "+finding.List(finding.Distinct(noPing)))
		do = append(do, "allow ICMP echo between all nodes: without it a restart of the announcer resets connections, and failover is slower")
	}
	if len(unheard) > 0 {
		seen = append(seen, "other nodes get no reply from "+finding.List(unheard))
		do = append(do, "the node ranks last for addresses there; "+whyUnheard)
	}
	if len(filtered) > 0 {
		seen = append(seen, "stand-ins are off, because the network drops their answers at "+finding.List(filtered))
		do = append(do, "allow ARP and NDP that name another node's MAC, and change the configuration to try again; or set membership.standIn: 0s")
	}
	if len(seen) > 0 {
		return finding.Warning(name, strings.Join(seen, "; "), strings.Join(do, "\n"))
	}
	if silent := obs.Problems.Unreachable; len(silent) > 0 {
		return finding.Pass(name, "unreachable: "+finding.List(silent)+seeNodes)
	}
	return finding.Pass(name, "all nodes reply to pings, and none needs a stand-in")
}

// longStandIn is how long a stand-in (proxy ARP by another node) is safe with EVPN and an anycast
// gateway. After about that time, a leaf switch refreshes its neighbour entry by probing only the
// owner, whose announcer is down.
const longStandIn = 30 * time.Second

// longStandIns reports current or recent stand-ins (proxy ARP for a node whose announcer is down)
// that lasted over 30 s, which breaks routed clients in EVPN networks. Nodes can neither test that
// nor detect such a network.
func longStandIns(obs observed.State) []finding.Finding {
	const (
		name   = "stand-ins"
		harm   = "with EVPN and an anycast gateway, clients behind a router then fail, because a leaf probes only the owner"
		remedy = "in such a network set membership.standIn: 30s"
	)
	if obs.Reports.Snapshot.Config.Membership.StandIn <= longStandIn {
		return nil
	}
	lasting, ended := lastingStandIns(obs), endedStandIns(obs)
	switch {
	case len(lasting) > 0:
		return []finding.Finding{finding.Warning(name, "the stand-in for "+output.ShortList(lasting)+" has lasted over 30s; "+harm,
			remedy+", which also ends this one")}
	case len(ended) > 0:
		return []finding.Finding{finding.Inconclusive(name, "within the last hour, the stand-in for "+output.ShortList(ended)+" ended, and may have lasted over 30s; "+harm, remedy)}
	}
	return nil
}

// standIns maps each node that acts as a stand-in (proxy ARP) to the nodes on whose behalf it
// responds, with one entry per IP.
func standIns(obs observed.State) map[string][]string {
	owners := map[string][]string{}
	for _, v := range obs.Reports.Plan.Verdicts {
		if v.StandIn != "" {
			owners[v.StandIn] = append(owners[v.StandIn], v.Owner)
		}
	}
	return owners
}

// lastingStandIns returns the nodes whose announcer has been down for longer than longStandIn, and
// for which another node still responds to ARP or NDP.
func lastingStandIns(obs observed.State) (owners []string) {
	p := obs.Reports.Plan
	for _, o := range p.Outages {
		hasStandIn := slices.ContainsFunc(p.Verdicts, func(v plan.Verdict) bool { return v.Owner == o.Node && v.StandIn != "" })
		if hasStandIn && obs.Now.Sub(o.Since) > longStandIn {
			owners = append(owners, o.Node)
		}
	}
	return owners
}

// endedStandIns returns the nodes that lost their IPs within the last hour because their announcer
// stayed down until the stand-in (proxy ARP by another node) expired.
func endedStandIns(obs observed.State) (owners []string) {
	// A stand-in also ends, at once and with the same cause, if the network drops its replies or
	// the owner dies. Neither case counts.
	for _, m := range obs.Reports.Plan.World.Members {
		if slices.ContainsFunc(m.Links, func(l plan.Link) bool { return l.NoStandIn }) {
			return nil
		}
	}
	for _, m := range obs.Reports.Plan.Moves {
		if m.Why == plan.CauseStandInEnded && obs.Now.Sub(m.Time) < time.Hour && !slices.Contains(obs.Problems.Unreachable, m.From) {
			owners = append(owners, m.From)
		}
	}
	return finding.Distinct(owners)
}
