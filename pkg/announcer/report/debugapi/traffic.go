package debugapi

import (
	"net/netip"
	"time"
)

// TrafficPath is where an announcer serves its Traffic. One or more address=A parameters limit the
// page to these addresses.
const TrafficPath = "/debug/traffic"

// Traffic contains the nftables traffic counters of one node. They are meaningless if the service
// proxy bypasses nftables; see serviceproxy.CountTraffic. Changing a field name is an API change.
type Traffic struct {
	Node       string
	NotCounted string `json:",omitempty"` // why traffic is not counted; if set, the rest is empty

	// Addresses is sorted. An address that is not listed has received no packet for at least
	// Period.
	Addresses []Arrivals
	Period    time.Duration
}

// Arrivals counts the packets that clients have sent to one address.
type Arrivals struct {
	Address        netip.Addr
	Packets, Bytes uint64        // Bytes includes the IP headers
	Idle           time.Duration // since the last packet
}
