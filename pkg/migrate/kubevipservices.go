package migrate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// kubeVIPIgnore is the annotation that makes kube-vip skip a Service, if its value is exactly "true".
const kubeVIPIgnore = "kube-vip.io/ignore"

// checkKubeVIPAddresses reports as losses the IPs that Services in files request from kube-vip, and
// would not keep under c. kube-vip announces any requested IP, even outside its pools, and shares it
// without a key. So each Service is assumed to have its IPs, and the allocator tries to adopt them.
func (im *importer) checkKubeVIPAddresses(c config.Config) {
	if len(im.poolsOf(config.KubeVIP)) == 0 {
		return
	}
	allocator := ipam.New()
	allocator.Configure(c.Pools, ipam.Cluster{Excluded: c.Nodes.Exclude, Routers: c.RouterAddresses()})
	pooled := im.pooledAddresses()

	var requests []ipam.Request
	objects, had := map[ipam.Key]*object{}, map[ipam.Key][]netip.Addr{}
	for _, s := range im.kubeVIPServices(c.Services) {
		outside := slices.IndexFunc(s.request.Held, func(a netip.Addr) bool { return !pooled.Contains(a) })
		switch {
		case s.from.hasAnyAddress(im.controlPlane): // already reported
		case outside < 0:
			requests = append(requests, s.request)
			objects[s.request.Key], had[s.request.Key] = s.from, s.request.Held
		case len(s.from.ingressAddresses()) == 0: // a status is checked for all products
			s.from.lose("", "requests %s, which kube-vip announces although it is in no pool: add it to a pool, or it will not be announced", s.request.Held[outside])
		}
	}
	allocator.Restore(requests)
	allocator.Resync(requests, had, time.Time{})
	for _, loss := range allocator.Settle(had) {
		advice := ""
		if len(allocator.Holders(loss.Address)) > 0 {
			advice = ". Services on one IP need the same " + lbrequest.AnnotationSharingKey + " and traffic policy, and different ports"
		}
		objects[loss.Key].lose("", "%s%s", loss.Message, advice)
	}
}

// A kubeVIPService is a Service that requests IPs from kube-vip.
type kubeVIPService struct {
	from    *object
	request ipam.Request
}

// kubeVIPServices returns the Services in files that request IPs from kube-vip, and that we would
// manage. Each namespace and name counts once, since a base and its overlay contain the same
// Service. The cluster's Services are left to the caller of Import, which has the Nodes too.
func (im *importer) kubeVIPServices(rules config.Services) []kubeVIPService {
	var out []kubeVIPService
	inCluster := map[ipam.Key]bool{}
	for _, o := range im.objectsOf("v1", "Service") { // the cluster's copy comes first
		if o.source == Cluster {
			inCluster[o.serviceKey()] = true
		}
		if inCluster[o.serviceKey()] || !o.isManaged(rules) {
			continue
		}
		if r, ok := o.kubeVIPRequest(); ok {
			out = append(out, kubeVIPService{o, r})
		}
	}
	out = withoutBases(out)
	slices.SortStableFunc(out, func(a, b kubeVIPService) int {
		return cmp.Or(cmp.Compare(a.request.Key, b.request.Key), slices.CompareFunc(a.request.Held, b.request.Held, netip.Addr.Compare))
	})
	return slices.CompactFunc(out, func(a, b kubeVIPService) bool { return a.request.Key == b.request.Key })
}

// withoutBases removes each Service without a namespace whose name and IPs also occur with one. A
// kustomize base usually leaves the namespace to its overlay.
func withoutBases(services []kubeVIPService) []kubeVIPService {
	identity := func(s kubeVIPService) string { return fmt.Sprintf("%s %s", s.request.Name, s.request.Held) }
	namespaced := map[string]bool{}
	for _, s := range services {
		if s.request.Namespace != "" {
			namespaced[identity(s)] = true
		}
	}
	return slices.DeleteFunc(services, func(s kubeVIPService) bool { return s.request.Namespace == "" && namespaced[identity(s)] })
}

func (o *object) serviceKey() ipam.Key {
	return ipam.Key(cmp.Or(o.namespace, "default") + "/" + o.name)
}

// isManaged reports whether our controller would allocate the IPs of the Service o.
func (o *object) isManaged(rules config.Services) bool {
	spec := o.part("spec")
	if spec.text("type") != "LoadBalancer" || o.object("metadata").object("annotations").flag(config.AnnotationIgnore) {
		return false
	}
	if class := spec.text("loadBalancerClass"); class != "" {
		return class == rules.LoadBalancerClass
	}
	return rules.HandleUnclassed
}

// kubeVIPRequest converts the Service o for the allocator. Without a status, Held has the requested
// IPs. It returns false if o has no valid request that kube-vip reads.
func (o *object) kubeVIPRequest() (ipam.Request, bool) {
	if o.object("metadata").object("annotations").text(kubeVIPIgnore) == "true" {
		return ipam.Request{}, false
	}
	spec, annotations := under(o.node, "spec"), o.requestAnnotations()
	addresses := lbrequest.Addresses(annotations, scalarUnder(spec, "loadBalancerIP"), config.Dialects())
	readByKubeVIP := func(s lbrequest.Source) bool { return s.Dialect == config.KubeVIP || s.Where == lbrequest.InSpec }
	if len(addresses.Value) == 0 || !slices.ContainsFunc(addresses.Sources, readByKubeVIP) {
		return ipam.Request{}, false
	}
	r := ipam.Request{
		Key: o.serviceKey(), Namespace: o.namespace, Name: o.name, Labels: o.labels,
		Addresses: addresses.Value, Held: o.ingressAddresses(),
		SharingKey: lbrequest.SharingKey(annotations, config.Dialects()).Value,
		Local:      scalarUnder(spec, "externalTrafficPolicy") == "Local",
		Selector:   labelsUnder(spec, "selector").String(),
		Policy:     ipam.PreferDualStack,
	}
	if len(r.Held) == 0 {
		r.Held = r.Addresses
	}
	// A file rarely has ipFamilies, whose default depends on the cluster.
	if slices.ContainsFunc(r.Held, netip.Addr.Is4) {
		r.Families = append(r.Families, ipam.IPv4)
	}
	if slices.ContainsFunc(r.Held, netip.Addr.Is6) {
		r.Families = append(r.Families, ipam.IPv6)
	}
	for _, port := range itemsUnder(spec, "ports") {
		if number, err := strconv.ParseUint(scalarUnder(port, "port"), 10, 16); err == nil {
			r.Ports = append(r.Ports, ipam.Port{Protocol: cmp.Or(scalarUnder(port, "protocol"), "TCP"), Number: uint16(number)})
		}
	}
	return r, true
}

// usesPoolInterface reports whether kube-vip's pool for the Service o was imported with the named
// interface. kube-vip's cloud provider copies that interface to an annotation of each Service.
func (o *object) usesPoolInterface(name string) bool {
	link, found := o.im.kubeVIPLinks[o.namespace]
	if !found {
		link, found = o.im.kubeVIPLinks["global"]
	}
	return found && link == kubeVIPInterface(name)
}
