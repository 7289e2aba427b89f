package debugpage

import (
	"net/netip"
	"time"
)

// Datapath is the state of an announcer's nftables table.
type Datapath struct {
	Starting  bool        // it has not followed a pass yet, so nothing below is known
	Error     string      // why the kernel does not have all of it; empty: it has
	Behind    bool        // it has not followed the last pass yet
	Lingering []Lingering // in this node's segment, by address and node
	Gateways  []Gateway   // that this node has a link for
}

// Lingering is a node that finishes the connections of an address that it has given up.
type Lingering struct {
	Address netip.Addr
	Node    string
	Until   time.Time

	// Connections are those that are left. Only that node knows: nil on all others, and
	// before it has counted.
	Connections *int `json:",omitempty"`
}

// Gateway is a router by which replies leave.
type Gateway struct {
	Advertisement string
	Address       netip.Addr
	Link          string
	Unnumbered    bool // the link has no address of the family
}
