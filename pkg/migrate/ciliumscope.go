package migrate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Cilium can restrict an announcement by address family, by a Service's class, and by a Service's
// annotations. Our advertisements cannot, so this file reports where they would announce more.

// The loadBalancerClasses that restrict Cilium to one protocol.
const (
	ciliumLayer2Class = "io.cilium/l2-announcer"
	ciliumBGPClass    = "io.cilium/bgp-control-plane"
)

// The annotations with which Cilium serves a Service only on some nodes. The first requires a node
// label with the same key and value. The second contains a label selector.
const (
	ciliumNode         = "service.cilium.io/node"
	ciliumNodeSelector = "service.cilium.io/node-selector"
)

// A labelledAdvertisement has the labels of the CiliumBGPAdvertisement that it was converted from.
type labelledAdvertisement struct {
	advertisement
	labels map[string]string
}

// loseExtraFamilies reports a loss for each advertisement that would send a session routes of an
// address family that Cilium did not send. Cilium selects advertisements for each family, but ours
// apply to all families of a session.
func (im *importer) loseExtraFamilies(adverts []labelledAdvertisement, sessions []ciliumSession) {
	for _, s := range sessions {
		for _, name := range s.carried {
			family := config.Family(name)
			selectors := s.selectors[strings.ToLower(name)]
			var sent, extra []advertisement
			for _, a := range adverts {
				switch {
				case im.selectors.matches(selectors, a.labels):
					sent = append(sent, a.advertisement)
				case im.sessionSelects(s, a.labels):
					extra = append(extra, a.advertisement)
				}
			}
			for _, a := range extra {
				hasAddresses := slices.ContainsFunc(im.pools, func(p pool) bool { return a.selectsPool(p) && p.hasFamily(family) })
				if hasAddresses && !slices.ContainsFunc(sent, func(other advertisement) bool { return other.includesRoutes(a, family) }) {
					a.from.lose("", "Cilium does not use it for %[1]s routes to the peer %[2]s, but the new advertisement covers both families: "+
						"move the %[1]s addresses to a pool of their own, and list only the other pools in the advertisement", family, s.peer)
				}
			}
		}
	}
}

// selectsPool reports whether a applies to p. The pools must still have their original names.
func (a advertisement) selectsPool(p pool) bool {
	return a.product == p.product && (a.allPools || slices.Contains(a.Pools, p.sourceName))
}

// includesRoutes reports whether a is certain to advertise every route of the family that other
// does, with the same attributes. Both must be BGP advertisements.
func (a advertisement) includesRoutes(other advertisement, family config.Family) bool {
	services := len(a.ServiceSelector) == 0 || slices.Equal(a.ServiceSelector, other.ServiceSelector)
	pools := a.allPools || slices.Equal(a.Pools, other.Pools)
	hasOtherCommunity := slices.ContainsFunc(other.BGP.Communities, func(c string) bool { return !slices.Contains(a.BGP.Communities, c) })
	localPref := other.BGP.LocalPref == 0 || other.BGP.LocalPref == a.BGP.LocalPref
	return services && pools && !hasOtherCommunity && localPref && a.BGP.length(family) == other.BGP.length(family)
}

// length returns the prefix length of r's routes of the family.
func (r *bgpRule) length(family config.Family) uint64 {
	if family == config.IPv6 {
		return cmp.Or(r.AggregationLengthV6, 128)
	}
	return cmp.Or(r.AggregationLength, 32)
}

// ciliumAdvertisements returns the advertisements from Cilium that may select the Service o.
func (o *object) ciliumAdvertisements() []advertisement {
	addresses := o.serviceAddresses()
	mayServe := func(p pool) bool {
		if len(addresses) > 0 {
			return slices.ContainsFunc(addresses, p.has)
		}
		return o.namespace == "" || len(p.Namespaces) == 0 || slices.Contains(p.Namespaces, o.namespace)
	}
	var out []advertisement
	for _, a := range o.im.adverts {
		if a.product != config.Cilium || len(a.ServiceSelector) > 0 && !o.im.selectors.matches(a.ServiceSelector, o.labels) {
			continue
		}
		if slices.ContainsFunc(o.im.pools, func(p pool) bool { return a.selectsPool(p) && mayServe(p) }) {
			out = append(out, a)
		}
	}
	return out
}

// loseCiliumProtocol reports a loss if the class of the Service o restricts Cilium to layer 2 or
// BGP, and we would announce o by the other protocol.
func (o *object) loseCiliumProtocol() {
	class, spec := o.class(), o.part("spec")
	if class != ciliumLayer2Class && class != ciliumBGPClass || !o.im.serves(class) {
		return
	}
	for _, a := range o.ciliumAdvertisements() {
		const format = "Cilium does not announce this class by %s, but the advertisement %s would: label the Service, and exclude it in the advertisement's serviceSelector"
		switch {
		case class == ciliumLayer2Class && a.BGP != nil:
			spec.lose("loadBalancerClass", format, "BGP", a.Name)
		case class == ciliumBGPClass && a.Layer2 != nil:
			spec.lose("loadBalancerClass", format, "layer 2", a.Name)
		}
	}
}

// announcedOutside reports whether an advertisement from Cilium may announce the Service o from a
// node that selector does not match.
func (o *object) announcedOutside(selector string) bool {
	return slices.ContainsFunc(o.ciliumAdvertisements(), func(a advertisement) bool {
		if o.im.requiresAll(a.NodeSelector, selector) {
			return false
		}
		return a.BGP == nil || slices.ContainsFunc(o.im.peers, func(p peer) bool {
			return slices.Contains(a.BGP.Peers, p.Name) && !o.im.requiresAll(p.NodeSelector, selector)
		})
	})
}

// requiresAll reports whether each of the ORed selectors in nodes contains every requirement of
// selector. It returns false if nodes is empty, or if a selector is invalid.
func (im *importer) requiresAll(nodes []string, selector string) bool {
	wanted, valid := im.selectors.requirements(strings.ReplaceAll(selector, "==", "="))
	if !valid || len(nodes) == 0 {
		return false
	}
	for _, text := range nodes {
		present, _ := im.selectors.requirements(text)
		for _, r := range wanted {
			if !slices.ContainsFunc(present, r.Equal) {
				return false
			}
		}
	}
	return true
}
