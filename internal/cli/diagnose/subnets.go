package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/poolcheck"
	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const outsideSubnetsRemedy = "if that is a mistake, give the pool addresses of the nodes' subnet; " +
	"if a router sends these addresses to the nodes, name the interface in layer2.interfaces"

// subnets compares the pools with the subnets of the nodes. Layer 2 reaches only the addresses
// inside them, and BGP only those outside.
func subnets(f facts) Check {
	const name = "subnets"
	known, c := f.subnets, f.Reports.Snapshot.Config
	if len(known) == 0 {
		return unknown(name, "no announcer knows the interfaces of all members", "compare the pools with what ip address shows on the nodes")
	}
	var seen, do []string
	if outside := config.SubnetWarnings(c, known); len(outside) > 0 {
		seen = append(errorTexts(outside), "the nodes are in "+subnetNames(known))
		do = append(do, outsideSubnetsRemedy)
	}
	if inside := config.BGPOnlyWarnings(c, known); len(inside) > 0 {
		seen = append(seen, errorTexts(inside)...)
		do = append(do, f.editConfiguration())
	}
	elsewhere, remedies := warningTexts(poolcheck.OnOtherInterfaces(c, f.Reports.Plan.World.Members))
	seen, do = append(seen, elsewhere...), append(do, remedies...)
	if len(seen) > 0 {
		return Check{name, Warn, strings.Join(seen, "\n"), strings.Join(do, "; ")}
	}
	return Check{name, OK, "each layer 2 pool is in a node's subnet or has its interfaces named", ""}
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
	return output.ShortList(distinct(names))
}

// inNoPool warns if layer 2 announces an IP that is in no pool and in no node's subnet. That
// happens because a Service keeps its IP when the pool is corrected. The subnets check covers IPs
// that are still in a pool.
func inNoPool(f facts, svc *v1.Service, address netip.Addr) []Check {
	if _, pooled := f.effectiveConfig.PoolOf(address); pooled || f.effectiveConfig.Hash == "" {
		return nil
	}
	v := f.Reports.Verdict(address)
	noSubnet := v.NoSubnet && !v.LostSubnet.IsValid() && len(v.Routed) == 0
	if f.Reports.Err != nil { // fall back to the condition, which does not show BGP routes
		noSubnet = condition.OwnersIn(conditionOf(balancer.Announced(svc)).Message)[address].NoSubnet && len(f.effectiveConfig.BGP.Peers) == 0
	}
	if !noSubnet {
		return nil
	}
	return []Check{{AddressFinding, Warn,
		fmt.Sprintf("it still has %s, which is in no pool and in no node's subnet, so only clients with a route to it get through", address),
		newAddressRemedy(f, svc, address)}}
}

// onlyBGPInSubnet warns if an IP in a node subnet is announced by BGP only. Clients in that subnet
// use ARP or NDP, and cannot reach it.
func onlyBGPInSubnet(f facts, _ *v1.Service, address netip.Addr) []Check {
	v := f.Reports.Verdict(address)
	if v.Reason != plan.OnlyBGP || len(v.Routed) == 0 {
		return nil
	}
	i := slices.IndexFunc(f.subnets, func(p netip.Prefix) bool { return p.Contains(address) && !p.IsSingleIP() })
	if i < 0 {
		return nil
	}
	return []Check{{AddressFinding, Warn,
		fmt.Sprintf("clients in %s cannot reach %s: they ask for it by ARP or NDP, and it is announced by BGP only", f.subnets[i], address),
		"add layer2: {} to its advertisement in " + f.configSource() + ", or use an address outside that subnet"}}
}

// newAddressRemedy returns the advice for replacing a Service's IP that is in no pool with one from
// a pool.
func newAddressRemedy(f facts, svc *v1.Service, address netip.Addr) string {
	const keep = "; to keep a routed address that no machine has, put it into a pool and name the interface in layer2.interfaces"
	request := balancer.RequestOf(svc, nil, f.effectiveConfig.Services.Compatibility)
	if len(request.Addresses) > 0 {
		return "the Service requests its address, so replace that by one of a pool: " + editService(svc) + keep
	}
	var pools []string
	for _, p := range f.effectiveConfig.Pools {
		sameFamily := slices.ContainsFunc(p.Ranges, func(r netipx.IPRange) bool { return r.From().Is4() == address.Is4() })
		if p.State == config.Active && sameFamily {
			pools = append(pools, p.Name)
		}
	}
	pool := "POOL"
	if len(pools) == 1 {
		pool = pools[0]
	}
	annotate := shell.Command("kubectl -n %s annotate service %s --overwrite", svc.Namespace, svc.Name)
	for _, name := range f.poolAnnotations(svc) {
		annotate += shell.Command(" %s=%s", name, pool)
	}
	return "to get a new address: " + annotate + keep
}
