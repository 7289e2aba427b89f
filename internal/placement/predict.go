package placement

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// NodeOf converts n to a placement Node, using c to decide whether it counts as drained.
func NodeOf(n plan.Node, c config.Config) Node {
	return Node{
		Name: n.Name, Labels: n.Labels, Drained: n.Drains(c), NoNetwork: n.LacksNetwork(),
		Lost: !n.Ready || n.Deleting || slices.ContainsFunc(n.Taints, plan.IsAway),
	}
}

// AfterDrain returns the Services of s with the homes (assigned nodes) that the controller would
// choose if the nodes in drained were drained now.
func AfterDrain(s plan.Snapshot, drained []string) []plan.Service {
	reports := map[netip.Addr]condition.OwnerReport{}
	for _, v := range plan.Decide(s) {
		reports[v.Address] = condition.OwnerReport{Owner: v.Owner}
	}
	s.Nodes = slices.Clone(s.Nodes)
	for i := range s.Nodes {
		s.Nodes[i].Drain = s.Nodes[i].Drain || slices.Contains(drained, s.Nodes[i].Name)
	}
	return predict(s, reports, func(svc plan.Service) bool { return len(svc.Homes) > 0 })
}

// AfterAdoption returns the Services of s with the homes (assigned nodes) that the controller would
// choose on adopting dual-stack Services from another product. It skips other Services, whose first
// home never changes the announcing node.
func AfterAdoption(s plan.Snapshot) []plan.Service {
	return predict(s, nil, func(svc plan.Service) bool { return svc.Allocated && len(svc.Homes) == 0 && dualStack(svc.Addresses) })
}

// predict returns the Services of s, with new homes for each Service that chosen accepts. Like the
// controller, it places the oldest Service first. reports gives each IP's current owner. s is not
// modified.
func predict(s plan.Snapshot, reports map[netip.Addr]condition.OwnerReport, chosen func(plan.Service) bool) []plan.Service {
	if !slices.ContainsFunc(s.Services, chosen) {
		return s.Services
	}
	t, nodes := New(), make([]Node, len(s.Nodes))
	for i, n := range s.Nodes {
		nodes[i] = NodeOf(n, s.Config)
	}
	t.Configure(s.Config, nodes)
	var all []Service
	out, place := slices.Clone(s.Services), map[string]int{}
	for i, svc := range out {
		if chosen(svc) {
			one := Service{
				Key: svc.Namespace + "/" + svc.Name, Created: svc.Created, Labels: svc.Labels,
				Addresses: svc.Addresses, Ingress: svc.Addresses, Stored: svc.Homes, Reports: reports,
			}
			all = append(all, one)
			place[one.Key] = i
			t.Restore(one)
		}
	}
	slices.SortFunc(all, func(a, b Service) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Key, b.Key)) })
	for _, svc := range all {
		out[place[svc.Key]].Homes, _ = t.Place(svc)
	}
	return out
}
