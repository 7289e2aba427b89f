package balancer

import (
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// ClusterOf collects the IPs that must never be allocated: the Nodes' IPs, the API server endpoints
// in slice, and reserved. If two Nodes have the same IP, it is attributed to the name that sorts
// first.
func ClusterOf(nodes []*v1.Node, slice *discovery.EndpointSlice, reserved []netip.Addr) ipam.Cluster {
	c := ipam.Cluster{NodeAddresses: map[netip.Addr]string{}}
	for _, n := range nodes {
		for _, a := range kubenode.Addresses(n, v1.NodeInternalIP, v1.NodeExternalIP) {
			if other, taken := c.NodeAddresses[a]; !taken || n.Name < other {
				c.NodeAddresses[a] = n.Name
			}
		}
	}
	c.Reserved = append(c.Reserved, reserved...)
	c.Reserved = append(c.Reserved, endpoints(slice)...)
	slices.SortFunc(c.Reserved, netip.Addr.Compare)
	c.Reserved = slices.Compact(c.Reserved)
	return c
}

// OwnIPs returns the value of ipam.Cluster.Own: the cluster IPs and the ListedIPs of services, and
// certificate, which lists the IPs in the API server's certificate. If two Services list the same IP,
// it is attributed to the key that sorts first.
func OwnIPs(services []*v1.Service, certificate []netip.Addr) map[netip.Addr]ipam.Own {
	own := make(map[netip.Addr]ipam.Own, len(services)+len(certificate))
	for _, a := range certificate {
		own[a] = ipam.Own{Use: ipam.InCertificate}
	}
	for _, svc := range services {
		key := KeyOf(svc)
		for _, text := range append([]string{svc.Spec.ClusterIP}, svc.Spec.ClusterIPs...) {
			if a, err := netip.ParseAddr(text); err == nil { // a headless Service has "None"
				own[a.Unmap()] = ipam.Own{Use: "the cluster IP of " + string(key), ListedBy: own[a.Unmap()].ListedBy}
			}
		}
		for _, a := range ListedIPs(svc) {
			if other := own[a].ListedBy; other == "" || key < other {
				own[a] = ipam.Own{Use: own[a].Use, ListedBy: key}
			}
		}
	}
	return own
}

func endpoints(slice *discovery.EndpointSlice) []netip.Addr {
	var out []netip.Addr
	if slice == nil {
		return nil
	}
	for _, e := range slice.Endpoints {
		for _, text := range e.Addresses {
			if a, err := netip.ParseAddr(text); err == nil {
				out = append(out, a.Unmap())
			}
		}
	}
	return out
}

// APIServerSlice is the name of the EndpointSlice in the default namespace that lists the API
// server's IPs.
const APIServerSlice = "kubernetes"
