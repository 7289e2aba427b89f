package subnet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Survey is the result of asking the announcers of all Nodes once.
type Survey struct {
	Nodes []Node

	// Complete is false while more announcers may be about to answer, as when a cluster
	// starts. A first choice waits for them.
	Complete bool

	// Awaited says which reports a pool's first subnet still waits for although the survey is
	// complete, and what to do. It is empty if there are none.
	Awaited string

	// Problem says why no announcer has answered, and what to do. It is empty if one has.
	Problem string
}

// Node is a Node, and the report of its announcer.
type Node struct {
	Name      string
	Addresses []netip.Addr // its InternalIPs
	Answered  bool
	Subnets   []Subnet
}

// globalUnicast is the default of subnet.within for IPv6. It leaves out unique local addresses.
var globalUnicast = netip.MustParsePrefix("2000::/3")

// candidates are the subnets that a selector allows, by the nodes that have answered. The
// value tells whether the subnet is preferred on that node.
type candidates map[string]map[netip.Prefix]bool

func (s Survey) candidates(f config.Family, selector config.SubnetSelector) candidates {
	out := candidates{}
	for _, n := range s.Nodes {
		if !n.Answered {
			continue
		}
		out[n.Name] = map[netip.Prefix]bool{}
		for _, subnet := range n.Subnets {
			if subnet.isFor(f) && n.selects(selector, subnet) {
				out[n.Name][subnet.Prefix] = out[n.Name][subnet.Prefix] || subnet.Preferred
			}
		}
	}
	return out
}

// isFor tells whether the subnet is of a family, and has room for other hosts.
func (s Subnet) isFor(f config.Family) bool {
	return s.Prefix.IsValid() && config.FamilyOf(s.Prefix.Addr()) == f && !s.Prefix.IsSingleIP()
}

// selects tells whether a selector allows one of the node's subnets.
func (n Node) selects(selector config.SubnetSelector, s Subnet) bool {
	switch {
	case !allowsPrefix(selector, s.Prefix):
		return false
	case selector.Interface != "":
		return allowsInterface(selector, s.Interface)
	case selector.Within.IsValid():
		return !s.Virtual
	case s.Prefix.Addr().Is4() && slices.ContainsFunc(n.Addresses, netip.Addr.Is4):
		return n.hasAddressIn(s)
	}
	return slices.ContainsFunc(n.Subnets, func(other Subnet) bool { return other.Interface == s.Interface && n.hasAddressIn(other) })
}

func allowsPrefix(selector config.SubnetSelector, prefix netip.Prefix) bool {
	within := selector.Within
	if !within.IsValid() && prefix.Addr().Is6() {
		within = globalUnicast
	}
	return !within.IsValid() || encloses(within, prefix)
}

func allowsInterface(selector config.SubnetSelector, name string) bool {
	matches, _ := path.Match(selector.Interface, name) // config has checked the pattern
	return matches || selector.Interface == ""
}

func (n Node) hasAddressIn(s Subnet) bool {
	return slices.ContainsFunc(n.Addresses, cmp.Or(s.wider, s.Prefix).Contains)
}

func encloses(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// interfacesWith returns the selected interfaces that have a subnet, preferred or not, sorted.
func (n Node) interfacesWith(prefix netip.Prefix, selector config.SubnetSelector) []string {
	var out []string
	for _, s := range n.Subnets {
		if s.Prefix == prefix && n.selects(selector, s) {
			out = append(out, s.Interface)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// narrowedTo returns the survey with a pool's subnet in place of each that contains it. After a
// netmask was widened, the pool's addresses are still in the LAN.
func (s Survey) narrowedTo(prefix netip.Prefix) Survey {
	s.Nodes = slices.Clone(s.Nodes)
	for i, n := range s.Nodes {
		subnets := slices.Clone(n.Subnets)
		for j, reported := range subnets {
			if encloses(reported.Prefix, prefix) {
				subnets[j].Prefix = prefix
				subnets[j].wider = reported.Prefix
			}
		}
		s.Nodes[i].Subnets = subnets
	}
	return s
}

// onInterfaces returns the survey with only the subnets of some interfaces, given by node.
func (s Survey) onInterfaces(interfaces map[string][]string) Survey {
	s.Nodes = slices.Clone(s.Nodes)
	for i, n := range s.Nodes {
		s.Nodes[i].Subnets = slices.DeleteFunc(slices.Clone(n.Subnets), func(subnet Subnet) bool {
			return !slices.Contains(interfaces[n.Name], subnet.Interface)
		})
	}
	return s
}

// HasSilentSubnet tells whether a Node that has not answered lies outside all reported subnets.
func (s Survey) HasSilentSubnet() bool {
	var reported []Subnet
	for _, n := range s.Nodes {
		reported = append(reported, n.Subnets...)
	}
	return slices.ContainsFunc(s.Nodes, func(n Node) bool {
		return !n.Answered && len(n.Addresses) > 0 && !slices.ContainsFunc(reported, n.hasAddressIn)
	})
}

// nodesWithAny returns the nodes that have a preferred subnet.
func (c candidates) nodesWithAny() []string {
	var out []string
	for node := range c {
		if len(c.preferredBy([]string{node}, 1)) > 0 {
			out = append(out, node)
		}
	}
	return out
}

// preferredBy returns the subnets that are preferred on at least so many of some nodes, sorted.
func (c candidates) preferredBy(nodes []string, atLeast int) []netip.Prefix {
	counts := map[netip.Prefix]int{}
	for _, node := range nodes {
		for prefix, preferred := range c[node] {
			if preferred {
				counts[prefix]++
			}
		}
	}
	maps.DeleteFunc(counts, func(_ netip.Prefix, count int) bool { return count < atLeast })
	return slices.SortedFunc(maps.Keys(counts), netip.Prefix.Compare)
}

// describe names the subnets of a family that pass a test, each with its interface.
func (s Survey) describe(f config.Family, wanted func(Subnet) bool) string {
	const maxNamed = 5
	var texts []string
	for _, n := range s.Nodes {
		for _, subnet := range n.Subnets {
			if subnet.isFor(f) && subnet.Preferred && wanted(subnet) {
				texts = append(texts, fmt.Sprintf("%s on %s", subnet.Prefix, subnet.Interface))
			}
		}
	}
	slices.Sort(texts)
	texts = slices.Compact(texts)
	switch {
	case len(texts) == 0:
		return "none"
	case len(texts) > maxNamed:
		texts = append(texts[:maxNamed], "more")
	}
	return strings.Join(texts, ", ")
}
