package diagnose

import "strings"

// subnets goes by the announcer that sees the most members.
func subnets(f Facts) Check {
	const name = "subnets"
	var best *View
	for i := range f.Views {
		v := &f.Views[i]
		if v.Why == "" && v.OutsideSubnets.Why == "" && (best == nil || len(v.Members) > len(best.Members)) {
			best = v
		}
	}
	switch {
	case best == nil:
		return unknown(name, "no announcer knows the links of all members", "compare the pools with what ip address shows on the nodes")
	case len(best.OutsideSubnets.Value) > 0:
		return Check{name, Warn, strings.Join(best.OutsideSubnets.Value, "\n"),
			"give a node a link in that subnet; if the addresses are routed to a link, name it in layer2.interfaces"}
	}
	return Check{name, OK, "each layer 2 pool is in a node's subnet or has its links named", ""}
}
