package diagnose

import (
	"fmt"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// kube-proxy treats every client in its clusterCIDR as a pod. It sends a pod's requests to all
// endpoints, whatever the externalTrafficPolicy, and with Local it does not masquerade them. A pod
// on another node then replies straight to the client, from its own address.

const podRangeRemedy = "set detectLocalMode: NodeCIDR or InterfaceNamePrefix, as fits your CNI, in the ConfigMap kube-system/kube-proxy and restart its pods; " +
	"or use externalTrafficPolicy: Cluster; a new cluster needs a pod range outside the LAN"

// podRangeWith returns the clusterCIDR of kube-proxy that contains address. It returns false if
// there is none, or if kube-proxy has been replaced.
func (f facts) podRangeWith(address netip.Addr) (netip.Prefix, bool) {
	ranges := f.KubeProxy.Value.PodRanges()
	i := slices.IndexFunc(ranges, func(p netip.Prefix) bool { return p.Contains(address) })
	if i < 0 || f.serviceProxy.ReplacesKubeProxy() {
		return netip.Prefix{}, false
	}
	return ranges[i], true
}

// podRange warns about Nodes whose InternalIP lies in kube-proxy's clusterCIDR, because kube-proxy
// then mistakes clients on their LAN for pods. It needs no announcer, so it works before the
// installation.
func podRange(f facts) []Check {
	nodes := byText{}
	for i := range f.Nodes.Value {
		n := &f.Nodes.Value[i]
		for _, address := range kubenode.Addresses(n, v1.NodeInternalIP) {
			if pods, inside := f.podRangeWith(address); inside {
				nodes.add(pods.String(), n.Name)
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return []Check{{"pod-range", Warn, lines(nodes.sentences("the LAN of %s overlaps kube-proxy's clusterCIDR %s, " +
		"so requests from there may fail with externalTrafficPolicy: Local")), podRangeRemedy}}
}

// lanInPodRange warns if a Service with externalTrafficPolicy Local has its IP on a LAN inside
// kube-proxy's clusterCIDR, so that clients there are mistaken for pods. It returns nil while all
// pods are on one node, because requests then work.
func lanInPodRange(f facts, svc *v1.Service, address netip.Addr) []Check {
	pods, inside := f.podRangeWith(address)
	if !inside || svc.Spec.ExternalTrafficPolicy != v1.ServiceExternalTrafficPolicyLocal {
		return nil
	}
	i := slices.IndexFunc(f.subnets, func(p netip.Prefix) bool { return p.Contains(address) && !p.IsSingleIP() })
	spread := slices.ContainsFunc(f.Reports.Plan.World.Services, func(s plan.Service) bool {
		return s.Namespace == svc.Namespace && s.Name == svc.Name && len(s.Endpoints.Ready) > 1
	})
	if i < 0 || !spread {
		return nil
	}
	return []Check{{AddressFinding, Warn, fmt.Sprintf("its LAN %s overlaps kube-proxy's clusterCIDR %s: clients there count as pods, "+
		"and with externalTrafficPolicy: Local their requests fail if they reach a pod on another node", f.subnets[i], pods), podRangeRemedy}}
}
