package balancer

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/routegain"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A RouteLeak is an IP in use that would be in no pool after an edit, and be sent to a BGP router
// that does not get it now. That happens because every advertisement covers an IP without a pool,
// such as the advertisement of a public pool after a private pool has shrunk.
//
// An IP that an earlier edit took out of all pools may still follow its last pool to a new router.
type RouteLeak struct {
	Address netip.Addr
	Service ipam.Key // a Service that keeps the IP
	Peer    string   // the name of the first peer with a new router
}

// String formats l for a list in a message.
func (l RouteLeak) String() string {
	return fmt.Sprintf("%s (%s) to peer %q", l.Address, l.Service, l.Peer)
}

// RouteLeaks returns the leaks that replacing the configuration before with after would cause if
// every Service kept its IPs, as it does while no service controller runs.
func (s Snapshot) RouteLeaks(before, after config.Config) []RouteLeak {
	return s.routeLeaks(before, after, collect(s.Services, confirmedIPs), nil)
}

// routeLeaks returns the leaks among the IPs in use, sorted by address. It omits an IP that all of
// its Services would give up, according to released.
func (s Snapshot) routeLeaks(before, after config.Config, inUse serviceIPs, released map[holding]Fate) []RouteLeak {
	leftOver := s.holdersOf(inUse)
	maps.DeleteFunc(leftOver, func(address netip.Addr, _ []*v1.Service) bool {
		_, isInPool := after.PoolOf(address)
		return isInPool
	})
	if len(leftOver) == 0 {
		return nil
	}
	nodes := labelsOf(s.Nodes)
	edit := routegain.New(before, after, nodes, nodes)
	var leaks []RouteLeak
	for address, holders := range leftOver {
		had := labelsOf(holders)
		keepers := slices.DeleteFunc(holders, func(svc *v1.Service) bool { return released[holding{KeyOf(svc), address}] != "" })
		gains := edit.Gains(address, had, labelsOf(keepers))
		if _, wasInPool := before.PoolOf(address); !wasInPool {
			gains = withoutIntended(gains, address, keepers)
		}
		for _, svc := range keepers {
			if i := slices.IndexFunc(gains, func(r routegain.Route) bool { return r.Advertisement.Selects("", svc.Labels) }); i >= 0 {
				leaks = append(leaks, RouteLeak{Address: address, Service: KeyOf(svc), Peer: gains[i].Peer.Name})
				break
			}
		}
	}
	slices.SortFunc(leaks, func(a, b RouteLeak) int { return a.Address.Compare(b.Address) })
	return leaks
}

func labelsOf[T metav1.Object](objects []T) (labels []routegain.Labels) {
	for _, o := range objects {
		labels = append(labels, o.GetLabels())
	}
	return labels
}

// withoutIntended removes the routes whose advertisement is meant for address, and all other routes to
// the routers that then get it from a Node.
func withoutIntended(gains []routegain.Route, address netip.Addr, holders []*v1.Service) []routegain.Route {
	var served []*config.Peer
	var others []routegain.Route
	for _, r := range gains {
		if !isMeantFor(*r.Advertisement, address, holders) {
			others = append(others, r)
		} else if r.HasNode {
			served = append(served, r.Peer)
		}
	}
	return slices.DeleteFunc(others, func(r routegain.Route) bool {
		return slices.ContainsFunc(served, func(p *config.Peer) bool { return p.SameRouter(*r.Peer) })
	})
}

// isMeantFor reports whether ad would select address, which is in no pool, even if the IP were still
// in its last pool. If no Allocated condition names that pool, only an advertisement for all pools
// does.
func isMeantFor(ad config.Advertisement, address netip.Addr, holders []*v1.Service) bool {
	return slices.ContainsFunc(holders, func(svc *v1.Service) bool {
		coversPool := len(ad.Pools) == 0 || slices.Contains(ad.Pools, lastPool(svc, address))
		return coversPool && ad.ServiceSelector.Matches(svc.Labels)
	})
}

// lastPool returns the pool that address came from according to the Allocated condition of svc, or
// "".
func lastPool(svc *v1.Service, address netip.Addr) string {
	allocated := Allocated(svc)
	if allocated == nil {
		return ""
	}
	for _, c := range condition.Confirmed(allocated.Message) {
		if c.Address == address {
			return c.Pool
		}
	}
	return ""
}
