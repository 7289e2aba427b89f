package diagnose

import (
	"slices"
	"strings"
)

// machines says who stands in for whom, which machines answer no echo requests, and where
// links or stand-ins are not heard.
func machines(f Facts) Check {
	const name = "machines"
	var seen, do, mute, unheard, filtered []string
	asked := false
	for _, v := range f.Views {
		asked = asked || v.Why == ""
		mute = append(mute, v.NoEcho...)
		unheard, filtered = append(unheard, v.Unheard...), append(filtered, v.NoStandIn...)
		if len(v.StandsInFor) > 0 && len(f.Fleet.Value.Apart) == 0 {
			seen = append(seen, v.Node+" stands in for "+strings.Join(v.StandsInFor, ", "))
		}
	}
	if len(seen) > 0 {
		do = append(do, "that is normal in a rollout, otherwise check the missing announcer's pod and the gossip port: its addresses move after membership.standIn")
	}
	if slices.Sort(mute); len(mute) > 0 {
		seen = append(seen, "no echo replies from "+strings.Join(slices.Compact(mute), ", "))
		do = append(do, "allow ICMP echo between all nodes: without it a restart of the announcer resets connections, and failover is slower")
	}
	if len(unheard) > 0 {
		seen = append(seen, "other nodes no longer hear "+strings.Join(unheard, ", "))
		do = append(do, "check the cable, switch port and VLAN: the node ranks last for addresses there")
	}
	if len(filtered) > 0 {
		seen = append(seen, "stand-ins are off, because the network drops their answers at "+strings.Join(filtered, ", "))
		do = append(do, "allow ARP and NDP that name another node's MAC, and change the configuration to try again; or set membership.standIn: 0s")
	}
	switch {
	case !asked:
		return unknown(name, "no announcer could be asked", "")
	case len(seen) > 0:
		return Check{name, Warn, strings.Join(seen, "; "), strings.Join(do, "; ")}
	}
	if silent := f.Fleet.Value.Silent; len(silent) > 0 {
		return Check{name, OK, "silent: " + strings.Join(silent, ", ") + seeNodes, ""}
	}
	return Check{name, OK, "no machine misses echo requests, and none needs a stand-in", ""}
}
