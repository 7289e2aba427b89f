package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// coldStart warns if cluster-info sends the nodes to one of our Services for the API server. A
// Service works only once a kubelet and a kube-proxy have reached the API server. The warning is a
// condition, because the nodes' own kubeconfigs are not visible, and may name a local proxy.
func coldStart(obs observed.State) []finding.Finding {
	var seen []string
	for i := range obs.Services.Value {
		svc := &obs.Services.Value[i]
		for _, server := range obs.Uses.ClusterInfo {
			if servesTCP(svc, server) {
				seen = append(seen, fmt.Sprintf("cluster-info points to the API server at %s, which is the Service %s", server, model.Key(svc)))
			}
		}
	}
	if len(seen) == 0 {
		return nil
	}
	return []finding.Finding{finding.Warning("cold-start",
		finding.Lines(finding.Distinct(seen))+"\nif the kubelets or kube-proxy use that address, the cluster cannot start again after all nodes were off",
		"give them, and cluster-info, an address that does not depend on a Service; see docs/operations.md#shut-down-the-whole-cluster")}
}

// servesTCP reports whether our controller has allocated the IP of address to svc, and svc has its
// port for TCP.
func servesTCP(svc *v1.Service, address netip.AddrPort) bool {
	hasIP := slices.Contains(balancer.ConfirmedBy(balancer.Allocated(svc)), address.Addr())
	return hasIP && slices.ContainsFunc(svc.Spec.Ports, func(p v1.ServicePort) bool {
		return p.Port == int32(address.Port()) && cmp.Or(p.Protocol, v1.ProtocolTCP) == v1.ProtocolTCP
	})
}
