package probecheck

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// discardUnanswerable returns a copy of p in which the SYNs that no reply could reach count as not
// sent.
//
// An announcer whose interface has no address of the IP's family sends SYNs from its Node's address.
// If the host has lost that address, they all time out, however healthy the probed node is. The
// address may also be on an interface that announcers ignore, such as lo or WireGuard. So only
// timeouts are discarded, and only if the probed node does report a subnet of that family.
func discardUnanswerable(p model.Probe, members []plan.Member) model.Probe {
	family := config.FamilyOf(p.Verdict.Address)
	portsOf := func(from, through string, ports []debugapi.CheckedPort) []debugapi.CheckedPort {
		if !slices.ContainsFunc(ports, isSilent) || hasSubnet(members, from, family) || !hasSubnet(members, through, family) {
			return ports
		}
		ports = slices.Clone(ports)
		for i, port := range ports {
			if isSilent(port) {
				ports[i] = port.NotTried(fmt.Sprintf("the probing node %s has no %s address", from, family))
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
