package inspect

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/poolcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A HostSource is a Cluster that can also query announcers, and read objects that the controller
// has no permission for.
type HostSource interface {
	// Hosts returns the announcers' reports about their nodes. The result may be empty.
	Hosts(ctx context.Context) reports.Set

	// APIServerAddresses returns the addresses at which clients reach the API server, and the
	// part of them that cluster-info gives to nodes.
	APIServerAddresses(ctx context.Context, client kubeclient.Client) (all, clusterInfo []netip.AddrPort)
}

// hostWarnings warns about pools that contain a cluster IP or an IP of a node's interface or of the
// API server, and about pools that are announced on the wrong interface.
func (ic impactChecker) hostWarnings(c config.Config) (out []config.Error) {
	// Other warnings already cover these IPs.
	known := slices.Concat(slices.Collect(maps.Keys(ic.survey.Cluster.NodeAddresses)), ic.survey.Cluster.Reserved, ic.controlPlane.Exposed(c))
	warnings := slices.Concat(
		poolcheck.WithClusterIPs(c, ic.survey.Services),
		ic.uses.InPools(c, ic.survey.Services, known),
		poolcheck.OnOtherInterfaces(c, ic.hosts.Plan.World.Members),
	)
	for _, w := range warnings {
		w.Message += ": " + w.Do
		out = append(out, w.Error)
	}
	return out
}

// subnetWarnings warns about layer 2 pools outside the nodes' subnets, and BGP-only pools inside
// them. If no announcer has reported the subnets, it falls back on the Services' Announced
// conditions and on subnets guessed from the Nodes' IPs.
func (ic impactChecker) subnetWarnings(c config.Config) []config.Error {
	if subnets := ic.hosts.Subnets(); len(subnets) > 0 {
		return append(config.SubnetWarnings(c, subnets), config.BGPOnlyWarnings(c, subnets)...)
	}
	var found []string
	reported := map[string]bool{} // the pools with an IP in an Announced condition
	for _, svc := range ic.survey.Services {
		announced := meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAnnounced)
		if announced == nil {
			continue
		}
		for address, report := range condition.OwnersIn(announced.Message) {
			pool, ok := c.PoolOf(address)
			reported[pool.Name] = true
			if ok && report.NoSubnet && c.ChoosesLinkBySubnet(pool.Name) {
				found = append(found, address.String()+" ("+svc.Namespace+"/"+svc.Name+")")
			}
		}
	}
	near := ic.guessedSubnets()
	warnings := ic.farFromNodes(c, near, reported)
	for _, w := range config.BGPOnlyWarnings(c, near) {
		w.Message = "probably " + w.Message + ic.guessCaveat()
		warnings = append(warnings, w)
	}
	if len(found) == 0 {
		return warnings
	}
	slices.Sort(found)
	return append(warnings, config.Error{Path: "pools", Message: "have addresses in no subnet of the nodes that may announce them, so clients need a route to them: " + firstOf(found)})
}

// guessedSubnets returns the /24 or /64 around each Node's IP, sorted. This is a guess, because
// Node objects have no prefix lengths.
func (ic impactChecker) guessedSubnets() []netip.Prefix {
	var near []netip.Prefix
	for address := range ic.survey.Cluster.NodeAddresses {
		bits := 64
		if address.Is4() {
			bits = 24
		}
		near = append(near, netip.PrefixFrom(address, bits).Masked())
	}
	slices.SortFunc(near, netipx.ComparePrefix)
	return slices.Compact(near)
}

// guessCaveat returns the sentence to append to a warning about a guessed subnet.
func (ic impactChecker) guessCaveat() string {
	return ". The subnet is a guess from a Node's address; " + ic.subnetsHint()
}

// subnetsHint returns a hint on how to get the real subnets, for warnings that are based on
// guessed subnets.
func (ic impactChecker) subnetsHint() string {
	if ic.queried {
		return "no announcer has reported the real subnets, and kubectl baremetal doctor says why"
	}
	return "kubectl baremetal check-config --cluster asks an announcer for the real subnets"
}

// farFromNodes warns about layer 2 pools that overlap none of the guessed node subnets in near. It
// skips the pools in reported, for which announcers have supplied real data.
func (ic impactChecker) farFromNodes(c config.Config, near []netip.Prefix, reported map[string]bool) (out []config.Error) {
	for i, p := range c.Pools {
		isNear := slices.ContainsFunc(p.Ranges, func(r netipx.IPRange) bool {
			return slices.ContainsFunc(near, func(n netip.Prefix) bool { return r.Overlaps(netipx.RangeOfPrefix(n)) })
		})
		isFar := len(near) > 0 && !isNear && len(p.HostParts) == 0
		if isFar && !reported[p.Name] && !p.AnnouncedByOthers && c.ChoosesLinkBySubnet(p.Name) {
			out = append(out, config.Error{Path: fmt.Sprintf("pools[%d] (%s)", i, p.Name), Message: "may be in no node's subnet: no Node has an address in the same /24 or /64; " +
				ic.subnetsHint()})
		}
	}
	return out
}
