package decide

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// AddressType is the type of a Node's address.
type AddressType string

// The address types, as in Node.status.addresses.
const (
	InternalIP AddressType = "InternalIP"
	ExternalIP AddressType = "ExternalIP"
)

// An Address is an address of a Node.
type Address struct {
	Type AddressType
	Addr netip.Addr
}

// AddressInputs contains the inputs for choosing a Node's addresses.
type AddressInputs struct {
	Provided   []netip.Addr // from the kubelet's --node-ip, in order
	Known      []netip.Addr // from the inventory or the BareMetalHost
	Current    []Address    // from the Node's status
	ServiceIPs []netip.Addr // the IPs in Current that are known to be allocated to Services
}

// Addresses returns the distinct addresses that a Node should have, most important first. The
// kubelet's --node-ip addresses always come first, in order. They are followed by f.Known or, if
// none of these is usable, by the Node's current addresses. Excluded addresses are omitted. A Node
// never gains an IP from a pool, but keeps one that it already has unless it is a Service IP.
func Addresses(f AddressInputs, c config.Config) []Address {
	var out []Address
	add := func(a Address) {
		if !slices.ContainsFunc(out, func(b Address) bool { return a.Addr == b.Addr }) {
			out = append(out, a)
		}
	}
	for _, addr := range f.Provided {
		add(Address{InternalIP, addr})
	}
	known := 0
	for _, addr := range f.Known {
		if kind, ok := kindOf(addr, len(f.Provided) > 0, c.Nodes); ok && f.possible(addr, c) {
			known++
			add(Address{kind, addr})
		}
	}
	for _, a := range f.Current {
		if known == 0 && f.possible(a.Addr, c) {
			add(a)
		}
	}
	return out
}

// possible reports whether addr, which is not from --node-ip, may be listed as a Node address. An
// excluded IP may not. A pool IP may only if the Node already has it, because dropping it would
// make it available to Services. The exception is an IP that is allocated to a Service: the kubelet
// found it on an interface and mistook it for the Node's.
func (f AddressInputs) possible(addr netip.Addr, c config.Config) bool {
	if Excluded(addr, c) {
		return false
	}
	if _, pooled := c.PoolOf(addr); !pooled {
		return true
	}
	has := slices.ContainsFunc(f.Current, func(a Address) bool { return a.Addr == addr })
	return has && !slices.Contains(f.ServiceIPs, addr)
}

// Excluded reports whether addr can never be a Node address, because it is in
// nodes.excludeAddresses or in a special-purpose range.
func Excluded(addr netip.Addr, c config.Config) bool {
	return config.SpecialPurpose(addr) != "" ||
		slices.ContainsFunc(c.Nodes.Exclude, func(r netipx.IPRange) bool { return r.Contains(addr) })
}

// kindOf classifies addr as InternalIP or ExternalIP by the CIDRs in n. It returns false if CIDRs
// are configured and none matches. Without CIDRs, addr is an InternalIP unless the kubelet has
// --node-ip (provided), because the framework then drops all other InternalIPs.
func kindOf(addr netip.Addr, provided bool, n config.Nodes) (AddressType, bool) {
	in := func(prefixes []netip.Prefix) bool {
		return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(addr) })
	}
	switch {
	case in(n.ExternalCIDRs):
		return ExternalIP, true
	case in(n.InternalCIDRs):
		return InternalIP, true
	case len(n.InternalCIDRs)+len(n.ExternalCIDRs) > 0:
		return "", false
	case provided:
		return ExternalIP, true
	}
	return InternalIP, true
}
