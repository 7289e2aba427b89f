package service

import (
	"net/netip"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/placement"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// place chooses a home (assigned node) for each IP in d, and returns the Placed condition that
// stores the homes, or nil if there are none. It requeues other Services whose shared IP gets a new
// home.
//
// Spreading IPs evenly without moving any requires state, so the controller stores a home with each
// new IP. After a failover it copies the new owner from Announced, because choosing again would
// move the IP twice. It chooses again only for a drained node, whose announcer waits for the new
// homes before it reports that it is draining. Package placement has the rules.
func (c *Controller) place(svc *v1.Service, d ipam.Decision, now time.Time) *metav1.Condition {
	s := homesService(svc)
	if d.Reason.OK() {
		s.Addresses = d.Addresses
	}
	all, outdated := c.homes.Place(s)
	for _, key := range outdated {
		c.queue.Add(ipam.Key(key))
	}
	return balancer.PlacedCondition(svc, all, now)
}

// homesService converts svc for package placement. The caller fills in Addresses.
func homesService(svc *v1.Service) placement.Service {
	s := placement.Service{Key: string(balancer.KeyOf(svc)), Created: svc.CreationTimestamp.Time, Labels: svc.Labels, Ingress: balancer.IngressIPs(svc)}
	if c := balancer.Placed(svc); c != nil {
		s.Stored = config.ParseHomes(c.Message)
	}
	if c := balancer.Announced(svc); c != nil {
		s.Reports = condition.OwnersIn(c.Message)
	}
	return s
}

// homesNodes returns all cached Nodes as input for choosing each IP's home (assigned node).
func (c *Controller) homesNodes(cfg config.Config) []placement.Node {
	nodes, _ := c.nodes.List(labels.Everything()) // reads from memory
	out := make([]placement.Node, len(nodes))
	for i, n := range nodes {
		out[i] = placement.NodeOf(kubenode.Convert(n), cfg)
	}
	return out
}

// allocationInput returns the fields of n that allocation and placement can depend on, under any
// configuration. A change to anything else, such as a disk pressure taint, needs no resync.
func allocationInput(n *v1.Node) plan.Node {
	node := kubenode.Convert(n)
	slices.SortFunc(node.Addresses, netip.Addr.Compare)
	var taints []string
	for _, taint := range node.Taints {
		if plan.IsAway(taint) || taint == plan.TaintCiliumNotReady {
			taints = append(taints, taint)
		}
	}
	node.Taints = taints
	return node
}
