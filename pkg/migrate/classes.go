package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ownClass is the default of services.loadBalancerClass.
const ownClass = "ccm-baremetal.io/announcer"

// ciliumNodeClass is the loadBalancerClass of Cilium's Node IPAM, which gives a Service the nodes'
// addresses. It uses no pool, and keeps running after the migration.
const ciliumNodeClass = "io.cilium/node"

// adoptClass chooses the most common loadBalancerClass of the old product's Services for the
// configuration, because that field is immutable. It does nothing if the sources configure a class,
// or if a Service has our own.
func (im *importer) adoptClass(services []*object) {
	byClass := map[string][]*object{}
	for _, o := range services {
		if class := o.class(); im.isKnownClass(class) {
			byClass[class] = append(byClass[class], o)
		}
	}
	if im.class != "" || len(byClass) == 0 || byClass[ownClass] != nil {
		return
	}
	im.class = slices.MaxFunc(slices.Sorted(maps.Keys(byClass)), func(a, b string) int { return len(byClass[a]) - len(byClass[b]) })
	im.handleUnclassed = true
	byClass[im.class][0].part("spec").note("loadBalancerClass",
		"this field cannot be edited, so the configuration serves the class %s instead of %s, and Services without a class", im.class, ownClass)
}

// loseUnserved reports a loss for each of the migrated Services whose class the configuration does
// not serve. Only one class can be configured. pooled contains the addresses of all imported pools.
func (im *importer) loseUnserved(pooled *netipx.IPSet) {
	classIsTaken := im.class != "" || slices.ContainsFunc(im.migrated, func(o *object) bool { return o.class() == ownClass })
	for _, o := range im.migrated {
		class, spec := o.class(), o.part("spec")
		lose := func(remedy string) {
			spec.lose("loadBalancerClass", "the Service would not be served, because the configuration has the class %s: %s", cmp.Or(im.class, ownClass), remedy)
		}
		// When importing from a cluster, the report already lists the Services that would lose an address.
		losesAddress := o.source != Cluster && slices.ContainsFunc(o.ingressAddresses(), pooled.Contains)
		switch {
		case im.serves(class):
		case !im.isStoppedClass(class) && !losesAddress:
		case class == "":
			lose("set services.handleUnclassed: true")
		case classIsTaken:
			lose("recreate it with that class and request its address, because the field cannot be edited")
		default:
			lose("set services.loadBalancerClass: " + class)
		}
	}
}

// losePooledAddresses reports a loss for each IP of the Service o that is in pooled. A kube-vip that
// keeps running serves o, so adopting its class would make both products announce the IP.
func (o *object) losePooledAddresses(pooled *netipx.IPSet) {
	for _, address := range o.serviceAddresses() {
		if pooled.Contains(address) {
			o.part("spec").lose("loadBalancerClass", "kube-vip keeps serving this class, but %s is in an imported pool: list it in pools[].exclude", address)
		}
	}
}

// staysWithOtherBalancer reports whether the migration does not affect the Service o: its IPs are
// outside pooled, and neither we nor a product that the migration stops serves its class. A Service
// without IPs may belong to such a product, under a class that the sources do not show.
func (o *object) staysWithOtherBalancer(pooled *netipx.IPSet) bool {
	class := o.class()
	if o.im.serves(class) || o.im.isStoppedClass(class) || o.isAllocatedByUs() {
		return false
	}
	addresses := o.serviceAddresses()
	return len(addresses) > 0 && !slices.ContainsFunc(addresses, pooled.Contains)
}

// class returns the loadBalancerClass of the Service o, or "" if it has none.
func (o *object) class() string { return o.part("spec").text("loadBalancerClass") }

// isAllocatedByUs reports whether the Service o has its IPs from our controller, which then serves
// its class until the new configuration is applied.
func (o *object) isAllocatedByUs() bool {
	return slices.ContainsFunc(itemsUnder(under(o.node, "status"), "conditions"), func(c *yaml.Node) bool {
		return scalarUnder(c, "type") == config.ConditionAllocated && scalarUnder(c, "status") == "True"
	})
}

// serves reports whether the new configuration serves a loadBalancerClass, which may be empty.
func (im *importer) serves(class string) bool {
	if class == "" {
		return im.class == "" || im.handleUnclassed
	}
	return class == cmp.Or(im.class, ownClass)
}

// isStoppedClass reports whether a product that the migration stops serves a loadBalancerClass,
// which may be empty. Unless the sources configure its classes, a product serves the Services
// without one.
func (im *importer) isStoppedClass(class string) bool {
	if im.keptClasses[class] {
		return false
	}
	for _, classes := range im.stoppedClasses {
		if slices.Contains(classes, class) {
			return true
		}
	}
	if class == "" {
		return slices.ContainsFunc(im.pools, func(p pool) bool { return len(im.stoppedClasses[p.product]) == 0 })
	}
	return im.isKnownClass(class)
}

// stop records that product, which the migration stops, is configured to serve classes.
func (im *importer) stop(product config.Dialect, classes ...string) {
	im.stoppedClasses[product] = append(im.stoppedClasses[product], classes...)
}

// useClass adopts class, if not empty, as the configuration's loadBalancerClass, in place of
// product. If a different class is already set, it reports a loss at key in o instead.
func (im *importer) useClass(product config.Dialect, o *object, key, class string) {
	if class == "" {
		return
	}
	im.stop(product, class)
	im.class = cmp.Or(im.class, class)
	if im.class != class {
		o.lose(key, "the configuration serves one loadBalancerClass, and that is %s: Services of the class %s are not served", im.class, class)
	}
}

// isKnownClass reports whether a loadBalancerClass is ours, or is named after a product whose pools
// were imported, such as io.cilium/l2-announcer.
func (im *importer) isKnownClass(class string) bool {
	if class == ciliumNodeClass || im.keptClasses[class] {
		return false
	}
	return class == ownClass || slices.ContainsFunc(im.pools, func(p pool) bool { return strings.Contains(class, string(p.product)) })
}
