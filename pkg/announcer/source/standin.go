package source

import (
	"cmp"
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/liveness"
)

// StandIn returns, for every Node by name, for how long it keeps its addresses
// without its announcer.
func (w *World) StandIn() map[string]liveness.Limit {
	c, _ := w.Config() // without one nobody is stood in for
	w.mu.Lock()
	defer w.mu.Unlock()
	limits := make(map[string]liveness.Limit, len(w.nodes.rows))
	for name, n := range w.nodes.rows {
		limits[name] = liveness.LimitOf(n.Node, c.Membership.StandIn)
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
