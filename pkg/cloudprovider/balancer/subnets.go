package balancer

import (
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
)

// SubnetNodes converts nodes to entries for a subnet.Survey, with only their names and InternalIPs
// filled in.
func SubnetNodes(nodes []*v1.Node) []subnet.Node {
	out := make([]subnet.Node, len(nodes))
	for i, n := range nodes {
		out[i] = subnet.Node{Name: n.Name, Addresses: kubenode.Addresses(n, v1.NodeInternalIP)}
	}
	return out
}
