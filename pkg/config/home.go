package config

import (
	"net/netip"
	"strings"
)

// ConditionPlaced is the type of the condition that stores the homes of a
// Service's addresses, and HasHome is its only reason. Changing either, or the
// form of the message, is an API change.
const (
	ConditionPlaced = "ccm-baremetal.io/Placed"
	HasHome         = "HasHome"

	atHome = " has its home on "
)

// A Home is the node that announces an address by layer 2 whenever no other
// candidate is better.
type Home struct {
	Address netip.Addr
	Node    string
}

// Homes are those of one Service's addresses.
type Homes []Home

// ParseHomes reads the message of the condition Placed. It skips what it does
// not understand.
func ParseHomes(message string) Homes {
	var homes Homes
	for part := range strings.SplitSeq(message, partSeparator) {
		text, node, _ := strings.Cut(part, atHome)
		if address, err := netip.ParseAddr(text); err == nil && node != "" {
			homes = append(homes, Home{address, node})
		}
	}
	return homes
}

// String returns the message of the condition Placed.
func (homes Homes) String() string {
	parts := make([]string, len(homes))
	for i, h := range homes {
		parts[i] = h.Address.String() + atHome + h.Node
	}
	return strings.Join(parts, partSeparator)
}

// Of returns the home of an address, empty if it has none.
func (homes Homes) Of(address netip.Addr) string {
	for _, h := range homes {
		if h.Address == address {
			return h.Node
		}
	}
	return ""
}
