package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/poolcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// subnets compares the pools with the subnets of the nodes. Layer 2 reaches only the addresses
// inside them, and BGP only those outside.
func subnets(obs observed.State) finding.Finding {
	const name = "subnets"
	known, c := obs.Subnets, obs.Reports.Snapshot.Config
	if len(known) == 0 {
		return finding.Inconclusive(name, "not all announcers have reported their interfaces", "compare the pools with what ip address shows on the nodes")
	}
	var seen, do []string
	if outside := config.SubnetWarnings(c, known); len(outside) > 0 {
		seen = append(errorTexts(outside), "the nodes are in "+subnetNames(known))
		do = append(do, advice.OutsideSubnets)
	}
	if inside := config.BGPOnlyWarnings(c, known); len(inside) > 0 {
		seen = append(seen, errorTexts(inside)...)
		do = append(do, advice.EditConfiguration(obs))
	}
	elsewhere, remedies := warningTexts(poolcheck.OnOtherInterfaces(c, obs.Reports.Plan.World.Members))
	seen, do = append(seen, elsewhere...), append(do, remedies...)
	if len(seen) > 0 {
		return finding.Warning(name, strings.Join(seen, "\n"), strings.Join(do, "; "))
	}
	return finding.Pass(name, "each layer 2 pool is in a node's subnet or has its interfaces named")
}

func errorTexts(all []config.Error) (texts []string) {
	for _, e := range all {
		texts = append(texts, e.Error())
	}
	return texts
}

// subnetNames names the subnets that are not link-local.
func subnetNames(subnets []netip.Prefix) string {
	var names []string
	for _, p := range subnets {
		if !p.Addr().IsLinkLocalUnicast() {
			names = append(names, p.String())
		}
	}
	return output.ShortList(finding.Distinct(names))
}

// poolAddresses warns of addresses in pools that are cluster IPs, or that a node or the API server
// uses. It returns no check if there is none.
func poolAddresses(obs observed.State) []finding.Finding {
	// The control plane's address has a check of its own.
	reserved := slices.Concat(obs.Reports.Plan.World.Reserved, obs.ControlPlane.Exposed)
	for i := range obs.Nodes.Value {
		reserved = append(reserved, kubenode.Addresses(&obs.Nodes.Value[i], v1.NodeInternalIP, v1.NodeExternalIP)...)
	}
	var services []*v1.Service
	for i := range obs.Services.Value {
		services = append(services, &obs.Services.Value[i])
	}
	warnings := poolcheck.WithClusterIPs(obs.EffectiveConfig, services)
	if obs.Nodes.Why == "" { // otherwise reserved lacks the Nodes' addresses
		warnings = append(warnings, obs.Uses.InPools(obs.EffectiveConfig, services, reserved)...)
	}
	if len(warnings) == 0 {
		return nil
	}
	seen, do := warningTexts(warnings)
	return []finding.Finding{finding.Warning("pool-addresses", finding.Lines(seen), finding.Lines(slices.Compact(do)))}
}

func warningTexts(warnings []poolcheck.Warning) (seen, do []string) {
	for _, w := range warnings {
		seen = append(seen, w.Error.Error())
		do = append(do, w.Do)
	}
	return seen, do
}

const hostPartsCheck = "host-parts"

// hostParts returns a finding for each pool and IP family that is defined by host parts, such as
// ::100, within the nodes' subnet. It shows the resulting range, and any problem that the
// controller had in choosing the subnet.
func hostParts(obs observed.State) []finding.Finding {
	active := obs.Accepted.Value
	if active.ConfigMap == nil {
		return nil
	}
	var found []finding.Finding
	for _, s := range subnet.Restore(active.Config, nil, active.ConfigMap.Data[config.SubnetsKey]).States {
		i := slices.IndexFunc(active.Config.Pools, func(p config.Pool) bool { return p.Name == s.Pool })
		h, _ := active.Config.Pools[i].HostPartsOf(s.Family)
		c := finding.Finding{Name: hostPartsCheck, Verdict: finding.OK, Seen: fmt.Sprintf("pool %s has %s", s.Pool, h)}
		if s.Message != "" {
			c.Verdict = finding.Warn
			c.Seen += "\n" + s.Message
			c.Do = subnetRemedy(obs, s)
		}
		if !s.Subnet.IsValid() {
			c.Verdict = finding.Fail
		}
		found = append(found, c)
	}
	return found
}

func subnetRemedy(obs observed.State, s subnet.State) string {
	if s.RuledOut.IsValid() {
		return fmt.Sprintf("if %s is the new subnet, remove the pool's subnet.within: %s", s.RuledOut, advice.EditConfiguration(obs))
	}
	switch s.Verdict {
	case subnet.SecondPrefix:
		return "if the router has renumbered, move at once by setting the pool's subnet.within to the new prefix, " +
			"and undo that edit afterwards so that the pool follows the next change: " + advice.EditConfiguration(obs)
	case subnet.Ambiguous:
		return "if you set subnet.within to a prefix that can change, undo that edit afterwards: " + advice.EditConfiguration(obs)
	case subnet.NoSuccessor:
		return "check the router and the nodes' cables; the pool follows as soon as the nodes have a new subnet"
	case subnet.NoReports:
		return "if that lasts, " + advice.ControllerLog(obs) + " shows why"
	}
	return advice.EditConfiguration(obs)
}
