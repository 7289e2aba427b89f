package advice

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

// FullConntrack is the advice for a node whose conntrack table is full.
const FullConntrack = "find the source of the connections, or raise net.netfilter.nf_conntrack_max; " +
	"kube-proxy sets that sysctl from its option conntrack.maxPerCore"

// ForwardingSysctl is the advice for a node on which a sysctl disables forwarding.
const ForwardingSysctl = "set that sysctl to 1, and look in /etc/sysctl.d and the network manager for what has set it to 0"

// Recovered is the advice for a node that forwards again, but is still in its hold-down.
const Recovered = "no repair is needed now: the node can get addresses again 10 minutes after the fault was found"

// LocalWithoutReply is the advice for a node through which requests with externalTrafficPolicy
// Local get no reply. A kube-proxy that uses a different node name finds no local pod. A pod with
// an interface in the client's LAN replies directly, so the node cannot undo its DNAT.
const LocalWithoutReply = "possible: kube-proxy's --hostname-override is not the name of the Node\n" +
	"possible: the pod replies through a second interface, as with Multus; use source-based routing in the pod, or externalTrafficPolicy: Cluster\n" +
	ClusterAdmitsAll

// FirewallReload is the advice for nodes that may have lost kube-proxy's rules. kube-proxy reports
// itself healthy without them, and may not write them again for a long time.
const FirewallReload = "possible: a firewall reload, such as nft flush ruleset, has deleted kube-proxy's rules; restart kube-proxy"

// ForwardingProbeFailed is the advice for a node through which the TCP probes of its peers fail.
const ForwardingProbeFailed = "check the node's firewall (forward chain), kube-proxy (restart it after a firewall reload), pod network and load; " +
	"it gets addresses again once it forwards, after 10 minutes at the earliest, or at once with synCheck: off"

// Forwarding returns the advice for a node with a forwarding fault.
func Forwarding(p debugapi.Plan, s debugapi.Summary) string {
	m := s.Member
	servesLocal := slices.ContainsFunc(p.World.Services, func(svc plan.Service) bool {
		return svc.Local && slices.Contains(svc.Endpoints.Ready, m.Name)
	})
	switch {
	case observed.BlockedBySysctl(m):
		return ForwardingSysctl
	case observed.Repaired(p, m):
		return Recovered
	case s.Conntrack.FullAtFault:
		return FullConntrack
	case servesLocal:
		return LocalWithoutReply + "\notherwise " + ForwardingProbeFailed
	}
	return ForwardingProbeFailed
}

// Drain suggests kubectl drain for a node m that does not forward, as a line to append to
// other advice. It returns "" unless requests still go to pods on m and another node forwards. If
// address is valid, only the Services on that IP are considered.
func Drain(p debugapi.Plan, m plan.Member, address netip.Addr) string {
	othersForward := slices.ContainsFunc(p.World.Members, func(other plan.Member) bool {
		return other.Name != m.Name && !observed.RanksLowerForForwarding(other.Standing)
	})
	if !observed.RanksLowerForForwarding(m.Standing) || !othersForward || observed.Repaired(p, m) {
		return ""
	}
	rulesAvoidNode := m.Unfit == plan.ForwardingOff && p.Datapath != nil && p.Datapath.AvoidsDeadNodes
	var services []string
	for i := range p.World.Services {
		s := &p.World.Services[i]
		concerned := len(s.Addresses) > 0 && (!address.IsValid() || slices.Contains(s.Addresses, address))
		hasPodThere := slices.Contains(s.Endpoints.Ready, m.Name) && !s.HostNetwork
		onlyOtherPodsGetRequests := len(s.Endpoints.Ready) > 1 && (s.Local || rulesAvoidNode)
		if concerned && hasPodThere && !onlyOtherPodsGetRequests {
			services = append(services, s.Namespace+"/"+s.Name)
		}
	}
	if len(services) == 0 {
		return ""
	}
	return fmt.Sprintf("\nrequests for %s still go to pods on %s; until it is repaired: %s",
		output.ShortList(finding.Distinct(services)), m.Name, shell.Command("kubectl drain %s --ignore-daemonsets", m.Name))
}
