package diagnose

import (
	"maps"
	"slices"
	"strings"
)

// machines warns about active stand-ins (proxy ARP for a node whose announcer is down), nodes that
// do not respond to pings, interfaces that other nodes cannot reach, and networks that drop a
// stand-in's replies.
func machines(f facts) Check {
	const name = "machines"
	var seen, do, noPing, unheard, filtered []string
	var whyUnheard string // the advice for the first unreachable interface
	for _, s := range f.summaries {
		noPing = append(noPing, s.NoEcho...)
		for _, l := range s.Member.Links {
			if l.Unheard {
				if unheard == nil {
					whyUnheard = f.whyUnheard(s.Node, l.Name)
				}
				unheard = append(unheard, onLink(s.Node, l.Name))
			}
			if l.NoStandIn {
				filtered = append(filtered, onLink(s.Node, l.Name))
			}
		}
	}
	if len(f.problems.partitioned) == 0 {
		owners := f.standIns()
		for _, node := range slices.Sorted(maps.Keys(owners)) {
			seen = append(seen, node+" stands in for "+list(distinct(owners[node])))
		}
	}
	if len(seen) > 0 {
		do = append(do, "that is normal in a rollout, otherwise check the missing announcer's pod and the gossip port: its addresses move after membership.standIn")
	}
	if len(noPing) > 0 {
		seen = append(seen, "no echo replies from "+list(distinct(noPing)))
		do = append(do, "allow ICMP echo between all nodes: without it a restart of the announcer resets connections, and failover is slower")
	}
	if len(unheard) > 0 {
		seen = append(seen, "other nodes get no reply from "+list(unheard))
		do = append(do, "the node ranks last for addresses there; "+whyUnheard)
	}
	if len(filtered) > 0 {
		seen = append(seen, "stand-ins are off, because the network drops their answers at "+list(filtered))
		do = append(do, "allow ARP and NDP that name another node's MAC, and change the configuration to try again; or set membership.standIn: 0s")
	}
	if len(seen) > 0 {
		return Check{name, Warn, strings.Join(seen, "; "), strings.Join(do, "\n")}
	}
	if silent := f.problems.unreachable; len(silent) > 0 {
		return Check{name, OK, "silent: " + list(silent) + seeNodes, ""}
	}
	return Check{name, OK, "no machine misses echo requests, and none needs a stand-in", ""}
}
