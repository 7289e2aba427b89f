// Package poolcheck compares the pools of a configuration with what the controller cannot see: the
// addresses and subnets of the nodes' interfaces, and the address by which clients reach the API
// server. It also looks for cluster IPs in them. check-config and package diagnose show the same
// warnings. It is pure. Read uses.go first.
package poolcheck

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Warning describes a problem with one pool, and how to fix it.
type Warning struct {
	config.Error
	Do string
}

func newWarning(index int, pool config.Pool, message, do string) Warning {
	return Warning{config.Error{Path: fmt.Sprintf("pools[%d] (%s)", index, pool.Name), Message: message}, do}
}

// Uses lists the IPs that the API server and the nodes' interfaces use.
type Uses struct {
	APIServer   []netip.AddrPort // the addresses at which clients reach it
	ClusterInfo []netip.AddrPort // the part of APIServer that the ConfigMap cluster-info gives to nodes

	// Interfaces maps each IP of a node to where it is configured, as "NODE (INTERFACE)".
	Interfaces map[netip.Addr][]string
}

// InterfacesOf maps each interface IP in the announcers' summaries to where it is configured, as
// "NODE (INTERFACE)".
func InterfacesOf(summaries map[string]debugapi.Summary) map[netip.Addr][]string {
	out := map[netip.Addr][]string{}
	for _, node := range slices.Sorted(maps.Keys(summaries)) {
		for _, link := range summaries[node].Host {
			for _, address := range link.Addresses {
				out[address] = append(out[address], node+" ("+link.Name+")")
			}
		}
	}
	return out
}

// IsAPIServer reports whether clients reach the API server at address.
func (u Uses) IsAPIServer(address netip.Addr) bool {
	return slices.ContainsFunc(u.APIServer, func(a netip.AddrPort) bool { return a.Addr() == address })
}

// Describe returns how address is used, as a phrase such as "is the API server's address". It
// returns "" if no use is known.
func (u Uses) Describe(address netip.Addr) string {
	var uses []string
	if u.IsAPIServer(address) {
		uses = append(uses, "is the API server's address")
	}
	if where := u.Interfaces[address]; len(where) > 0 {
		uses = append(uses, "is configured on "+output.ShortList(where))
	}
	if len(uses) == 0 {
		return ""
	}
	return output.List(uses)
}

// InPools warns about each IP in u that a pool has allocated to a Service, could allocate, or would
// adopt from another controller. It skips the IPs in reserved, which the controller never allocates.
func (u Uses) InPools(c config.Config, services []*v1.Service, reserved []netip.Addr) (warnings []Warning) {
	holders := map[netip.Addr][]*v1.Service{}
	addresses := u.addresses()
	for _, svc := range services {
		for _, address := range balancer.IngressIPs(svc) {
			holders[address] = append(holders[address], svc)
			if isExcluded(c, address) && !allocatedTo(svc, address) {
				addresses = append(addresses, address) // probably the control plane's IP, even if u lacks it
			}
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	for _, address := range slices.Compact(addresses) {
		pool, pooled := c.PoolOf(address)
		if !pooled || pool.AnnouncedByOthers || slices.Contains(reserved, address) {
			continue
		}
		index := slices.IndexFunc(c.Pools, func(p config.Pool) bool { return p.Name == pool.Name })
		seen := address.String() + " " + cmp.Or(u.Describe(address), "is in nodes.excludeAddresses")
		switch do := u.sharingRemedy(c, address, holders[address]); {
		case do != "":
			holder := string(balancer.KeyOf(holders[address][0]))
			warnings = append(warnings, newWarning(index, pool, seen+", and the Service "+holder+" has it too", "add "+address.String()+" to "+do))
		case len(holders[address]) == 0 && mayBeAllocated(c, pool, address):
			warnings = append(warnings, newWarning(index, pool, seen+", and a Service that gets it would take its traffic", "add "+address.String()+" to nodes.excludeAddresses"))
		}
	}
	return warnings
}

// sharingRemedy returns the advice for an address that has another use besides holders, the Services
// with that IP. The advice continues "add ADDRESS to". It is empty if the other use is deliberate:
// a Service fronts the API server, or another product serves it.
func (u Uses) sharingRemedy(c config.Config, address netip.Addr, holders []*v1.Service) string {
	anyHolder := func(is func(*v1.Service) bool) bool { return slices.ContainsFunc(holders, is) }
	managed := anyHolder(func(svc *v1.Service) bool { return balancer.IsManaged(svc, c.Services) })
	adopts := !anyHolder(func(svc *v1.Service) bool { return allocatedTo(svc, address) })
	frontsAPIServer := anyHolder(func(svc *v1.Service) bool {
		return slices.ContainsFunc(svc.Spec.Ports, func(p v1.ServicePort) bool {
			return slices.Contains(u.APIServer, netip.AddrPortFrom(address, uint16(p.Port)))
		})
	})
	// Until the migration, the other product may have the address on an interface, as kube-vip does.
	clashesOnInterface := !adopts && len(u.Interfaces[address]) > 0
	switch {
	case !managed, frontsAPIServer && !clashesOnInterface:
		return ""
	case adopts && u.IsAPIServer(address):
		return "pools[].exclude, or an announcer takes it and cuts off the API server; nodes.excludeAddresses does not prevent that"
	case adopts && isExcluded(c, address):
		return "pools[].exclude if it is the control plane's IP; nodes.excludeAddresses does not keep an announcer from taking it"
	case anyHolder(func(svc *v1.Service) bool { return balancer.Allocated(svc) == nil }): // as before a migration
		return ""
	case u.IsAPIServer(address) && !frontsAPIServer:
		return "pools[].exclude, and give the Service another address"
	}
	return "nodes.excludeAddresses and give the Service another address; if it is meant for the Service, remove its other use"
}

// allocatedTo reports whether our controller has allocated address to svc.
func allocatedTo(svc *v1.Service, address netip.Addr) bool {
	return slices.Contains(balancer.ConfirmedBy(balancer.Allocated(svc)), address)
}

func isExcluded(c config.Config, address netip.Addr) bool {
	return slices.ContainsFunc(c.Nodes.Exclude, func(r netipx.IPRange) bool { return r.Contains(address) })
}

// addresses returns all IPs in u, in any order and with duplicates.
func (u Uses) addresses() []netip.Addr {
	all := slices.Collect(maps.Keys(u.Interfaces))
	for _, a := range u.APIServer {
		all = append(all, a.Addr())
	}
	return all
}

// mayBeAllocated reports whether pool could realistically allocate address: the pool is active, and
// the IP is neither excluded nor a SLAAC address in a whole /64.
func mayBeAllocated(c config.Config, pool config.Pool, address netip.Addr) bool {
	return pool.State == config.Active && !isExcluded(c, address) && !isAutoconfigured(pool, address)
}

// isAutoconfigured reports whether address looks like an IPv6 SLAAC address, and pool covers its
// whole /64. Such addresses may change every day, so users cannot exclude them.
func isAutoconfigured(pool config.Pool, address netip.Addr) bool {
	bytes := address.As16()
	if !address.Is6() || cmp.Or(bytes[8:12]...) == 0 {
		return false
	}
	subnet := netipx.RangeOfPrefix(netip.PrefixFrom(address, 64))
	return slices.ContainsFunc(pool.Ranges, func(r netipx.IPRange) bool { return r.Contains(subnet.From().Next()) && r.Contains(subnet.To()) })
}
