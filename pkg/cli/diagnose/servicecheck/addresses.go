package servicecheck

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ownerDoesNotForward returns a finding if the node that announces address does not forward the
// Service's traffic.
func ownerDoesNotForward(obs observed.State, svc *v1.Service, address netip.Addr) []finding.Finding {
	v := obs.Reports.Verdict(address)
	owner := obs.Reports.Summaries[v.Owner].Member
	if owner.ForwardingFault == "" {
		return nil
	}
	needed := slices.ContainsFunc(obs.Reports.Plan.World.Services, func(s plan.Service) bool {
		return s.Namespace == svc.Namespace && s.Name == svc.Name && s.NeedsForwarding(v.Owner)
	})
	announces := v.Owner + " announces " + address.String()
	drain := advice.Drain(obs.Reports.Plan, owner, address)
	for _, l := range owner.Links {
		sysctl := l.ForwardingOff.For(address)
		stopsIt := needed && sysctl != ""
		if stopsIt && slices.Contains(v.OwnerLinks, l.Name) {
			return []finding.Finding{finding.Failure(ForwardingFinding, announces+", but does not forward it: "+sysctl+" is 0", advice.ForwardingSysctl+drain)}
		}
	}
	if owner.Unfit == plan.NotForwarding && !observed.PassedLastProbe(obs.Reports.Plan, owner) { // a warning, because the last probe may be old
		remedy := advice.Forwarding(obs.Reports.Plan, obs.Reports.Summaries[v.Owner])
		return []finding.Finding{finding.Warning(ForwardingFinding, announces+" because no other node can; "+owner.ForwardingFault, remedy+drain)}
	}
	return nil
}

// ownerWithoutDefaultRoute warns if the node that announces address has no default route, and so
// cannot reply to clients behind a router. If no node has one, that counts as intended, unless the
// IP is public and the kernel ignores router advertisements.
func ownerWithoutDefaultRoute(obs observed.State, _ *v1.Service, address netip.Addr) []finding.Finding {
	v, family := obs.Reports.Verdict(address), config.FamilyOf(address)
	owner := obs.Reports.Summaries[v.Owner]
	link := observed.HostLink(owner, observed.OwnerLink(v))
	if !observed.LacksDefaultRoute(link, family) {
		return nil
	}
	gateways := observed.GatewaysByLink(obs.Reports.Snapshot.Config, owner.Member.Links)[link.Name]
	hasGateway := observed.HasFamily(gateways, family)
	publicAndLost := !address.IsPrivate() && observed.IgnoresRouters(link, family)
	if hasGateway || len(obs.WithDefaultRoute(family)) == 0 && !publicAndLost {
		return nil
	}
	return []finding.Finding{advice.NoDefaultRoute(obs, AddressFinding, v.Owner, link, family)}
}

// inNoPool warns if layer 2 announces an IP that is in no pool and in no node's subnet. That
// happens because a Service keeps its IP when the pool is corrected. The subnets check covers IPs
// that are still in a pool.
func inNoPool(obs observed.State, svc *v1.Service, address netip.Addr) []finding.Finding {
	if _, pooled := obs.EffectiveConfig.PoolOf(address); pooled || obs.EffectiveConfig.Hash == "" {
		return nil
	}
	v := obs.Reports.Verdict(address)
	noSubnet := v.NoSubnet && !v.LostSubnet.IsValid() && len(v.Routed) == 0
	if obs.Reports.Err != nil { // fall back to the condition, which does not show BGP routes
		noSubnet = condition.OwnersIn(conditionOf(balancer.Announced(svc)).Message)[address].NoSubnet && len(obs.EffectiveConfig.BGP.Peers) == 0
	}
	if !noSubnet {
		return nil
	}
	return []finding.Finding{finding.Warning(AddressFinding,
		fmt.Sprintf("it still has %s, which is in no pool and in no node's subnet, so only clients with a route to it get through", address),
		newAddressRemedy(obs, svc, address))}
}

// newAddressRemedy returns the advice for replacing a Service's IP that is in no pool with one from
// a pool.
func newAddressRemedy(obs observed.State, svc *v1.Service, address netip.Addr) string {
	const keep = "; to keep an address that is routed without NAT and that no host uses, put it into a pool and name the interface in layer2.interfaces"
	request := balancer.RequestOf(svc, nil, obs.EffectiveConfig.Services.Compatibility)
	if len(request.Addresses) > 0 {
		return "the Service requests its address, so change the request to an address from a pool: " + advice.EditService(svc) + keep
	}
	var pools []string
	for _, p := range obs.EffectiveConfig.Pools {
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
	for _, name := range poolAnnotations(obs, svc) {
		annotate += shell.Command(" %s=%s", name, pool)
	}
	return "to get a new address: " + annotate + keep
}

// onlyBGPInSubnet warns if an IP in a node subnet is announced by BGP only. Clients in that subnet
// use ARP or NDP, and cannot reach it.
func onlyBGPInSubnet(obs observed.State, _ *v1.Service, address netip.Addr) []finding.Finding {
	v := obs.Reports.Verdict(address)
	if v.Reason != plan.OnlyBGP || len(v.Routed) == 0 {
		return nil
	}
	i := slices.IndexFunc(obs.Subnets, func(p netip.Prefix) bool { return p.Contains(address) && !p.IsSingleIP() })
	if i < 0 {
		return nil
	}
	return []finding.Finding{finding.Warning(AddressFinding,
		fmt.Sprintf("clients in %s cannot reach %s: they look it up by ARP or NDP, and it is announced by BGP only", obs.Subnets[i], address),
		"add layer2: {} to its advertisement in "+advice.ConfigSource(obs)+", or use an address outside that subnet")}
}

// lanInPodRange warns if a Service with externalTrafficPolicy Local has its IP on a LAN inside
// kube-proxy's clusterCIDR, so that clients there are mistaken for pods. It returns nil while all
// pods are on one node, because requests then work.
func lanInPodRange(obs observed.State, svc *v1.Service, address netip.Addr) []finding.Finding {
	pods, inside := obs.PodRangeWith(address)
	if !inside || svc.Spec.ExternalTrafficPolicy != v1.ServiceExternalTrafficPolicyLocal {
		return nil
	}
	i := slices.IndexFunc(obs.Subnets, func(p netip.Prefix) bool { return p.Contains(address) && !p.IsSingleIP() })
	spread := slices.ContainsFunc(obs.Reports.Plan.World.Services, func(s plan.Service) bool {
		return s.Namespace == svc.Namespace && s.Name == svc.Name && len(s.Endpoints.Ready) > 1
	})
	if i < 0 || !spread {
		return nil
	}
	return []finding.Finding{finding.Warning(AddressFinding, fmt.Sprintf("its LAN %s overlaps kube-proxy's clusterCIDR %s: clients there count as pods, "+
		"and with externalTrafficPolicy: Local their requests fail if they reach a pod on another node", obs.Subnets[i], pods), advice.PodRange)}
}

// takenByExternalIP warns about other Services that list address in spec.externalIPs and share a
// port with svc. The service proxy sends the requests to one of the two, so a probe succeeds either
// way.
func takenByExternalIP(obs observed.State, svc *v1.Service, address netip.Addr) (found []finding.Finding) {
	for _, other := range obs.ExternalIPs[address] {
		samePods := other.Namespace == svc.Namespace && len(svc.Spec.Selector) > 0 && maps.Equal(other.Spec.Selector, svc.Spec.Selector)
		ports := commonPorts(svc, other)
		if model.Key(other) == model.Key(svc) || samePods || len(ports) == 0 {
			continue
		}
		found = append(found, finding.Warning(AddressFinding,
			fmt.Sprintf("the Service %s has %s in its externalIPs, and also has port %s, so it may get the requests", model.Key(other), address, output.ShortList(ports)),
			"remove the address there: "+advice.EditService(other)))
	}
	return found
}

func commonPorts(a, b *v1.Service) (ports []string) {
	for _, p := range a.Spec.Ports {
		if slices.ContainsFunc(b.Spec.Ports, func(q v1.ServicePort) bool { return q.Port == p.Port && q.Protocol == p.Protocol }) {
			ports = append(ports, fmt.Sprintf("%d/%s", p.Port, p.Protocol))
		}
	}
	return ports
}
