package announcer

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// podNetworkGrace is how long a node with addresses may report NetworkUnavailable. Calico
// sets that condition whenever its pod stops, and the kernel goes on forwarding.
const podNetworkGrace = time.Minute

// podNetwork decides when the condition NetworkUnavailable makes this node unfit: at once
// if it has no connections to lose, and otherwise after podNetworkGrace.
type podNetwork struct {
	unfitAt time.Time // zero while the condition is not set
}

// step takes in the condition and whether the node serves any address. It tells whether
// the node is unfit. That lasts until the condition clears.
func (n *podNetwork) step(now time.Time, unavailable, serves bool) bool {
	switch {
	case !unavailable:
		n.unfitAt = time.Time{}
		return false
	case !serves:
		n.unfitAt = now
	case n.unfitAt.IsZero():
		n.unfitAt = now.Add(podNetworkGrace)
	}
	return !now.Before(n.unfitAt)
}

// serves tells whether clients may reach this node: by the last decision, or because the
// others have held its machine while it was fit.
func serves(s plan.Snapshot, verdicts []plan.Verdict, peerings []plan.Peering) bool {
	return slices.ContainsFunc(verdicts, func(v plan.Verdict) bool { return v.Owner == s.Node }) ||
		slices.ContainsFunc(peerings, func(p plan.Peering) bool { return len(p.Routes) > 0 }) ||
		slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name == s.Node && m.Away && m.Unfit == "" })
}
