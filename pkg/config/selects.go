package config

import "slices"

// Selects reports whether the advertisement applies to an address from the named pool that is
// allocated to a Service with these labels. An empty name means that the address is in no pool; see
// CoversPool.
func (a Advertisement) Selects(pool string, serviceLabels map[string]string) bool {
	return a.CoversPool(pool) && a.ServiceSelector.Matches(serviceLabels)
}

// CoversPool reports whether the advertisement applies to the named pool. An empty name means an
// address that a Service kept after its pool was removed. Every advertisement covers such
// addresses, so that removing a pool makes no Service unreachable.
func (a Advertisement) CoversPool(pool string) bool {
	return pool == "" || len(a.Pools) == 0 || slices.Contains(a.Pools, pool)
}

// SelectsNode reports whether a Node with these labels is eligible for the advertisement: it matches
// the node selector, does not run Windows, and is not excluded by rule.
func (a Advertisement) SelectsNode(nodeLabels map[string]string, rule ExcludeLabel) bool {
	return nodeLabels["kubernetes.io/os"] != "windows" && !rule.Excludes(nodeLabels) && a.NodeSelector.Matches(nodeLabels)
}

// SendsTo reports whether the advertisement sends its routes to the BGP peer p.
func (a Advertisement) SendsTo(p Peer) bool {
	return a.BGP != nil && (len(a.BGP.Peers) == 0 || slices.Contains(a.BGP.Peers, p.Name))
}

// SameRouter reports whether p and other have the same router, whatever their names are. The routers
// of several racks may have the same address or interface, and differ only in their AS.
func (p Peer) SameRouter(other Peer) bool {
	mayBeSameAS := p.ASN == other.ASN || p.ASN == 0 || other.ASN == 0
	return mayBeSameAS && p.Address == other.Address && p.Interface == other.Interface && p.VRF == other.VRF
}
