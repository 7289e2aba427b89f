package diagnose

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// sharedInternalIPs fails if running Nodes have the same InternalIP, because announcers use it to
// reach each other. It ignores a Node whose kubelet is unreachable, which may be a stale object for
// the same host.
func sharedInternalIPs(f facts) []Check {
	if f.effectiveConfig.Membership.Advertise != "" || !f.announcersWanted() {
		return nil
	}
	nodes := byText{}
	for _, n := range f.linuxNodes() {
		addresses := kubenode.Addresses(n, v1.NodeInternalIP)
		if len(addresses) > 0 && kubenode.Condition(n, v1.NodeReady) != v1.ConditionUnknown {
			nodes.add(addresses[0].String(), n.Name)
		}
	}
	maps.DeleteFunc(nodes, func(_ string, names []string) bool { return len(names) < 2 })
	if len(nodes) == 0 {
		return nil
	}
	return []Check{{"internal-ips", Fail, lines(nodes.sentences("%s have the same InternalIP, %s, so their announcers cannot reach each other")),
		"start each kubelet with --node-ip and its own address in the nodes' LAN; desktop hypervisors give every VM the same address on its NAT interface"}}
}

// lostAddresses returns a problem for each unreachable node that no longer has its Node's
// InternalIP, but another IP in that subnet. The evidence is the node's last gossip. Reachable
// nodes are skipped, because they may have the IP on an interface that is not gossiped, such as lo.
func lostAddresses(c *model.Cluster) (out []reports.Problem) {
	world := c.Reports.Plan.World
	for _, m := range slices.Concat(world.Members, world.Departed) {
		if c.Reports.Unread[m.Name] == "" || slices.ContainsFunc(m.Links, func(l plan.Link) bool { return l.NodeIP }) {
			continue
		}
		address := internalIP(c.Nodes.Value, m.Name)
		i := slices.IndexFunc(m.Links, func(l plan.Link) bool {
			return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(address) })
		})
		if i >= 0 {
			out = append(out, reports.Problem{
				Node: m.Name,
				Text: fmt.Sprintf("%s: it does not answer at its Node's address %s, and has reported that %s does not have that address", m.Name, address, m.Links[i].Name),
				Do:   "give " + m.Name + " that address again, with DHCP by a reservation; or change the kubelet's --node-ip",
			})
		}
	}
	return out
}

// explainUnreachableAddress updates the text and advice of t for a node that the announcers cannot
// reach, although its kubelet reaches the API server. Either the node is still starting, or
// address, its InternalIP, is wrong.
func explainUnreachableAddress(t *reports.Problem, address netip.Addr) {
	where := "its Node's InternalIP"
	if address.IsValid() {
		where += " " + address.String()
	}
	t.Text += "; its kubelet is back, but no announcer answers at " + where
	t.Do = "that is normal while " + t.Node + " starts; otherwise check that it still has that address (the kubelet's --node-ip sets it), " +
		"that other nodes reach it there, and that its announcer runs"
}

// internalIP returns the first InternalIP of the named Node, or the zero Addr if it is unknown.
func internalIP(nodes []v1.Node, name string) netip.Addr {
	i := slices.IndexFunc(nodes, func(n v1.Node) bool { return n.Name == name })
	if i < 0 {
		return netip.Addr{}
	}
	for _, a := range nodes[i].Status.Addresses {
		if address, err := netip.ParseAddr(a.Address); err == nil && a.Type == v1.NodeInternalIP {
			return address
		}
	}
	return netip.Addr{}
}
