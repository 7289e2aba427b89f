package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go4.org/netipx"
)

// ownClass is the default of services.loadBalancerClass.
const ownClass = "ccm-baremetal.io/announcer"

// ciliumNodeClass is the loadBalancerClass of Cilium's Node IPAM, which gives a Service the nodes'
// addresses. It uses no pool, and keeps running after the migration.
const ciliumNodeClass = "io.cilium/node"

// serveClasses adopts the loadBalancerClass of the old product's Services, because that field is
// immutable. Only one class can be configured, so Services that would be left unserved are reported
// as losses. pooled contains the addresses of all imported pools.
func (im *importer) serveClasses(services []*object, pooled *netipx.IPSet) {
	byClass := map[string][]*object{}
	for _, o := range services {
		class := o.part("spec").text("loadBalancerClass")
		byClass[class] = append(byClass[class], o)
	}
	known := slices.DeleteFunc(slices.Sorted(maps.Keys(byClass)), func(class string) bool { return !im.isKnownClass(class) })
	if im.class == "" && len(known) > 0 && byClass[ownClass] == nil {
		im.class = slices.MaxFunc(known, func(a, b string) int { return len(byClass[a]) - len(byClass[b]) })
		im.handleUnclassed = true
		byClass[im.class][0].part("spec").note("loadBalancerClass",
			"this field cannot be edited, so the configuration serves the class %s instead of %s, and Services without a class", im.class, ownClass)
	}
	served := cmp.Or(im.class, ownClass)
	maps.DeleteFunc(byClass, func(class string, _ []*object) bool { return im.serves(class) })
	for class, unserved := range byClass {
		remedy := "recreate it with that class and request its address, because the field cannot be edited"
		switch {
		case class == "":
			remedy = "set services.handleUnclassed: true"
		case im.class == "" && len(known) == 0:
			remedy = "set services.loadBalancerClass: " + class
		}
		isKnown := im.isKnownClass(class)
		for _, o := range unserved {
			// An unknown class may belong to another load balancer that stays, so it matters only
			// if the Service has an address from the imported pools. When importing from a cluster,
			// the report already lists the Services that would lose an address.
			losesAddress := o.source != Cluster && slices.ContainsFunc(o.ingressAddresses(), pooled.Contains)
			if isKnown || losesAddress {
				o.part("spec").lose("loadBalancerClass", "the Service would not be served, because the configuration has the class %s: %s", served, remedy)
			}
		}
	}
}

// serves reports whether the new configuration serves a loadBalancerClass, which may be empty.
func (im *importer) serves(class string) bool {
	if class == "" {
		return im.class == "" || im.handleUnclassed
	}
	return class == cmp.Or(im.class, ownClass)
}

// staysWithOtherBalancer reports whether the migration does not affect the Service o: neither we nor
// an imported product serve its class, and its IPs are outside pooled. A Service without IPs may
// belong to an imported product, under a class that the sources do not show.
func (o *object) staysWithOtherBalancer(pooled *netipx.IPSet) bool {
	class := o.part("spec").text("loadBalancerClass")
	if o.im.serves(class) || o.im.isKnownClass(class) {
		return false
	}
	addresses := o.serviceAddresses()
	return len(addresses) > 0 && !slices.ContainsFunc(addresses, pooled.Contains)
}

// isKnownClass reports whether a loadBalancerClass is ours, or belongs to a product whose pools
// were imported, such as io.cilium/l2-announcer.
func (im *importer) isKnownClass(class string) bool {
	if class == ciliumNodeClass {
		return false
	}
	return class == ownClass || slices.ContainsFunc(im.pools, func(p pool) bool { return strings.Contains(class, string(p.product)) })
}
