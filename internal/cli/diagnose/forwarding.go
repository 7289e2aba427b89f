package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

const (
	forwardingCheck = "forwarding"

	sysctlRemedy     = "set that sysctl to 1, and look in /etc/sysctl.d and the network manager for what has set it to 0"
	unansweredAdvice = "check the node's firewall (forward chain), kube-proxy, pod network and load; " +
		"it gets addresses again once it forwards, after 10 minutes at the earliest, or at once with synCheck: off"
	recoveredAdvice = "no repair is needed now: the node can get addresses again 10 minutes after the fault was found"

	// With the policy Local, a kube-proxy that has another node name finds no local pod, and drops all requests.
	hostnameOverrideAdvice = "check that kube-proxy's --hostname-override is the name of the Node"
)

// forwardingFaults warns about nodes that report that they do not forward packets, unless a later
// probe has shown that they do again.
func forwardingFaults(f facts) []Check {
	faults := byText{}
	var do, drains []string
	for _, s := range f.summaries {
		if s.Member.ForwardingFault != "" && !forwardsAgain(f.Reports.Plan, s.Member) {
			faults.add(describeForwarding(f.Reports.Plan, s), s.Node)
			do = append(do, forwardingRemedy(f.Reports.Plan, s))
			drains = append(drains, drainAdvice(f.Reports.Plan, s.Member, netip.Addr{}))
		}
	}
	if len(faults) == 0 {
		return nil
	}
	return []Check{{forwardingCheck, Warn, lines(faults.sentences("%s: %s")), strings.Join(distinct(do), "; ") + strings.Join(drains, "")}}
}

// pastForwardingFaults warns about nodes that forward packets again, but still rank lower in the
// owner election because of the hold-down.
func pastForwardingFaults(f facts) []Check {
	faults := byText{}
	for _, s := range f.summaries {
		if forwardsAgain(f.Reports.Plan, s.Member) {
			faults.add(describeForwarding(f.Reports.Plan, s), s.Node)
		}
	}
	if len(faults) == 0 {
		return nil
	}
	return []Check{{forwardingCheck, Warn, lines(faults.sentences("%s: %s")), recoveredAdvice}}
}

// isPastProblem reports whether a finding comes from pastForwardingFaults.
func isPastProblem(c Check) bool { return c.Do == recoveredAdvice }

// forwardsAgain reports whether m is NotForwarding only because of the hold-down: the latest probe
// of another node through m has succeeded.
func forwardsAgain(p debugapi.Plan, m plan.Member) bool {
	if m.Unfit != plan.NotForwarding {
		return false
	}
	for _, report := range healthcheck.Reports(p.World.Members, plan.ReportCleared) {
		if report.Node == m.Name {
			return true
		}
	}
	return false
}

// describeForwarding returns the forwarding fault of a node, and its effect.
func describeForwarding(p debugapi.Plan, s debugapi.Summary) string {
	text := s.Member.ForwardingFault
	if ranksLowerForForwarding(s.Member.Standing) {
		text += ", so other nodes are preferred"
	}
	if s.Conntrack.FullAtFault {
		text += "; its conntrack table was full at that time"
	}
	if forwardsAgain(p, s.Member) {
		text = "it forwards again; earlier, " + text
	}
	return text
}

// forwardingRemedy returns the advice for a node with a forwarding fault.
func forwardingRemedy(p debugapi.Plan, s debugapi.Summary) string {
	m := s.Member
	sysctlOff := slices.ContainsFunc(m.Links, func(l plan.Link) bool { return l.ForwardingOff != plan.Sysctls{} })
	servesLocal := slices.ContainsFunc(p.World.Services, func(svc plan.Service) bool {
		return svc.Local && slices.Contains(svc.Endpoints.Ready, m.Name)
	})
	switch {
	case sysctlOff && m.Unfit != plan.NotForwarding:
		return sysctlRemedy
	case forwardsAgain(p, m):
		return recoveredAdvice
	case s.Conntrack.FullAtFault:
		return conntrackRemedy
	case servesLocal:
		return hostnameOverrideAdvice + "; then " + unansweredAdvice
	}
	return unansweredAdvice
}

// drainAdvice suggests kubectl drain for a node m that does not forward, as a line to append to
// other advice. It returns "" unless requests still go to pods on m and another node forwards. If
// address is valid, only the Services on that IP are considered.
func drainAdvice(p debugapi.Plan, m plan.Member, address netip.Addr) string {
	othersForward := slices.ContainsFunc(p.World.Members, func(other plan.Member) bool {
		return other.Name != m.Name && !ranksLowerForForwarding(other.Standing)
	})
	if !ranksLowerForForwarding(m.Standing) || !othersForward || forwardsAgain(p, m) {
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
		output.ShortList(distinct(services)), m.Name, shell.Command("kubectl drain %s --ignore-daemonsets", m.Name))
}

func ranksLowerForForwarding(s plan.Standing) bool {
	return s.Unfit == plan.ForwardingOff || s.Unfit == plan.NotForwarding
}

// ownerDoesNotForward returns a finding if the node that announces address does not forward the
// Service's traffic.
func ownerDoesNotForward(f facts, svc *v1.Service, address netip.Addr) []Check {
	v := f.Reports.Verdict(address)
	owner := f.Reports.Summaries[v.Owner].Member
	if owner.ForwardingFault == "" {
		return nil
	}
	needed := slices.ContainsFunc(f.Reports.Plan.World.Services, func(s plan.Service) bool {
		return s.Namespace == svc.Namespace && s.Name == svc.Name && s.NeedsForwarding(v.Owner)
	})
	announces := v.Owner + " announces " + address.String()
	drain := drainAdvice(f.Reports.Plan, owner, address)
	for _, l := range owner.Links {
		sysctl := l.ForwardingOff.For(address)
		stopsIt := needed && sysctl != ""
		if stopsIt && slices.Contains(v.OwnerLinks, l.Name) {
			return []Check{{forwardingCheck, Fail, announces + ", but does not forward it: " + sysctl + " is 0", sysctlRemedy + drain}}
		}
	}
	if owner.Unfit == plan.NotForwarding && !forwardsAgain(f.Reports.Plan, owner) { // a warning, because the last probe may be old
		remedy := forwardingRemedy(f.Reports.Plan, f.Reports.Summaries[v.Owner])
		return []Check{{forwardingCheck, Warn, announces + " because no other node can; " + owner.ForwardingFault, remedy + drain}}
	}
	return nil
}

// NotForwarding returns the names of the nodes that rank lower in the owner election because they
// do not forward packets.
func NotForwarding(members []plan.Member) (nodes []string) {
	for i := range members {
		if ranksLowerForForwarding(members[i].Standing) {
			nodes = append(nodes, members[i].Name)
		}
	}
	return nodes
}

// PassedOver returns a warning for each node that is not a candidate for address because of a
// forwarding fault. c must contain the summaries of the nodes that NotForwarding returns.
func PassedOver(c *model.Cluster, address netip.Addr) (found []Check) {
	v := c.Reports.Verdict(address)
	for _, node := range NotForwarding(c.Reports.Plan.World.Members) {
		p, s := c.Reports.Plan, c.Reports.Summaries[node]
		isPassedOver := s.Member.ForwardingFault != "" && (v.LeftOut[s.Member.Unfit] > 0 || v.Routed != nil)
		if !isPassedOver {
			continue
		}
		subject := node + " does not forward"
		if forwardsAgain(p, s.Member) {
			subject = node
		}
		found = append(found, Check{forwardingCheck, Warn, subject + ": " + describeForwarding(p, s), forwardingRemedy(p, s) + drainAdvice(p, s.Member, address)})
	}
	return found
}
