// Package poolcheck compares the pools of a configuration with what the controller cannot see: the
// addresses and subnets of the nodes' interfaces, and the address by which clients reach the API
// server. check-config and package diagnose show the same warnings. It is pure. Read uses.go first.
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
	APIServer []netip.AddrPort // the addresses at which clients reach it

	// Interfaces maps each IP of a node to where it is configured, as "NODE (INTERFACE)".
	// Announcers before v0.5.0 report none.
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

// Describe returns how address is used, as a phrase such as "is the API server's address". It
// returns "" if no use is known.
func (u Uses) Describe(address netip.Addr) string {
	var uses []string
	if slices.ContainsFunc(u.APIServer, func(a netip.AddrPort) bool { return a.Addr() == address }) {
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

// InPools warns about each IP in u that a pool has allocated to a Service, or could allocate. It
// skips the IPs in reserved, which the controller never allocates.
func (u Uses) InPools(c config.Config, services []*v1.Service, reserved []netip.Addr) (warnings []Warning) {
	holders := map[netip.Addr][]*v1.Service{}
	for _, svc := range services {
		for _, address := range balancer.IngressIPs(svc) {
			holders[address] = append(holders[address], svc)
		}
	}
	for _, address := range u.addresses() {
		pool, pooled := c.PoolOf(address)
		if !pooled || pool.AnnouncedByOthers || slices.Contains(reserved, address) || u.intended(address, holders[address]) {
			continue
		}
		index := slices.IndexFunc(c.Pools, func(p config.Pool) bool { return p.Name == pool.Name })
		seen := address.String() + " " + u.Describe(address)
		exclude := "add " + address.String() + " to nodes.excludeAddresses"
		switch {
		case len(holders[address]) > 0:
			holder := string(balancer.KeyOf(holders[address][0]))
			warnings = append(warnings, newWarning(index, pool, seen+", and the Service "+holder+" has it too",
				exclude+" and give the Service another address; if it is meant for the Service, remove its other use"))
		case mayBeAllocated(c, pool, address):
			warnings = append(warnings, newWarning(index, pool, seen+", and a Service that gets it would take its traffic", exclude))
		}
	}
	return warnings
}

// addresses returns all IPs in u, sorted.
func (u Uses) addresses() []netip.Addr {
	all := slices.Collect(maps.Keys(u.Interfaces))
	for _, a := range u.APIServer {
		all = append(all, a.Addr())
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// intended reports whether the other use of address is deliberate, given holders, the Services with
// that IP: another product serves one of them, or one of them fronts the API server.
func (u Uses) intended(address netip.Addr, holders []*v1.Service) bool {
	return slices.ContainsFunc(holders, func(svc *v1.Service) bool {
		// Another product serves it, as before a migration. kube-vip puts its addresses on an interface.
		if balancer.Allocated(svc) == nil {
			return true
		}
		leadsToAPIServer := slices.ContainsFunc(svc.Spec.Ports, func(p v1.ServicePort) bool {
			return slices.Contains(u.APIServer, netip.AddrPortFrom(address, uint16(p.Port)))
		})
		return leadsToAPIServer && len(u.Interfaces[address]) == 0
	})
}

// mayBeAllocated reports whether pool could realistically allocate address: the pool is active, and
// the IP is neither excluded nor a SLAAC address in a whole /64.
func mayBeAllocated(c config.Config, pool config.Pool, address netip.Addr) bool {
	excluded := slices.ContainsFunc(c.Nodes.Exclude, func(r netipx.IPRange) bool { return r.Contains(address) })
	return pool.State == config.Active && !excluded && !isAutoconfigured(pool, address)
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
