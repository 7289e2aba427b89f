package diagnose

import "strings"

const outsideSubnetsRemedy = "if that is a mistake, give the pool addresses of the nodes' subnet; " +
	"if a router sends these addresses to the nodes, name the link in layer2.interfaces"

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
		return Check{name, Warn, strings.Join(best.OutsideSubnets.Value, "\n"), outsideSubnetsRemedy}
	}
	return Check{name, OK, "each layer 2 pool is in a node's subnet or has its links named", ""}
}
