package migrate

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// noteNativeDefaults records where the defaults of MetalLB's native BGP differ from ours, which are
// also FRR's. It must run before other products are imported. The defaults are not converted,
// because most routers are directly connected, and multihop rules out the embedded backend's BFD.
func (im *importer) noteNativeDefaults() {
	subject := "MetalLB's native mode"
	switch im.mode {
	case modeFRR, modeFRRK8s:
		return
	case "":
		subject = "the input does not show MetalLB's BGP mode. Its native mode"
	}
	for _, p := range im.peers {
		singleHop := !p.internal() && p.Multihop == 0
		if singleHop && p.Interface == "" {
			p.from.note("", "%s sends TTL 64, and ccm-baremetal sends 1: set multihop on the peer if its router is not directly connected", subject)
		}
	}
	for _, a := range im.adverts {
		if a.BGP == nil || a.BGP.LocalPref != 0 {
			continue
		}
		if slices.ContainsFunc(im.peers, func(p peer) bool { return p.internal() && a.BGP.appliesTo(p) }) {
			a.from.note("", "%s sends local preference 0 to iBGP peers, and ccm-baremetal sends 100: set localPref: 0 on the advertisement if routers must prefer other routes", subject)
		}
	}
}

// appliesTo reports whether r advertises to p.
func (r *bgpRule) appliesTo(p peer) bool {
	return len(r.Peers) == 0 || slices.Contains(r.Peers, p.Name)
}

// noteSecondFamily records a note if the Service o, which requests no pool, may gain an IP of its
// other family from a second pool. MetalLB requires both IPs to be in one pool, and otherwise
// allocates again. requested contains the IPs that o requests.
func (im *importer) noteSecondFamily(o *object, requested []netip.Addr) {
	spec := o.part("spec")
	singleStackCluster := len(itemsUnder(spec.node, "clusterIPs")) == 1
	if scalarUnder(spec.node, "ipFamilyPolicy") != "PreferDualStack" || singleStackCluster {
		return
	}
	addresses := o.ingressAddresses()
	if len(addresses) == 0 {
		addresses = requested
	}
	if im.mayUseTwoPools(o.namespace, addresses) {
		spec.note("ipFamilyPolicy", "the Service may gain an address of its other family from a second pool. MetalLB rejects such a pair, "+
			"so a rollback could change its current address: to prevent that, request its current pool with the annotation metallb.universe.tf/address-pool")
	}
}

// mayUseTwoPools reports whether a dual-stack Service in namespace that has addresses from MetalLB
// may get its other family from another pool. addresses is empty if they are unknown.
func (im *importer) mayUseTwoPools(namespace string, addresses []netip.Addr) bool {
	anyPool := func(ok func(pool) bool) bool {
		return slices.ContainsFunc(im.pools, func(p pool) bool { return p.product == config.MetalLB && ok(p) })
	}
	offersIPv4 := func(p pool) bool { return p.mayAssignTo(namespace) && p.hasFamily(config.IPv4) }
	offersIPv6 := func(p pool) bool { return p.mayAssignTo(namespace) && p.hasFamily(config.IPv6) }
	switch len(addresses) {
	case 0: // MetalLB prefers a pool with both families
		hasDualStackPool := anyPool(func(p pool) bool { return offersIPv4(p) && offersIPv6(p) })
		return !hasDualStackPool && anyPool(offersIPv4) && anyPool(offersIPv6)
	case 1:
		isCurrent := func(p pool) bool { return p.has(addresses[0]) }
		offersOther := offersIPv6
		if addresses[0].Is6() {
			offersOther = offersIPv4
		}
		return anyPool(func(p pool) bool { return offersOther(p) && !isCurrent(p) }) && anyPool(isCurrent)
	}
	return false
}

// mayAssignTo reports whether automatic allocation may use p for a Service in namespace, which is
// empty if unknown. Label selectors are assumed to match.
func (p pool) mayAssignTo(namespace string) bool {
	if p.AutoAssign != nil && !*p.AutoAssign {
		return false
	}
	onlyListed := len(p.Namespaces) > 0 && len(p.NamespaceSelector) == 0
	return !onlyListed || namespace == "" || slices.Contains(p.Namespaces, namespace)
}
