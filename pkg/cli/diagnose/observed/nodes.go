package observed

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// clockSkewTolerance is how far the clocks of two nodes may differ.
const clockSkewTolerance = 5 * time.Second

// NodeProblems lists the nodes with problems. It is based on the announcers, which detect a failure
// within a second, while Kubernetes takes about a minute. The kubelets' heartbeats serve as a
// cross-check.
type NodeProblems struct {
	All []reports.Problem

	Gone        []string // the announcer is missing
	Unreachable []string // the announcer is missing, and the host is unreachable too
	Partitioned []string // the announcer runs, but its gossip does not arrive
	Waiting     []string // the announcer runs, but has not synced
}

// problemsOf finds the nodes with problems, and groups them by the kind of problem.
func problemsOf(c *model.Cluster) NodeProblems {
	n := NodeProblems{All: slices.Concat(lostAddresses(c), c.Reports.Problems(c.Now))}
	for i := range n.All {
		t := &n.All[i]
		if t.Gone {
			n.Gone = append(n.Gone, t.Node)
		}
		switch {
		case len(t.Partitioned) > 0:
			n.Partitioned = t.Partitioned
			explainMovedGossip(t, c)
		case t.Waiting != "":
			n.Waiting = append(n.Waiting, t.Node)
			t.Do = waitingAdvice(c, *t)
		case t.Cause != plan.CauseMachineSilent:
		case model.KubeletRunsSince(c.Heartbeats[t.Node], t.Since.Add(clockSkewTolerance), c.Now):
			explainUnreachableAddress(t, internalIP(c.Nodes.Value, t.Node))
		default:
			n.Unreachable = append(n.Unreachable, t.Node)
		}
	}
	return n
}

// waitingAdvice returns the advice for t, an announcer that has not synced, if it cannot start its
// gossip without the user's help. Otherwise it returns "".
func waitingAdvice(c *model.Cluster, t reports.Problem) string {
	switch {
	case t.Waiting.GossipPortInUse():
		filter := fmt.Sprintf("sport = :%d", c.Reports.Snapshot.Config.Membership.Port)
		return "stop the program that has the gossip port, and the announcer continues by itself; to find it, run as root on " + t.Node + ": " +
			shell.Command("ss -tulpn %s", filter)
	case t.Waiting.SecretLacksKey():
		return "restore the Secret's entry named " + config.GossipSecretKey + ", or let the controller create a new Secret, which moves no IP: " +
			shell.Command("kubectl -n %s delete secret %s", c.Namespace, config.GossipSecret)
	}
	return ""
}

// Problems returns the current problems of all nodes.
func Problems(c *model.Cluster) []reports.Problem { return problemsOf(c).All }

// LacksPermission reports whether an announcer cannot sync because the API server denies its
// requests.
func (n NodeProblems) LacksPermission() bool {
	return slices.ContainsFunc(n.All, func(t reports.Problem) bool { return len(t.Waiting.Denied()) > 0 })
}

// Explains reports whether the announcer on node is known to be missing, partitioned or not synced.
// Other checks then need not report the node again.
func (n NodeProblems) Explains(node string) bool {
	return slices.Contains(n.Gone, node) || slices.Contains(n.Partitioned, node) || slices.Contains(n.Waiting, node)
}

// Remedy returns the advice of the first problem that has any, or "".
func (n NodeProblems) Remedy() (do string) {
	for _, t := range n.All {
		do = cmp.Or(do, t.Do)
	}
	return do
}

// lostAddresses returns a problem for each unreachable node that no longer has its Node's
// InternalIP, but another IP in that subnet. The evidence is the node's last gossip. Reachable
// nodes are skipped, because they may have the IP on an interface that is not gossiped, such as lo.
func lostAddresses(c *model.Cluster) (out []reports.Problem) {
	snapshot := c.Reports.Plan.World
	for _, m := range slices.Concat(snapshot.Members, snapshot.Departed) {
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

// LiveNodes returns the nodes whose announcer is running, according to gossip.
func (obs State) LiveNodes() (nodes []string) {
	for _, m := range obs.Reports.Plan.World.Members {
		if !m.Away {
			nodes = append(nodes, m.Name)
		}
	}
	return nodes
}

// LinuxNodes returns the Nodes that can run an announcer.
func (obs State) LinuxNodes() (nodes []*v1.Node) {
	for i := range obs.Nodes.Value {
		if n := &obs.Nodes.Value[i]; n.Labels[v1.LabelOSStable] != "windows" {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// RanksLowerForForwarding reports whether a node ranks lower in the owner election because it does
// not forward packets.
func RanksLowerForForwarding(s plan.Standing) bool {
	return s.Unfit == plan.ForwardingOff || s.Unfit == plan.NotForwarding
}

// NotForwarding returns the names of the nodes that rank lower in the owner election because they
// do not forward packets.
func NotForwarding(members []plan.Member) (nodes []string) {
	for i := range members {
		if RanksLowerForForwarding(members[i].Standing) {
			nodes = append(nodes, members[i].Name)
		}
	}
	return nodes
}
