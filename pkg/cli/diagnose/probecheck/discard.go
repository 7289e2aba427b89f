package probecheck

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file discards the failed probes that prove nothing about the Service.

// discardUnanswerable returns a copy of p in which the SYNs that no reply could reach count as not
// sent.
//
// An announcer whose interface has no address of the IP's family sends SYNs from its Node's address.
// If the host has lost that address, they all time out, however healthy the probed node is. The
// address may also be on an interface that announcers ignore, such as lo or WireGuard. So only
// timeouts are discarded, and only if the probed node does report a subnet of that family.
func discardUnanswerable(p model.Probe, members []plan.Member) model.Probe {
	family := config.FamilyOf(p.Verdict.Address)
	return discard(p, func(from, through string, port debugapi.CheckedPort) string {
		if !isSilent(port) || hasSubnet(members, from, family) || !hasSubnet(members, through, family) {
			return ""
		}
		return fmt.Sprintf("the probing node %s has no %s address", from, family)
	})
}

// discardClosedNodePorts returns a copy of p in which the SYNs to a node port count as not sent if
// it has accepted none through any node. A firewall may close node ports, and still admit the
// clients at the Service's IP. The SYNs do count if NetworkPolicies admit no client to any pod.
func discardClosedNodePorts(p model.Probe, cache backendCache) model.Probe {
	opens := map[uint16]bool{}
	for _, c := range p.Compared {
		for _, port := range c.AddressPorts() {
			opens[port.NodePort] = opens[port.NodePort] || port.Opened > 0
		}
	}
	return discard(p, func(_, _ string, port debugapi.CheckedPort) string {
		if port.NodePort == 0 || port.Sent == 0 || opens[port.NodePort] {
			return ""
		}
		if cache.closedByPolicies(port.Service, port.Port) && !podsContradictPolicies(p, port) {
			return ""
		}
		why := fmt.Sprintf("it has source ranges, and its node port %d accepts no probe through any node", port.NodePort)
		if unread := unreadList(cache.obs, port.Service); unread != "" {
			why += "; " + locate.PoliciesUnchecked + unread
		}
		return why
	})
}

// podsContradictPolicies reports whether the direct probes of a port's pods show that NetworkPolicies are
// not the problem: a pod accepts connections from another node, or all pods refuse their own node.
func podsContradictPolicies(p model.Probe, port debugapi.CheckedPort) bool {
	var own locate.Tally
	for from, c := range p.Compared {
		for _, pod := range c.Pods {
			switch {
			case pod.Service != port.Service || pod.Port != port.Port:
			case pod.Node == from:
				own.Sent += pod.Sent
				own.Refused += pod.Refused
			case pod.Opened > 0:
				return true
			}
		}
	}
	return own.AllRefused()
}

// discardClearedNodePorts returns a copy of p in which a source's unanswered SYNs to a node port count
// as not sent if another source has reached the cluster IP through the same node. The first source may
// have the only pod: unless kube-proxy masquerades its SYNs to the cluster IP, they return to it with
// its own source IP, and are dropped.
func discardClearedNodePorts(p model.Probe) model.Probe {
	type nodePort struct {
		node string
		port uint16
	}
	cleared := map[nodePort]string{} // the other source's Why
	add := func(through string, ports []debugapi.CheckedPort) {
		for _, port := range ports {
			if port.OnlyClusterIP() {
				cleared[nodePort{through, port.NodePort}] = port.Why
			}
		}
	}
	for _, c := range p.Compared {
		for _, l := range c.Links {
			add(c.Owner, l.Ports)
		}
		for _, n := range c.Through {
			add(n.Node, n.Ports)
		}
	}
	return discard(p, func(_, through string, port debugapi.CheckedPort) string {
		if !isSilent(port) {
			return ""
		}
		return cleared[nodePort{through, port.NodePort}]
	})
}

// discard returns a copy of p in which a port counts as not probed if why returns a reason for the
// SYNs that one node has sent through another.
func discard(p model.Probe, why func(from, through string, port debugapi.CheckedPort) string) model.Probe {
	portsOf := func(from, through string, ports []debugapi.CheckedPort) []debugapi.CheckedPort {
		ports = slices.Clone(ports)
		for i, port := range ports {
			if reason := why(from, through, port); reason != "" {
				ports[i] = port.NotTried(reason)
			}
		}
		return ports
	}
	checkOf := func(from string, c debugapi.Check) debugapi.Check {
		c.Links, c.Through = slices.Clone(c.Links), slices.Clone(c.Through)
		for i, l := range c.Links {
			c.Links[i].Ports = portsOf(from, c.Owner, l.Ports)
		}
		for i, n := range c.Through {
			c.Through[i].Ports = portsOf(from, n.Node, n.Ports)
		}
		return c
	}
	compared := make(map[string]debugapi.Check, len(p.Compared))
	for from, c := range p.Compared {
		compared[from] = checkOf(from, c)
	}
	p.Compared = compared
	p.Check.Value = checkOf(p.ClientNode, p.Check.Value)
	return p
}

func isSilent(p debugapi.CheckedPort) bool { return p.State == debugapi.PortSilent }

// hasSubnet reports whether one of node's interfaces has a subnet of family that is not link-local.
func hasSubnet(members []plan.Member, node string, family config.Family) bool {
	i := slices.IndexFunc(members, func(m plan.Member) bool { return m.Name == node })
	if i < 0 {
		return false
	}
	fits := func(p netip.Prefix) bool {
		return config.FamilyOf(p.Addr()) == family && !p.Addr().IsLinkLocalUnicast()
	}
	return slices.ContainsFunc(members[i].Links, func(l plan.Link) bool { return slices.ContainsFunc(l.Prefixes, fits) })
}
