package plan

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Port is a port that a Service declares.
type Port struct {
	Protocol uint8 // IP protocol number
	Number   uint16
}

// The values of Port.Protocol.
const (
	TCP  uint8 = 6
	UDP  uint8 = 17
	SCTP uint8 = 132
)

// TCPPorts returns the Service's TCP port numbers in declaration order.
func (s *Service) TCPPorts() []uint16 {
	var out []uint16
	for _, p := range s.Ports {
		if p.Protocol == TCP {
			out = append(out, p.Number)
		}
	}
	return out
}

// Exposure describes where else than at its Addresses a Service is reached, and by which clients. It
// does not affect the election.
type Exposure struct {
	ExternalIPs []netip.Addr
	NodePorts   []Port // without the health check port

	// Admitted has sorted ranges for each family in which the nftables rules admit only some clients.
	// An empty list admits nobody.
	Admitted map[config.Family][]netip.Prefix
}

// Admits returns e.Admitted[family], and false if the family admits everybody. e may be nil.
func (e *Exposure) Admits(family config.Family) (ranges []netip.Prefix, filtered bool) {
	if e != nil {
		ranges, filtered = e.Admitted[family]
	}
	return ranges, filtered
}

// Pod is one address of a pod that a Service selects, ready or not.
type Pod struct {
	Address netip.Addr
	Node    string
}

// layer2Eligible returns the indices of the nodes whose local endpoints qualify them for the layer
// 2 election. With StayWithPod, terminating endpoints qualify like ready endpoints.
func (h holder) layer2Eligible() []int {
	if h.StayWithPod {
		return h.serving
	}
	return h.endpointNodes
}

// Serving returns, for each verdict, the nodes that receive client traffic for its address: the
// layer 2 owner and the nodes that advertise the address by BGP. verdicts must be the election
// results for s. Each list is sorted, and lists may share memory.
func Serving(s Snapshot, verdicts []Verdict) [][]string {
	out := make([][]string, len(verdicts))
	var v *view       // built only if an address uses BGP
	var last []string // the previous list, which is reused if the next is equal
	for i := range verdicts {
		d := &verdicts[i]
		var nodes []string
		if d.Owner != "" {
			nodes = append(nodes, d.Owner)
		}
		if d.Routed != nil {
			if v == nil {
				v = newView(s, 0)
			}
			nodes = union(nodes, v.routingNodes(d))
		}
		if !sameList(nodes, last) && !slices.Equal(nodes, last) {
			last = nodes
		}
		out[i] = last
	}
	return out
}

// routingNodes returns the sorted names of the nodes that advertise d's address by BGP for any of
// its Services. If the address is shared and a Service has externalTrafficPolicy Local, the list
// may include nodes that do not advertise it.
func (v *view) routingNodes(d *Verdict) []string {
	pool, _ := v.config.PoolOf(d.Address)
	var out []string
	for _, h := range v.byAddress[d.Address].holders {
		if d.Routed[h.key] == 0 {
			continue
		}
		c, _ := v.possibleAdvertisers(h, pool.Name, config.FamilyOf(d.Address))
		if c.names == nil {
			c.names = slices.Grow(c.names, len(c.best))
			for _, index := range c.best {
				c.names = append(c.names, v.names[index])
			}
		}
		out = union(out, c.names)
	}
	return out
}

// union returns the sorted union of two sorted lists. It returns b itself if a adds nothing.
func union(a, b []string) []string {
	isNew := func(name string) bool {
		_, found := slices.BinarySearch(b, name)
		return !found
	}
	if sameList(a, b) || !slices.ContainsFunc(a, isNew) {
		return b
	}
	return sortedUnique(slices.Concat(a, b))
}

// GatewayLink returns the interface in links through which a node reaches an advertisement's
// gateway. Among the interfaces that the layer 2 settings select, it prefers the interface in the
// gateway's subnet. It returns false if the settings select none.
func GatewayLink(links []Link, how config.Layer2, gateway netip.Addr) (Link, bool) {
	chosen := chooseLinks(links, gateway, []config.Layer2{how})
	if len(chosen) == 0 {
		return Link{}, false
	}
	return slices.MinFunc(chosen, preference(gateway)), true
}
