package plan

import "net/netip"

// Bypass describes where nodes can reach a Restricted Service, because kube-proxy applies no source
// ranges there. It does not affect the election.
type Bypass struct {
	NodePorts  map[uint16]uint16 // by the Service's TCP port; never empty
	ClusterIPs []netip.Addr

	// InternalLocal is true with internalTrafficPolicy Local: the cluster IPs then work only through
	// nodes that have a pod.
	InternalLocal bool
}
