package diagnose

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// LongStandIn is how long a stand-in is safe with EVPN and an anycast gateway. A leaf checks
// its neighbour entry after about that time, and asks only the owner, which is mute.
const LongStandIn = 30 * time.Second

// longStandIns hints at what a long stand-in does to routed clients. No node can try it, nor
// tell such a network from another.
func longStandIns(f Facts) []Check {
	const (
		name   = "stand-ins"
		harm   = "with EVPN and an anycast gateway, clients behind a router then fail, because a leaf probes only the owner"
		remedy = "in such a network set membership.standIn: 30s"
	)
	var lasting, ended []string
	for _, v := range f.Views {
		lasting, ended = append(lasting, v.HeldLong...), append(ended, v.WereHeldLong...)
	}
	// The stand-in for a machine that has died ended at once.
	ended = slices.DeleteFunc(ended, func(node string) bool { return slices.Contains(f.Fleet.Value.Silent, node) })
	nodes := func(names []string) string { return printable.Few(slices.Compact(slices.Sorted(slices.Values(names)))) }
	switch {
	case len(lasting) > 0:
		return []Check{{name, Warn, "the stand-in for " + nodes(lasting) + " has lasted over 30s; " + harm,
			remedy + ", which also ends this one"}}
	case len(ended) > 0:
		return []Check{unknown(name, "within the last hour, the stand-in for "+nodes(ended)+" ended, and may have lasted over 30s; "+harm, remedy)}
	}
	return nil
}
