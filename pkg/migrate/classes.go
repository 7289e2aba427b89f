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

// ciliumNodeClass is that of Cilium's Node IPAM, which gives a Service the addresses of nodes. It
// uses no pool, and goes on running after the migration.
const ciliumNodeClass = "io.cilium/node"

// serveClasses lets the configuration serve the loadBalancerClass of the old product's Services,
// because that field cannot be edited. It can serve one class, so other Services are losses.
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
	delete(byClass, served)
	if im.class == "" || im.handleUnclassed {
		delete(byClass, "")
	}
	for class, unserved := range byClass {
		remedy := "create it anew with that class and request its address, because the field cannot be edited"
		switch {
		case class == "":
			remedy = "set services.handleUnclassed: true"
		case im.class == "" && len(known) == 0:
			remedy = "set services.loadBalancerClass: " + class
		}
		isKnown := im.isKnownClass(class)
		for _, o := range unserved {
			// An unknown class may be that of a load balancer that stays, so only its addresses tell.
			// For a cluster, the report lists the Services that lose one anyway.
			losesAddress := o.source != Cluster && slices.ContainsFunc(o.heldAddresses(), pooled.Contains)
			if isKnown || losesAddress {
				o.part("spec").lose("loadBalancerClass", "the Service would not be served, because the configuration has the class %s: %s", served, remedy)
			}
		}
	}
}

// isKnownClass tells whether a class is ours, or names a product whose pools are imported, as
// io.cilium/l2-announcer does.
func (im *importer) isKnownClass(class string) bool {
	if class == ciliumNodeClass {
		return false
	}
	return class == ownClass || slices.ContainsFunc(im.pools, func(p pool) bool { return strings.Contains(class, string(p.product)) })
}
