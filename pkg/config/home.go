package config

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// ConditionPlaced is the type of the condition that stores the homes of a
// Service's addresses, and HasHome is its only reason. Changing either is an API change.
const (
	ConditionPlaced = "ccm-baremetal.io/Placed"
	HasHome         = "HasHome"
)

// A Home is the node assigned to a layer 2 address. It announces the address unless another
// candidate ranks higher.
type Home struct {
	Address netip.Addr
	Node    string
}

// Homes lists the assigned nodes of one Service's addresses.
type Homes []Home

// ParseHomes parses the message of a Placed condition into addresses and their assigned nodes. It
// skips malformed parts.
func ParseHomes(message string) Homes {
	var homes Homes
	for _, h := range condition.HomesIn(message) {
		homes = append(homes, Home(h))
	}
	return homes
}

// String formats homes as the message of the Placed condition.
func (homes Homes) String() string {
	parts := make([]string, len(homes))
	for i, h := range homes {
		parts[i] = condition.Home(h).String()
	}
	return condition.Join(parts...)
}

// Of returns the name of the node assigned to address, or "" if there is none.
func (homes Homes) Of(address netip.Addr) string {
	for _, h := range homes {
		if h.Address == address {
			return h.Node
		}
	}
	return ""
}
