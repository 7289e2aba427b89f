package source

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// StandIn returns, for every Node by name, for how long it keeps its addresses
// without its announcer. That is not at all unless it is Ready and stays.
func (w *World) StandIn() map[string]time.Duration {
	c, _ := w.Config() // without one nobody is stood in for
	w.mu.Lock()
	defer w.mu.Unlock()
	limits := make(map[string]time.Duration, len(w.nodes.rows))
	for name, n := range w.nodes.rows {
		limits[name] = c.Membership.StandIn
		if !n.Ready || n.Cordoned || n.Drain || n.Deleting || slices.ContainsFunc(n.Taints, plan.IsAway) {
			limits[name] = 0
		}
	}
	return limits
}

// kubeletPort is where a kubelet listens unless its Node says otherwise.
const kubeletPort = 10250

// Kubelet returns where the kubelet of a Node listens. It is invalid if that is not known.
func (w *World) Kubelet(node string) netip.AddrPort {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := w.nodes.rows[node]
	if len(n.internal) == 0 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(n.internal[0], cmp.Or(n.kubeletPort, kubeletPort))
}
