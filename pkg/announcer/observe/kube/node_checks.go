package kube

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
)

// HoldLimits returns, by Node name, how long each Node may keep its Service IPs while its announcer
// is down.
func (w *Watcher) HoldLimits() map[string]detector.HoldLimit {
	c, _ := w.Config() // without a configuration, stand-ins are disabled
	w.mu.Lock()
	defer w.mu.Unlock()
	limits := make(map[string]detector.HoldLimit, len(w.nodes.rows))
	for name, n := range w.nodes.rows {
		limits[name] = detector.HoldLimitOf(n.Node, c.Membership.StandIn)
	}
	return limits
}

// kubeletPort is the default for Nodes whose status has no kubelet port.
const kubeletPort = 10250

// Kubelet returns the named Node's first InternalIP with its kubelet port. The result is invalid if
// the Node is unknown or has no InternalIP.
func (w *Watcher) Kubelet(node string) netip.AddrPort {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := w.nodes.rows[node]
	if len(n.internal) == 0 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(n.internal[0], cmp.Or(n.kubeletPort, kubeletPort))
}

// Pods returns sorted TCP probe targets for the pods on a node. For each EndpointSlice with a ready
// endpoint there, it returns the IPs of all the slice's pods on that node, with the slice's first
// TCP port. It omits manually written endpoints, which could name any host.
func (w *Watcher) Pods(node string) []netip.AddrPort {
	w.mu.Lock()
	defer w.mu.Unlock()
	var ports []netip.AddrPort
	for _, s := range w.slices.rows {
		if !slices.Contains(s.ready, node) {
			continue
		}
		for _, p := range s.endpoints {
			if p.Node == node && p.Selected && p.TCPPort != 0 {
				ports = append(ports, netip.AddrPortFrom(p.Address, p.TCPPort))
			}
		}
	}
	slices.SortFunc(ports, netip.AddrPort.Compare)
	return slices.Compact(ports)
}
