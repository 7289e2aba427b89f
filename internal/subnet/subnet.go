// Package subnet decides which subnet a pool with host parts uses, and when it follows the
// network to another one. It is pure. What the nodes' interfaces have and the stored State go
// in, and the next State and the resolved configuration come out. Read decide.go first.
//
// Host parts are resolved before any other code sees a pool. The leader asks all announcers for
// their subnets, and Decide chooses one. The accepted configuration then has plain addresses,
// which every release reads, and the user's text under a key that earlier releases skip. The
// voters and the verdict are stored beside the configuration, so a change of them changes no
// announcer's hash.
package subnet

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
)

// Subnet is a subnet in which an interface has an address. Announcers send it as JSON, so
// changing a name is an API change.
type Subnet struct {
	Interface string       `json:"interface"`
	Prefix    netip.Prefix `json:"prefix"`
	Preferred bool         `json:"preferred,omitempty"` // an address in it is not deprecated
	Virtual   bool         `json:"virtual,omitempty"`   // the interface leads to no other machine

	// wider is what the node has reported, if Survey.narrowedTo has replaced Prefix.
	wider netip.Prefix
}

// Report is what one announcer says of its node.
type Report struct {
	Node    string   `json:"node"`
	Subnets []Subnet `json:"subnets"`
}

// Interface is what the kernel has on one interface.
type Interface struct {
	Name      string
	Virtual   bool
	Addresses []Address      // without link-local ones
	OnLink    []netip.Prefix // the destinations of its routes without a gateway
}

// Address is an address of an interface.
type Address struct {
	Prefix     netip.Prefix // the address, with the length that it was configured with
	Deprecated bool         // its preferred lifetime is over (RFC 4862)
}

// Subnets returns the subnets of the interface, sorted. A subnet is preferred while any
// address in it is: temporary addresses (RFC 8981) are deprecated one after the other.
//
// A /128 counts only if the subnet has no other address. A router's advertisement deprecates the
// addresses of SLAAC at once, but a lease of DHCPv6 stays preferred until it is renewed.
func (i Interface) Subnets() []Subnet {
	preferred, notLeased := map[netip.Prefix]bool{}, map[netip.Prefix]bool{}
	for _, a := range i.Addresses {
		prefix := i.subnetOf(a.Prefix)
		preferred[prefix] = preferred[prefix] || !a.Deprecated
		if !a.Prefix.IsSingleIP() {
			notLeased[prefix] = notLeased[prefix] || !a.Deprecated
		}
	}
	maps.Copy(preferred, notLeased)
	var out []Subnet
	for prefix := range preferred {
		out = append(out, Subnet{Interface: i.Name, Prefix: prefix, Preferred: preferred[prefix], Virtual: i.Virtual})
	}
	slices.SortFunc(out, func(a, b Subnet) int { return a.Prefix.Compare(b.Prefix) })
	return out
}

// subnetOf returns the on-link route of an address. The address's own length may say nothing
// (RFC 5942): DHCPv6 gives a /128. It counts if a route agrees with it, or if there is no route.
func (i Interface) subnetOf(address netip.Prefix) netip.Prefix {
	routes := slices.DeleteFunc(slices.Clone(i.OnLink), func(route netip.Prefix) bool {
		return route.IsSingleIP() || !route.Contains(address.Addr())
	})
	if len(routes) == 0 || slices.Contains(routes, address.Masked()) {
		return address.Masked()
	}
	return slices.MaxFunc(routes, func(a, b netip.Prefix) int { return cmp.Compare(a.Bits(), b.Bits()) })
}
