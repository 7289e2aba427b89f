package inspect

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

// ControlPlane describes the static pods that announce the API server's virtual IP.
type ControlPlane struct {
	Pods      []v1.Pod
	Addresses []netip.Addr            // sorted
	ByNode    map[string][]netip.Addr // the Addresses of each node's pod; sorted
}

// FindControlPlane returns the static pods that announce the API server's virtual IPs, and those
// IPs. Most clusters have no such pods, so a failure to list pods gives an empty result rather than
// an error.
func FindControlPlane(ctx context.Context, client kubeclient.Client) ControlPlane {
	list, err := client.CoreV1().Pods(report.Namespace).List(ctx, metav1.ListOptions{LabelSelector: report.Selector})
	if err != nil {
		return ControlPlane{}
	}
	found := ControlPlane{Pods: list.Items, ByNode: map[string][]netip.Addr{}}
	for _, pod := range list.Items {
		node := pod.Spec.NodeName
		for _, c := range pod.Spec.Containers {
			if addresses := report.Addresses(c.Args); len(addresses) > 0 {
				found.ByNode[node] = sortedUnion(found.ByNode[node], addresses)
				found.Addresses = sortedUnion(found.Addresses, addresses)
			}
		}
	}
	return found
}

func sortedUnion(a, b []netip.Addr) []netip.Addr {
	return slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(a, b)), netip.Addr.Compare))
}

// Exposed returns the control plane's IPs that c could allocate to a Service, because they are in a
// pool and not excluded.
func (p ControlPlane) Exposed(c config.Config) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(p.Addresses), func(a netip.Addr) bool {
		_, pooled := c.PoolOf(a)
		return !pooled || slices.ContainsFunc(c.Nodes.Exclude, func(r netipx.IPRange) bool { return r.Contains(a) })
	})
}

func (p ControlPlane) warnings(c config.Config) (out []config.Error) {
	for _, a := range p.Exposed(c) {
		out = append(out, config.Error{Path: "pools", Message: fmt.Sprintf(
			"contain %s, the address of the control plane: add it to nodes.excludeAddresses or, if a Service has it, to pools[].exclude", a)})
	}
	return out
}
