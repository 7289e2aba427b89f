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

// Survey is the result of querying every Node's announcer for its subnets once.
type Survey struct {
	Nodes []Node

	// Complete is false while more announcers may be about to respond, as during cluster startup. A
	// pool's first subnet is not chosen until then.
	Complete bool

	// Awaited describes the missing reports that still delay a pool's first subnet although the
	// survey is complete, with advice. It is empty if none are missing.
	Awaited string

	// Problem explains why no announcer responded, with advice. It is empty if any did.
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

// candidates maps each responding node to its subnets that match a selector. The boolean is true if
// the subnet is preferred (not deprecated) on that node.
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

// isFor reports whether the subnet belongs to family f and is larger than a single address.
func (s Subnet) isFor(f config.Family) bool {
	return s.Prefix.IsValid() && config.FamilyOf(s.Prefix.Addr()) == f && !s.Prefix.IsSingleIP()
}

// selects reports whether the node's subnet s matches selector. The zero selector matches the
// subnet of the node's IPv4 InternalIP or, for IPv6, a global subnet on the same interface as an
// InternalIP.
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

// interfacesWith returns the sorted names of the node's interfaces that match selector and are in
// the subnet prefix, even if it is deprecated.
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

// narrowedTo returns a copy of the survey in which every subnet that contains prefix is replaced by
// prefix. This keeps a pool in its subnet after the netmask is widened, since its addresses are
// still on the LAN.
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

// onInterfaces returns a copy of the survey that keeps only the subnets on the given interfaces,
// which are keyed by node name.
func (s Survey) onInterfaces(interfaces map[string][]string) Survey {
	return s.without(func(node string, subnet Subnet) bool { return !slices.Contains(interfaces[node], subnet.Interface) })
}

// withCarrier returns a copy of the survey without the subnets of unplugged interfaces.
func (s Survey) withCarrier() Survey {
	return s.without(func(_ string, subnet Subnet) bool { return subnet.Unplugged })
}

// without returns a copy of the survey that lacks the subnets for which omit returns true.
func (s Survey) without(omit func(node string, subnet Subnet) bool) Survey {
	s.Nodes = slices.Clone(s.Nodes)
	for i, n := range s.Nodes {
		s.Nodes[i].Subnets = slices.DeleteFunc(slices.Clone(n.Subnets), func(subnet Subnet) bool { return omit(n.Name, subnet) })
	}
	return s
}

// HasUnreportedSubnet reports whether the survey may have missed a subnet: some Node did not respond,
// and its InternalIPs are outside all reported subnets.
func (s Survey) HasUnreportedSubnet() bool {
	var reported []Subnet
	for _, n := range s.Nodes {
		reported = append(reported, n.Subnets...)
	}
	return slices.ContainsFunc(s.Nodes, func(n Node) bool {
		return !n.Answered && len(n.Addresses) > 0 && !slices.ContainsFunc(reported, n.hasAddressIn)
	})
}

// nodesWithAny returns the nodes with at least one candidate subnet that is not deprecated.
func (c candidates) nodesWithAny() []string {
	var out []string
	for node := range c {
		if len(c.preferredBy([]string{node}, 1)) > 0 {
			out = append(out, node)
		}
	}
	return out
}

// preferredBy returns the subnets that are preferred (not deprecated) on atLeast or more of the
// given nodes, sorted.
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

// describe formats the non-deprecated subnets of family f that satisfy wanted, as in "10.0.0.0/24
// on eth0". It lists at most five, and returns "none" if there are none.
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
