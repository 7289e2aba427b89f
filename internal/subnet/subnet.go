// Package subnet chooses the subnet for a pool with host parts (addresses without a network
// prefix), and decides when the pool follows a renumbered network. It does no I/O: from the nodes'
// subnets and the stored State, it computes the next State and the resolved configuration. Start
// with decide.go.
//
// Host parts are resolved before any other code sees a pool. The leader queries all announcers for
// their subnets, and Decide chooses among them. The accepted configuration then lists plain
// addresses, which every release can read, and keeps the user's text under a key that older
// releases skip. The voters and the verdict are stored separately, so changing them does not change
// the configuration's hash.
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
	Preferred bool         `json:"preferred,omitempty"` // at least one address in it is not deprecated
	Virtual   bool         `json:"virtual,omitempty"`   // the interface connects to no other host

	// Unplugged is true if the interface has no carrier.
	Unplugged bool `json:"unplugged,omitempty"`

	// wider is the prefix that the node reported, if Survey.narrowedTo has replaced Prefix.
	wider netip.Prefix
}

// Report lists the subnets of one announcer's node.
type Report struct {
	Node    string   `json:"node"`
	Subnets []Subnet `json:"subnets"`
}

// Interface contains the addresses and on-link routes of a network interface.
type Interface struct {
	Name      string
	Virtual   bool
	Unplugged bool           // it has no carrier
	Addresses []Address      // excluding link-local addresses
	OnLink    []netip.Prefix // the destinations of its routes without a gateway
}

// Address is an address of an interface.
type Address struct {
	Prefix     netip.Prefix // the address with its configured prefix length
	Deprecated bool         // its preferred lifetime has expired (RFC 4862)
}

// Subnets returns the interface's subnets, sorted. A subnet is preferred as long as any address in
// it is, because temporary addresses (RFC 8981) are deprecated one after another.
//
// A /128 counts only if the subnet has no other address. A router advertisement deprecates SLAAC
// addresses at once, but a DHCPv6 lease stays preferred until it is renewed.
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
		out = append(out, Subnet{Interface: i.Name, Prefix: prefix, Preferred: preferred[prefix], Virtual: i.Virtual, Unplugged: i.Unplugged})
	}
	slices.SortFunc(out, func(a, b Subnet) int { return a.Prefix.Compare(b.Prefix) })
	return out
}

// subnetOf returns the subnet of an interface address. That is the address's own prefix if an
// on-link route equals it or no route contains the address, and otherwise the longest matching
// on-link route. The prefix length alone is unreliable (RFC 5942): DHCPv6 assigns a /128.
func (i Interface) subnetOf(address netip.Prefix) netip.Prefix {
	routes := slices.DeleteFunc(slices.Clone(i.OnLink), func(route netip.Prefix) bool {
		return route.IsSingleIP() || !route.Contains(address.Addr())
	})
	if len(routes) == 0 || slices.Contains(routes, address.Masked()) {
		return address.Masked()
	}
	return slices.MaxFunc(routes, func(a, b netip.Prefix) int { return cmp.Compare(a.Bits(), b.Bits()) })
}
