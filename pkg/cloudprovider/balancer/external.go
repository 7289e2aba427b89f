package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// ExternalIPs returns the addresses in spec.externalIPs, sorted.
func ExternalIPs(svc *v1.Service) []netip.Addr {
	var out []netip.Addr
	for _, text := range svc.Spec.ExternalIPs {
		if a, err := netip.ParseAddr(text); err == nil {
			out = append(out, a.Unmap())
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// ListedIPs returns the ExternalIPs of a ClusterIP or NodePort Service, which automatic allocation
// skips. It returns nil for any other Service, and for nil.
func ListedIPs(svc *v1.Service) []netip.Addr {
	if !withholdsExternalIPs(svc) {
		return nil
	}
	return ExternalIPs(svc)
}

func withholdsExternalIPs(svc *v1.Service) bool {
	return svc != nil && (svc.Spec.Type == v1.ServiceTypeClusterIP || svc.Spec.Type == v1.ServiceTypeNodePort)
}

// requestedExternalIPs returns the entries of spec.externalIPs that count as requests because they
// lie in a pool. Gateway API controllers request IPs this way. The field has other uses too, so it
// is ignored for a family in which the Service has only other IPs, unless the Service sets an
// address count. b.mu must be held.
func (b *Balancer) requestedExternalIPs(svc *v1.Service, r ipam.Request) []netip.Addr {
	has := slices.Clone(r.Held)
	for _, c := range r.Given {
		has = append(has, c.Address)
	}
	isCurrent := func(a netip.Addr) bool { return slices.Contains(has, a) }
	inPool := func(a netip.Addr) bool { _, ok := b.config.PoolOf(a); return ok }
	var out []netip.Addr
	for _, f := range r.Families {
		inFamily := func(a netip.Addr) bool { return a.Is4() == (f == ipam.IPv4) }
		// An allocated IP that is no longer in a pool stays requested, or the Service would lose
		// it.
		requested := slices.DeleteFunc(ExternalIPs(svc), func(a netip.Addr) bool { return !inFamily(a) || !inPool(a) && !isCurrent(a) })
		keepsOthers := r.Count == 0 && slices.ContainsFunc(has, inFamily) && !slices.ContainsFunc(requested, isCurrent)
		if !keepsOthers && slices.ContainsFunc(requested, inPool) {
			out = append(out, requested...)
		}
	}
	return out
}

// ExternalIPConflicts checks addresses, which are external IPs of svc. It returns a warning for
// each IP that is allocated to another Service, and then for each free pool IP that might be later.
func (b *Balancer) ExternalIPConflicts(svc *v1.Service, addresses []netip.Addr) []string {
	if len(addresses) == 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	requested := b.request(svc).Addresses
	var inUse, free []string
	for _, a := range addresses {
		holders := b.alloc.Holders(a)
		others := slices.DeleteFunc(slices.Clone(holders), func(key ipam.Key) bool { return key == KeyOf(svc) })
		switch pool, inPool := b.config.PoolOf(a); {
		case len(others) > 0:
			inUse = append(inUse, fmt.Sprintf("external IP %s is the address of %s", a, joinKeys(others)))
		case !inPool, len(holders) > 0, slices.Contains(requested, a):
		case withholdsExternalIPs(svc) && b.alloc.CanWithhold(a):
			free = append(free, fmt.Sprintf("external IP %s lies in pool %q, which skips it, unless another Service requests it or had it before", a, pool.Name))
		default:
			free = append(free, fmt.Sprintf("external IP %s lies in pool %q and may be given to another Service", a, pool.Name))
		}
	}
	return append(inUse, free...)
}

func joinKeys(keys []ipam.Key) string {
	out := make([]string, 0, len(keys))
	for _, key := range keys {
		out = append(out, string(key))
	}
	return strings.Join(out, ", ")
}
