package debugapi

import (
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
)

// Datapath is the state of an announcer's nftables rules.
type Datapath struct {
	Starting  bool        // the rules have not been reconciled yet, so the other fields are unknown
	Error     string      // the error of the last write, if any
	Behind    bool        // the rules do not reflect the last reconcile pass yet
	Lingering []Lingering // connection drains in this node's segment, by address and node
	Gateways  []Gateway   // the gateways for which this node has an interface

	LeftOut []LeftOut `json:",omitempty"` // sorted by part; the other parts work

	// ResetCauses lists why some draining connections are reset early on this node.
	ResetCauses []ResetCause `json:",omitempty"`

	AvoidsDeadNodes bool       `json:",omitempty"` // PartDeadNodes is enabled and installed
	RetriesSYNs     bool       `json:",omitempty"` // a client's SYN to a dead pod is retried immediately instead of just dropped
	StrictLoopback  bool       `json:",omitempty"` // rp_filter is 1 on lo, which prevents IPv4 SYN retries
	DeadNodes       []DeadNode `json:",omitempty"` // sorted by name
	ForwardingOff   []DeadNode `json:",omitempty"` // members with forwarding disabled, whose pods are avoided too; sorted by name

	// ProgramRuns is true if the tcx program precedes Cilium's or Calico's on every filtered interface.
	// Source ranges and connection draining then work without kube-proxy, unless their part is left out.
	ProgramRuns bool `json:",omitempty"`

	// ProgramError is why that program does not run on a node with Cilium, or with Calico in eBPF mode.
	ProgramError string `json:",omitempty"`
}

// DeadNode describes how the nftables rules handle a node that is dead or has IP forwarding
// disabled.
type DeadNode struct {
	Name     string
	State    decide.DeadState
	Services map[string]decide.Outcome // the Services with a ready endpoint on the node, by namespace/name
}

// Part is a group of nftables rules that works independently of the other groups. Changing a value
// is an API change.
type Part string

// The values of Part.
const (
	PartLingering   Part = "lingering"
	PartDeadNodes   Part = "dead nodes"
	PartRetries     Part = "SYN retries" // if kube-proxy has picked a dead node's pod
	PartPing        Part = "ping"
	PartClosedPorts Part = "closed ports"
	PartGateways    Part = "gateways"
	PartGatewayARP  Part = "ARP for gateways"         // on an interface without an IP
	PartGatewayICMP Part = "ICMP errors via gateways" // with the Service's address as their source
	PartEgress      Part = "egress"
	PartTraffic     Part = "traffic counters"

	PartSourceRanges Part = "source ranges"
	PartStrayProbes  Part = "stray probes" // which another node has routed on
)

// LeftOut is a part of the nftables rules that the kernel has rejected.
type LeftOut struct {
	Part  Part
	Cause string
}

// Lacks returns why the kernel rejected the given part of the nftables rules, or "" if it did not.
func (d *Datapath) Lacks(part Part) string {
	for _, l := range d.LeftOut {
		if l.Part == part {
			return l.Cause
		}
	}
	return ""
}

// ResetCause is a reason why draining connections are reset early, with its remedy.
type ResetCause struct{ Cause, Remedy string }

// String returns "cause; remedy".
func (c ResetCause) String() string { return c.Cause + "; " + c.Remedy }

// OnDeadNodes returns, for each dead node with a ready endpoint of service (namespace/name),
// whether the nftables rules keep new connections away from that node. d may be nil.
func (d *Datapath) OnDeadNodes(service string) (outcomes map[string]decide.Outcome) {
	if d == nil {
		return nil
	}
	for _, n := range d.DeadNodes {
		if outcome, has := n.Services[service]; has {
			if outcomes == nil {
				outcomes = map[string]decide.Outcome{}
			}
			outcomes[n.Name] = outcome
		}
	}
	return outcomes
}

// Lingering is a former owner that still serves the open connections of an address (connection
// draining).
type Lingering struct {
	Address netip.Addr
	Node    string
	Until   time.Time

	// Connections is the number of remaining connections. It is nil except on the draining node
	// itself, after its first count.
	Connections *int `json:",omitempty"`
}

// Gateway is a router through which replies to clients are sent.
type Gateway struct {
	Advertisement string
	Address       netip.Addr
	Link          string
	Unnumbered    bool // the interface has no IP in the gateway's family
}
