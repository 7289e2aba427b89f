package lbrequest

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Our annotations for a Service's allocation request. Changing a name is an API change.
const (
	AnnotationAddresses    = prefix + "addresses"     // the requested addresses, comma-separated
	AnnotationAddressCount = prefix + "address-count" // the number of addresses per IP family, or "per-pool"
	AnnotationPool         = prefix + "pool"          // the pools to allocate from, comma-separated
	AnnotationSharingKey   = prefix + "sharing-key"   // Services with the same key may share an address
)

const prefix = "ccm-baremetal.io/"

// ours is the dialect of our own annotations. It has no name in the configuration.
const ours config.Dialect = ""

// annotationSet lists one product's annotation names for each kind of request.
type annotationSet struct {
	addresses, count, pools, sharing []string
}

// annotationsOf returns the annotation names that the load balancer product d uses.
func annotationsOf(d config.Dialect) annotationSet {
	switch d {
	case ours:
		return annotationSet{
			addresses: []string{AnnotationAddresses},
			count:     []string{AnnotationAddressCount},
			pools:     []string{AnnotationPool},
			sharing:   []string{AnnotationSharingKey},
		}
	case config.MetalLB:
		return annotationSet{
			addresses: []string{"metallb.io/loadBalancerIPs", "metallb.universe.tf/loadBalancerIPs"},
			pools:     []string{"metallb.io/address-pool", "metallb.universe.tf/address-pool"},
			sharing:   []string{"metallb.io/allow-shared-ip", "metallb.universe.tf/allow-shared-ip"},
		}
	case config.KubeVIP:
		return annotationSet{addresses: []string{"kube-vip.io/loadbalancerIPs"}}
	case config.Cilium:
		return annotationSet{
			addresses: []string{"lbipam.cilium.io/ips", "io.cilium/lb-ipam-ips"},
			sharing:   []string{"lbipam.cilium.io/sharing-key", "io.cilium/lb-ipam-sharing-key"},
		}
	case config.PureLB:
		return annotationSet{
			addresses: []string{"purelb.io/addresses"},
			pools:     []string{"purelb.io/service-group"},
			sharing:   []string{"purelb.io/allow-shared-ip"},
		}
	}
	return annotationSet{}
}

// AnnotationNames returns the names of all annotations that request addresses, a count, pools or
// sharing: first ours, then the annotations of the other products in dialects.
func AnnotationNames(dialects []config.Dialect) []string {
	var out []string
	for _, d := range slices.Concat([]config.Dialect{ours}, dialects) {
		v := annotationsOf(d)
		out = append(out, slices.Concat(v.addresses, v.count, v.pools, v.sharing)...)
	}
	return out
}
