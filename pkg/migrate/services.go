package migrate

import (
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// prefixes are the annotation prefixes of the recognized products.
var prefixes = []string{"metallb.io/", "metallb.universe.tf/", "kube-vip.io/", "lbipam.cilium.io/", "io.cilium/lb-ipam", "purelb.io/", "loxilb.io/"}

// loseAnnotations reports a loss for each of the Service's annotations that belongs to another load
// balancer and will have no effect after the migration.
func (o *object) loseAnnotations(annotations *object) {
	for _, name := range annotations.keys() {
		k, is := lookupKey("annotation", name)
		value := annotations.get(name)
		place := annotations.at(name)
		place.Path = o.path + ": annotation " + name
		switch {
		case value == nil || value.Value == "" || value.Value == "false":
			continue
		case name == "kube-vip.io/serviceInterface" && o.usesPoolInterface(value.Value):
			continue
		case name == ciliumNode && !o.announcedOutside(ciliumNode+"="+value.Value):
			continue
		case name == ciliumNodeSelector && !o.announcedOutside(value.Value):
			continue
		case strings.HasSuffix(name, "sharing-cross-namespace") && is && slices.Contains(lbrequest.List(value.Value), "*"):
			continue
		case is && k.fate == lost:
			place.Message = "this annotation has no effect here: " + k.detail
		case !is && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) }):
			place.Message = "unknown annotation"
		default:
			continue
		}
		o.im.lose(place)
	}
}

// services checks the LoadBalancer Services in the sources, and reports unsupported annotations and
// addresses outside the new pools as losses. It also enables egress and adopts a loadBalancerClass
// where the Services need that.
func (im *importer) services() {
	balancers := im.loadBalancers()
	im.excludeSharedControlPlane(balancers)
	pooled := im.pooledAddresses()
	im.adoptClass(balancers)
	im.divideServices(balancers, pooled)
	im.loseUnserved(pooled)
	for _, o := range im.migrated {
		o.loseAnnotations(o.object("metadata").object("annotations"))
		for _, s := range lbrequest.SharingKey(o.labels, config.Dialects()).Sources {
			o.note("label "+s.Where, "has no effect as a label in either product: it must be an annotation")
		}
		for _, address := range o.ingressAddresses() {
			if !pooled.Contains(address) && !im.isControlPlane(address) {
				o.lose("status", "has the address %s, which is in no pool of the configuration: it will be left alone and not announced", address)
			}
		}
		o.loseCiliumProtocol()
		im.allowEgress(o)
	}
}

// divideServices sets im.migrated and im.staying from services. A Service of a kube-vip that keeps
// running is never migrated, even if its IPs keep it from staying.
func (im *importer) divideServices(services []*object, pooled *netipx.IPSet) {
	for _, o := range services {
		switch {
		case o.staysWithOtherBalancer(pooled):
			if o.source == Cluster {
				im.staying = append(im.staying, o.serviceKey())
			}
		case im.keptClasses[o.class()]:
			o.losePooledAddresses(pooled)
		default:
			im.migrated = append(im.migrated, o)
		}
	}
	slices.Sort(im.staying)
}

// loadBalancers returns the Services of type LoadBalancer in the sources.
func (im *importer) loadBalancers() []*object {
	return slices.DeleteFunc(im.objectsOf("v1", "Service"), func(o *object) bool { return o.part("spec").text("type") != "LoadBalancer" })
}

// pooledAddresses returns the addresses of all imported pools, minus their exclusions.
func (im *importer) pooledAddresses() *netipx.IPSet {
	var all []string
	for _, p := range im.pools {
		all = append(all, ranges(without(setOf(p.Addresses), setOf(p.Exclude)))...)
	}
	return setOf(all)
}

// ingressAddresses returns the IPs in status.loadBalancer.ingress of the Service o.
func (o *object) ingressAddresses() []netip.Addr {
	var out []netip.Addr
	for _, i := range o.object("status").object("loadBalancer").items("ingress") {
		if address, err := netip.ParseAddr(i.text("ip")); err == nil {
			out = append(out, address)
		}
	}
	return out
}

// serviceAddresses returns the IPs in the status of the Service o or, if it has none, the IPs that
// it requests. As in kube-vip, an annotation takes precedence over spec.loadBalancerIP.
func (o *object) serviceAddresses() []netip.Addr {
	if addresses := o.ingressAddresses(); len(addresses) > 0 {
		return addresses
	}
	if addresses := lbrequest.Addresses(o.requestAnnotations(), "", config.Dialects()).Value; len(addresses) > 0 {
		return addresses
	}
	return lbrequest.Addresses(nil, o.part("spec").text("loadBalancerIP"), nil).Value
}

// allowEgress enables egress SNAT on the pools of the Service o, if o has kube-vip's egress
// annotation. These are the pools that contain its requested or allocated addresses or, if it has
// none yet, the kube-vip pools that serve its namespace.
func (im *importer) allowEgress(o *object) {
	if egress := o.object("metadata").object("annotations").get(config.KubeVIPEgress); egress == nil || egress.Value != "true" {
		return
	}
	addresses := lbrequest.Addresses(o.requestAnnotations(), "", config.Dialects()).Value
	addresses = append(addresses, o.ingressAddresses()...)
	named := func(p pool) bool { return slices.Contains(p.Namespaces, o.namespace) }
	hasOwn := slices.ContainsFunc(im.pools, named)
	for i, p := range im.pools {
		serves := p.product == config.KubeVIP && (named(p) || !hasOwn && len(p.Namespaces) == 0)
		if slices.ContainsFunc(addresses, p.has) || len(addresses) == 0 && serves {
			im.pools[i].Egress = true
		}
	}
	o.note("annotation "+config.KubeVIPEgress, "egress needs externalTrafficPolicy: Local, and the nftables rules, which are on by default")
}

// has reports whether address is in the pool and not excluded.
func (p pool) has(address netip.Addr) bool {
	return slices.ContainsFunc(p.Addresses, func(text string) bool { return within(text, address) }) &&
		!slices.ContainsFunc(p.Exclude, func(text string) bool { return within(text, address) })
}

// noteUnrelated reports the objects that were not imported: unsupported load balancer resources as
// losses, and unrelated objects as notes. A file with only unrelated objects gets a single note.
func (im *importer) noteUnrelated() {
	useful := map[string]bool{}
	for _, o := range im.bare {
		useful[o.source] = true
	}
	for _, o := range im.objects {
		useful[o.source] = useful[o.source] || o.containsConfig || o.isConfiguration() || o.lenient || o.unconverted() != nil
	}
	for _, o := range im.objects {
		known := o.containsConfig || o.isConfiguration() || o.group == "v1" && o.kind == "Service" || slices.Contains(statusKinds[o.group], o.kind)
		switch k := o.unconverted(); {
		case k != nil:
			k.report(o)
		case known:
		case o.source == Cluster && slices.Contains(calicoGroups, o.group): // the pod network
		case o.group == "metallb.io" || o.group == "purelb.io":
			hint := ""
			if near := config.Suggest(o.kind, kinds[o.group]); near != "" {
				hint = "; did you mean " + near + "?"
			}
			o.lose("", "unknown kind, not carried over%s", hint)
		case o.kind == "ConfigMap" && o.name == "bgpextras":
			// A file may be a base that an overlay fills in.
			if o.source != Cluster || strings.TrimSpace(scalarUnder(under(o.node, "data"), "extras")) != "" {
				o.lose("", "raw FRR configuration for MetalLB: see bgp.peers")
			}
		case !useful[o.source]:
			im.noConfiguration(Remark{Source: o.source, Message: "it contains no load balancer configuration"})
		default:
			o.note("", "not load balancer configuration, so it is not imported")
		}
	}
}

// kinds lists the supported kinds by API group.
var kinds = map[string][]string{
	"metallb.io": {"IPAddressPool", "AddressPool", "L2Advertisement", "BGPAdvertisement", "BGPPeer", "BFDProfile", "Community"},
	"cilium.io": {
		"CiliumLoadBalancerIPPool", "CiliumL2AnnouncementPolicy", "CiliumBGPPeeringPolicy", "CiliumBGPClusterConfig",
		"CiliumBGPPeerConfig", "CiliumBGPAdvertisement", "CiliumBGPNodeConfigOverride",
	},
	groupFRRK8s:     {"FRRConfiguration", "FRRK8sConfiguration"},
	"purelb.io":     {"ServiceGroup", "LBNodeAgent"},
	"bgp.purelb.io": {"BGPConfiguration"},
}

// statusKinds lists status-only kinds by API group. They are skipped silently.
var statusKinds = map[string][]string{
	"metallb.io": {"ServiceL2Status", "ServiceBGPStatus", "ConfigurationState", "ConfigurationStatus"},
	groupFRRK8s:  {"FRRNodeState", "BGPSessionState"},
}
