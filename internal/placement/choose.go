package placement

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Node is the state of a node according to Kubernetes. Whether its announcer is running does not
// affect placement.
type Node struct {
	Name   string
	Labels map[string]string

	// A node with any of these flags set is not chosen as a new home.
	Lost      bool // not Ready, out of service or being deleted: its IPs' new owners become their homes
	Drained   bool // its IPs are reassigned to the least loaded nodes
	NoNetwork bool // NetworkUnavailable is true: it remains the home of its IPs
}

// choose returns the home (assigned node) for one IP of s, or "" if the IP gets no home.
func (t *Table) choose(s Service, address netip.Addr) string {
	if t.config.Placement != config.PlaceSpread {
		return ""
	}
	all := t.holders[address]
	candidates := t.scopeOf(s, address)
	home := all.home()
	switch {
	case candidates == nil:
		return "" // the address is not announced by layer 2
	case home != "":
		// The home stays, unless a rule below replaces it.
	case len(all) > 1 || slices.Contains(s.Ingress, address):
		// The IP is in use without a home, so its owner was elected by hash. The hash winner among
		// all selected nodes is either that owner or not a candidate, so making it the home moves
		// no traffic.
		home, _ = election.Owner(candidates.selected, hashedBy(s, address))
	default:
		return t.leastLoaded(candidates.best, s, address) // the address is new
	}

	r := all.report()
	owner, ownerSelected := candidates.nodes[r.Owner]
	homeNode, homeSelected := candidates.nodes[home]
	ownerMayBeHome := ownerSelected && !owner.Drained
	homeMustMove := homeNode.Drained && candidates.takesNewHomes
	switch {
	case r.Unsuitable == home && ownerMayBeHome:
		// The announcers found the home unsuitable and elected another node.
		return r.Owner
	case !homeSelected || homeNode.Lost:
		if ownerMayBeHome && !owner.Lost {
			return r.Owner
		}
	case homeMustMove && all.deciding().service == s.Key: // other Services on the IP copy the choice
		return t.leastLoaded(candidates.best, s, address)
	}
	return home
}

// hashedBy returns the IP whose hash elected the node that currently announces address. That is
// address itself, except for a dual-stack Service that our announcers have not reported yet, and
// which therefore comes from another product. MetalLB uses the same hash, but announces both
// families from the winner for the Service's first IP.
func hashedBy(s Service, address netip.Addr) netip.Addr {
	if len(s.Reports) == 0 && dualStack(s.Ingress) {
		return s.Ingress[0]
	}
	return address
}

// dualStack reports whether addresses contains exactly one IPv4 and one IPv6 address.
func dualStack(addresses []netip.Addr) bool {
	return len(addresses) == 2 && addresses[0].Is4() != addresses[1].Is4()
}

// leastLoaded picks a home for address from nodes. It prefers the node with the fewest other IPs of
// s in the same family, then the node that is home to the fewest IPs overall. The election hash
// breaks ties.
func (t *Table) leastLoaded(nodes []string, s Service, address netip.Addr) string {
	siblings := map[string]int{}
	for _, a := range s.Addresses {
		if a == address || a.Is4() != address.Is4() {
			continue
		}
		home := t.holders[a].home()
		siblings[home]++
		if owner := s.Reports[a].Owner; owner != home {
			siblings[owner]++
		}
	}
	nodes = cheapest(nodes, func(node string) int { return siblings[node] })
	nodes = cheapest(nodes, func(node string) int { return t.load[node] })
	home, _ := election.Owner(nodes, address)
	return home
}

// cheapest returns the nodes with the smallest cost.
func cheapest(nodes []string, cost func(node string) int) []string {
	out, smallest := make([]string, 0, len(nodes)), 0
	for i, node := range nodes {
		c := cost(node)
		if i == 0 || c < smallest {
			out, smallest = out[:0], c
		}
		if c == smallest {
			out = append(out, node)
		}
	}
	return out
}

// scope contains the nodes that a set of layer 2 advertisements selects.
type scope struct {
	selected      []string
	nodes         map[string]Node // the selected nodes, by name
	takesNewHomes bool            // at least one selected node is healthy
	best          []string        // the most preferred of the healthy nodes, or of all if none is healthy
}

// scopeOf returns the nodes selected by the layer 2 advertisements that apply to one IP of s, or
// nil if none applies. An IP outside all pools matches every advertisement's pool list.
func (t *Table) scopeOf(s Service, address netip.Addr) *scope {
	pool, _ := t.config.PoolOf(address)
	var matching []int
	for i, ad := range t.config.Advertisements {
		if ad.Layer2 != nil && ad.Selects(pool.Name, s.Labels) {
			matching = append(matching, i)
		}
	}
	if len(matching) == 0 {
		return nil
	}
	key := fmt.Sprint(matching)
	if t.scopes[key] == nil {
		t.scopes[key] = t.newScope(matching)
	}
	return t.scopes[key]
}

func (t *Table) newScope(advertisements []int) *scope {
	candidates, weights := &scope{nodes: map[string]Node{}}, map[string]int{}
	for _, n := range t.nodes {
		weight, selected := t.weight(n, advertisements)
		if !selected {
			continue
		}
		candidates.selected = append(candidates.selected, n.Name)
		candidates.nodes[n.Name] = n
		weights[n.Name] = weight
		healthy := !n.Lost && !n.Drained && !n.NoNetwork
		if healthy {
			candidates.best = append(candidates.best, n.Name)
			candidates.takesNewHomes = true
		}
	}
	if !candidates.takesNewHomes { // as in a new cluster without a pod network
		candidates.best = candidates.selected
	}
	candidates.best = cheapest(candidates.best, func(node string) int { return -weights[node] })
	return candidates
}

// weight sums the preference weights that the advertisements with the given indices assign to n,
// and reports whether any of them selects n.
func (t *Table) weight(n Node, advertisements []int) (sum int, selected bool) {
	if n.Labels["kubernetes.io/os"] == "windows" || t.config.ExcludeLabel.Excludes(n.Labels) {
		return 0, false
	}
	for _, i := range advertisements {
		if ad := &t.config.Advertisements[i]; ad.NodeSelector.Matches(n.Labels) {
			sum += ad.Layer2.Weight(n.Labels)
			selected = true
		}
	}
	return sum, selected
}
