package plan

import "net/netip"

// Backends lists the managed Services that have an endpoint on a given set of nodes. It is not part
// of a Snapshot, because endpoint IPs change constantly and no election depends on them.
type Backends struct {
	Services []Backed // sorted by name

	// Elsewhere contains the endpoint IPs on those nodes that an EndpointSlice of any Service also
	// lists on a different node.
	Elsewhere map[netip.Addr]bool
}

// Backed is a Service with all its endpoints.
type Backed struct {
	Name      string // namespace/name
	Addresses []netip.Addr
	Ports     []Port
	Endpoints []Endpoint
	Local     bool // externalTrafficPolicy: Local
	Affinity  bool // sessionAffinity: ClientIP
	OptedOut  bool // by config.AnnotationMarkDeadPods
}

// Endpoint is an address in an EndpointSlice.
type Endpoint struct {
	Address  netip.Addr
	Node     string // empty if the slice names no node
	Ready    bool
	Selected bool     // the endpoint is a pod that matches the Service's selector
	TCPPort  uint16   // one of the endpoint's TCP ports; 0 if the slice has none
	ForZones []string // topology hints
}
