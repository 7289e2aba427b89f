package poolcheck

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// WithClusterIPs warns once about each pool that contains the cluster IP of one of services. The
// controller skips the cluster IPs that it has seen, but the API server may later choose an IP that
// a Service has as its load balancer IP.
//
// The text names no IP, Service or count. It stays the same while Services come and go and the pool
// is resized, so check-config --exit-code does not take it for a new warning.
func WithClusterIPs(c config.Config, services []*v1.Service) (warnings []Warning) {
	var ips []netip.Addr
	for address, own := range balancer.OwnIPs(services, nil) {
		if own.Use != "" { // otherwise it is only an external IP
			ips = append(ips, address)
		}
	}
	slices.SortFunc(ips, netip.Addr.Compare)
	containsOne := func(r netipx.IPRange) bool {
		i, _ := slices.BinarySearchFunc(ips, r.From(), netip.Addr.Compare)
		return i < len(ips) && r.Contains(ips[i])
	}
	for i, pool := range c.Pools {
		if slices.ContainsFunc(pool.Ranges, containsOne) {
			warnings = append(warnings, newWarning(i, pool,
				"overlaps the range of cluster IPs, and a Service that gets another Service's cluster IP would take its traffic and expose its ports",
				"use addresses outside the API server's --service-cluster-ip-range"))
		}
	}
	return warnings
}
