package debugapi

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// HostLink is the host configuration of an interface that can be used for announcements.
type HostLink struct {
	Name string
	MTU  int // bytes

	// ReversePath is the effective rp_filter, the greater of net.ipv4.conf.all.rp_filter and the
	// interface's value: 0 is off, 1 strict, 2 loose, and -1 unknown.
	ReversePath int

	NoIPv4 bool `json:",omitempty"` // the interface has no IPv4 address

	// NeighbourLimit4 and NeighbourLimit6 are gc_thresh3 for IPv4 and IPv6: the maximum size of the
	// neighbour table, which all interfaces share. Zero means unknown.
	NeighbourLimit4 int `json:",omitempty"`
	NeighbourLimit6 int `json:",omitempty"`

	Kind      string         `json:",omitempty"` // the type in ip link, such as bond or bridge; device for a plain NIC
	Addresses []netip.Addr   `json:",omitempty"` // excluding link-local addresses
	Sysctls   map[Sysctl]int `json:",omitempty"` // the readable sysctls that apply to the interface

	// DefaultRoutes lists the families that have a default route in the host's main table, on any
	// interface.
	DefaultRoutes []config.Family `json:",omitempty"`
}

// Detailed reports whether an announcer has described the interface. It is false for the placeholder
// of an interface that was not reported.
func (l HostLink) Detailed() bool { return l.Kind != "" }

// Sysctl is the name of a kernel setting, without its path and interface. Changing a value is an
// API change.
type Sysctl string

// The sysctls that affect whether a host can serve traffic, in addition to HostLink.ReversePath and
// plan.Link.ForwardingOff.
const (
	AcceptRA      Sysctl = "accept_ra"
	BridgeFilter4 Sysctl = "bridge-nf-call-iptables"  // bridges only
	BridgeFilter6 Sysctl = "bridge-nf-call-ip6tables" // bridges only
)

// BridgeFilterOf returns the bridge-nf-call sysctl for the IP family of address.
func BridgeFilterOf(address netip.Addr) Sysctl {
	if address.Is4() {
		return BridgeFilter4
	}
	return BridgeFilter6
}

// Conntrack is the size of a node's conntrack table. It is zero if the size is not known.
type Conntrack struct {
	Entries, Limit int

	// FullAtFault is true if the table was full when the node's current forwarding fault began.
	FullAtFault bool `json:",omitempty"`
}

// Full reports whether the conntrack table is within 5 % of its limit. Entries expire constantly,
// so an overflowing table may be slightly below the limit.
func (c Conntrack) Full() bool { return c.Limit > 0 && c.Entries >= c.Limit-c.Limit/20 }

// Interfaces returns the names of all network interfaces of the node, whether or not they can be
// used for announcements.
func (p Plan) Interfaces() []string {
	names := slices.Sorted(maps.Keys(p.LeftOut))
	for _, l := range p.World.Links {
		names = append(names, l.Name)
	}
	return names
}
