package migrate

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// kubeVIPControlPlane records the control plane's virtual IPs, if w serves them, so that they are
// not allocated to Services. It adds a note on how to migrate them.
func (im *importer) kubeVIPControlPlane(w kubeVIPWorkload) {
	if !w.servesControlPlane() {
		return
	}
	text := cmp.Or(scalarUnder(w.env.node, "address"), scalarUnder(w.env.node, "vip_address"), scalarUnder(w.env.node, "--address"))
	if w.values != nil {
		text = cmp.Or(text, scalarUnder(under(w.values.node, "config"), "address"))
	}
	var addresses []string
	for item := range strings.SplitSeq(text, ",") {
		if a, err := netip.ParseAddr(strings.TrimSpace(item)); err == nil {
			addresses = append(addresses, a.String())
		}
	}
	im.controlPlane = append(im.controlPlane, addresses...)

	advice := "or run: announcer control-plane manifest --address " + cmp.Or(strings.Join(addresses, ","), "ADDRESS") + " (see docs/control-plane.md)"
	if slices.ContainsFunc(im.loadBalancers(), func(o *object) bool { return o.hasAnyAddress(addresses) }) {
		advice = "because a Service has it too"
	}
	im.noConfiguration(w.env.remark("cp_enable", "the control plane's address is not part of the configuration. Keep kube-vip for it, %s", advice))
}

func (im *importer) isControlPlane(address netip.Addr) bool {
	return slices.Contains(im.controlPlane, address.String())
}

// hasAnyAddress reports whether the Service o has one of addresses.
func (o *object) hasAnyAddress(addresses []string) bool {
	return slices.ContainsFunc(o.serviceAddresses(), func(a netip.Addr) bool { return slices.Contains(addresses, a.String()) })
}

// excludeSharedControlPlane removes from the pools each control-plane IP that one of services has
// too, as kube-vip allows, and reports that Service as a loss. nodes.excludeAddresses only prevents
// new allocations: the controller would adopt the IP, and an announcer would take it from kube-vip.
func (im *importer) excludeSharedControlPlane(services []*object) {
	for _, o := range services {
		var shared, others []string
		for _, address := range o.serviceAddresses() {
			if !im.isControlPlane(address) {
				others = append(others, address.String())
				continue
			}
			shared = append(shared, address.String())
			im.exclude(address)
		}
		if len(shared) == 0 {
			continue
		}
		unannounced := ""
		if len(others) > 0 {
			unannounced = ". The controller leaves the whole Service alone, so " + strings.Join(others, ", ") + " will not be announced"
		}
		o.lose("", "shares %s with the API server. Keep that address out of the pools, or an announcer takes it and cuts off the API server. "+
			"The Service works only while kube-vip holds the address, because our static pod for the control plane refuses the Service's ports%s "+
			"(see docs/migrate.md#a-service-on-the-control-planes-ip)", strings.Join(shared, ", "), unannounced)
	}
}

// exclude adds address to the exclude list of the pool that has it, if any.
func (im *importer) exclude(address netip.Addr) {
	for i, p := range im.pools {
		if p.has(address) {
			im.pools[i].Exclude = append(p.Exclude, address.String())
		}
	}
}

// reserved returns the control plane's addresses that lie in an imported pool, and so must be
// excluded from allocation.
func (im *importer) reserved() []string {
	out := slices.DeleteFunc(slices.Clone(im.controlPlane), func(address string) bool {
		return !slices.ContainsFunc(im.pools, func(p pool) bool { return overlap(setOf(p.Addresses), address) })
	})
	slices.Sort(out)
	return slices.Compact(out)
}
