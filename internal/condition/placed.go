package condition

import (
	"net/netip"
	"strings"
)

const atHome = " has its home on "

// A Home is the assigned node of an IP. That node announces the IP on layer 2 unless another
// candidate ranks higher.
type Home struct {
	Address netip.Addr
	Node    string
}

// String formats h as a part of a Placed message.
func (h Home) String() string { return h.Address.String() + atHome + h.Node }

// HomesIn parses a Placed message and returns each IP with its assigned node.
func HomesIn(message string) []Home {
	var homes []Home
	for part := range strings.SplitSeq(message, separator) {
		text, node, _ := strings.Cut(part, atHome)
		if address, err := netip.ParseAddr(text); err == nil && node != "" {
			homes = append(homes, Home{address, node})
		}
	}
	return homes
}
