package plan

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Port is a port that a Service declares.
type Port struct {
	Protocol uint8 // as in an IP header
	Number   uint16
}

// The protocols that a Port can have.
const (
	TCP  uint8 = 6
	UDP  uint8 = 17
	SCTP uint8 = 132
)

// TCPPorts returns the numbers of the Service's TCP ports, in their order.
func (s *Service) TCPPorts() []uint16 {
	var out []uint16
	for _, p := range s.Ports {
		if p.Protocol == TCP {
			out = append(out, p.Number)
		}
	}
	return out
}

// Pod is one address of a pod that a Service selects, ready or not.
type Pod struct {
	Address netip.Addr
	Node    string
}

// layer2Eligible returns the nodes whose endpoints count in a layer 2 election.
func (h holder) layer2Eligible(rules int) []int {
	if h.StayWithPod && rules >= stayWithPodRules {
		return h.serving
	}
	return h.endpointNodes
}

// Serving returns the nodes at which clients' packets arrive, for each of the verdicts
// that were decided from s: the owner, and those that tell routers of the address. Each
// list is sorted, and lists may share memory.
func Serving(s Snapshot, verdicts []Verdict) [][]string {
	out := make([][]string, len(verdicts))
	var v *view       // built only if an address is routed
	var last []string // the list of the address before, which equal lists share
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

// routingNodes returns the nodes that advertise an address for any of its Services, sorted. If
// Services share the address with policy Local, the list may have nodes that do not advertise it.
func (v *view) routingNodes(d *Verdict) []string {
	pool, _ := v.config.PoolOf(d.Address)
	var out []string
	for _, h := range v.held[d.Address].by {
		if d.Routed[h.key] == 0 {
			continue
		}
		c, _ := v.possibleAdvertisers(h, pool.Name, config.FamilyOf(d.Address))
		if c.names == nil {
			for _, index := range c.best {
				c.names = append(c.names, v.names[index])
			}
		}
		out = union(out, c.names)
	}
	return out
}

// union returns the names of two sorted lists, sorted. It returns b itself if a adds nothing.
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

// Selects tells whether an advertisement is for a Service's address in a pool. An empty
// name stands for an address in no pool.
//
// Deprecated: use config.Advertisement.Selects.
func Selects(a config.Advertisement, s *Service, pool string) bool {
	return a.Selects(pool, s.Labels)
}

// GatewayLink returns the one among a node's links on which an advertisement's gateway is:
// the link in its subnet, or else the first that the advertisement would announce on.
func GatewayLink(links []Link, how config.Layer2, gateway netip.Addr) (Link, bool) {
	chosen := chooseLinks(links, gateway, []config.Layer2{how}, election.Rules)
	if len(chosen) == 0 {
		return Link{}, false
	}
	return slices.MinFunc(chosen, preference(gateway, election.Rules)), true
}
