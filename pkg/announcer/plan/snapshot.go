package plan

import (
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Snapshot contains all inputs of the election, as seen from one node. Package selfstate builds a
// new Snapshot for every reconcile pass, and it must not be modified afterwards.
type Snapshot struct {
	Node     string // the Node that this announcer runs on
	Self     Standing
	Config   config.Config
	Services []Service
	Nodes    []Node
	Members  []Member // the live announcers including this one, and the members that are Away

	// Departed lists the former members whose Node still exists, so that their MACs and subnets are
	// still recognized. To find out whether a node is down, call Presence.
	Departed []Member

	// Absent records why each former member left, sorted by name.
	Absent []Absence

	// Awaited is set only just after this announcer has started. It lists the nodes whose announcer
	// has not been seen yet, but which may still be serving clients. They remain the homes of their
	// addresses. A node with Links also remains the owner, like a member that is Away.
	Awaited []Member

	// Unaware maps an address to a member that has won it but does not announce it, because the
	// member cannot reach the API server. The election then prefers the next candidate.
	Unaware map[netip.Addr]string `json:",omitempty"`

	// Left lists the Nodes whose announcer shut down cleanly and has not returned.
	Left []string

	// Links lists the local interfaces that can be used for announcements.
	Links []Link

	// Isolated is true if there are other members, but no authenticated packet has arrived from any
	// of them for half a second (longer with slower gossip). This node may then soon declare
	// members dead that are only unreachable from here. Call Confidence instead of reading this
	// field.
	Isolated bool

	// InDoubt is true if many members may be about to join or leave at once: half of the nodes do
	// not respond to ICMP pings, no member responds to a gossip ping, or this node is rejoining.
	// Call Confidence instead of reading this field.
	InDoubt bool `json:",omitempty"`

	// Gossip contains the timing of the running gossip. It cannot be derived from Config and Nodes,
	// because the gossip keeps the timing that it started with.
	Gossip GossipTimes `json:"-"`

	// Reserved lists the API server's endpoints. Like Node IPs, they are never announced, even if a
	// Service's status lists them.
	Reserved []netip.Addr

	// NextHops lists the gateways of this node's routes that are assumed to be routers. This node
	// never announces them. The list is not gossiped, and may differ between nodes. A gateway that
	// is an established Service IP is in Link.RoutesVia instead.
	NextHops []netip.Addr

	// OwnSubnets lists the subnets of this node's own IPs. It does not affect the election.
	OwnSubnets []netip.Prefix

	// Returns counts how often a member has rejoined that was alive all along, as after a
	// partition.
	Returns int

	Arrival Arrival

	// WithoutKeptRoutes makes drained nodes withdraw all their BGP routes, even the only route of a
	// Service with policy Local. The plugin sets it to find the routes that outlast an eviction.
	// Announcers never set it.
	WithoutKeptRoutes bool `json:"-"`
}

// GossipTimes contains the latencies of this node's gossip for the current membership.
type GossipTimes struct {
	// Detection is the longest time until all members have declared a stalled announcer dead.
	Detection time.Duration

	// Spread is how long a member's update needs to reach all others. It is zero where updates
	// are sent to each member directly.
	Spread time.Duration
}

// Arrival describes how the other members regarded this node when this process joined, and since
// then. It affects only the length of the node's settling (hold-down).
type Arrival struct {
	Preceded bool // another member had already settled when this process first saw it
	Resumed  bool // the node was Held when this process started, and the previous process had settled
	Covered  bool // other members have confirmed that they would stand in for the node
	Deaths   int  // how often other members have declared the node dead
}

// Service contains the fields that the announcer needs from a Service that it manages, as
// determined by type, class and annotations.
type Service struct {
	Namespace, Name string
	Created         time.Time
	Labels          map[string]string
	Addresses       []netip.Addr // from status.loadBalancer.ingress, in order
	Allocated       bool         // the controller's condition ccm-baremetal.io/Allocated is True
	Deleting        bool
	Local           bool // externalTrafficPolicy: Local
	Endpoints       Endpoints
	Homes           config.Homes `json:",omitempty"` // assigned nodes, from the condition ccm-baremetal.io/Placed

	// Parting is true if the Service was edited and is no longer compatible with the Services that
	// share its address. KeptNextHops lists the addresses that it keeps although nodes route via
	// them. The controller records both in the Allocated condition.
	Parting      bool         `json:",omitempty"`
	KeptNextHops []netip.Addr `json:",omitempty"`

	// Joined has the Service's position among the namespaces that share an address, if it was not the
	// first; see condition.Confirmation.Joined.
	Joined map[netip.Addr]int `json:",omitempty"`

	// Unannounced lists the addresses that the controller has marked as never announced; see
	// condition.MarkUnannounced.
	Unannounced []netip.Addr `json:",omitempty"`

	// The next fields do not affect the election. They determine which ports the nftables rules
	// reject, and whether a TCP SYN probe can test the Service.
	Ports      []Port `json:",omitempty"`
	Restricted bool   `json:",omitempty"` // the service proxy limits its clients by source ranges
	Affinity   bool   `json:",omitempty"` // sessionAffinity: ClientIP

	// Closed lists the addresses at which the Service serves nobody, because it has no source range
	// of their family. They are announced as usual, and the nftables rules reject its ports there.
	Closed []netip.Addr `json:",omitempty"`

	// Exposure is nil if the Service has no external IP, node port or source range.
	Exposure *Exposure `json:"-"`

	// ClusterIP is used only by a node to test its own data path.
	ClusterIP netip.Addr `json:"-"`

	// Bypass is nil unless the Service is Restricted and has a TCP node port.
	Bypass *Bypass `json:"-"`

	// HostNetwork is true if every endpoint has an IP of its Node. See NeedsForwarding.
	HostNetwork bool `json:",omitempty"`

	StayWithPod bool  `json:",omitempty"` // see config.AnnotationStayWithPod
	Egress      bool  `json:",omitempty"` // see config.AnnotationEgress
	Pods        []Pod `json:",omitempty"` // only with Egress; sorted by address
}

// Endpoints lists the nodes on which a Service has endpoints. Each list is sorted and free of
// duplicates.
type Endpoints struct {
	Ready       []string // nodes with a ready endpoint
	Terminating []string // nodes with an endpoint that still serves while terminating
	Nodeless    bool     // there is a usable endpoint that names no node

	// Hinted is true if an endpoint has topology hints, so that nodes may forward to different
	// pods. It does not affect the election.
	Hinted bool `json:",omitempty"`
}

// Node contains the fields that the announcer needs from a Node object.
type Node struct {
	Name               string
	Labels             map[string]string
	Addresses          []netip.Addr
	Taints             []string // keys
	Deleting           bool
	NetworkUnavailable bool

	// Drain is true if the Node has the drain annotation, which requests that its addresses move
	// away. The node's own announcer reacts by gossiping that it is draining.
	Drain bool

	Cordoned bool `json:",omitempty"` // spec.unschedulable

	Ready bool // condition Ready is True
}

// Member is an announcer in the gossip membership, and the state that it publishes. Each node
// evaluates its own timers, interfaces and history, and gossips the result. Other nodes never
// compute that state, so all nodes elect from the same inputs and no clocks are compared.
type Member struct {
	Name     string
	Rules    int  // the newest version of election.Rules that the member supports
	Passive  bool // the member is still starting, and is not a candidate
	Draining bool // the member is giving up its addresses, and is only a last resort
	Standing

	// Away is true if the announcer is down but its node still responds to pings. The member keeps
	// its last rank, and another node stands in for it by proxy ARP. Away is observed locally, not
	// gossiped.
	Away bool

	// NoEcho is true if the node does not respond to pings, so that only gossip can detect its
	// failure. It is also observed locally.
	NoEcho bool

	Stopped bool // the announcer has reported that it is exiting while its node stays up
	Ending  bool `json:",omitempty"` // the announcer drains because it is exiting; affects no owner

	// Config is the hash of the member's active configuration, or empty if it has not been
	// gossiped. It is used only for diagnostics.
	Config string

	// Links lists the member's interfaces. It is nil until they have been gossiped, and the member
	// is then assumed to have a suitable interface.
	Links []Link

	// Silence is the extra time for which the member may be unreachable while its bond fails over.
	Silence time.Duration `json:",omitzero"`

	// Claims is a hash of the addresses that the member announces. It does not affect the election.
	Claims Digest `json:"-"`
}

// Exiting reports whether m's announcer has begun to shut down, whether or not its node keeps its
// addresses.
func (m Member) Exiting() bool { return m.Stopped || m.Ending }

// NoAPIAfter is how long the API server must be unreachable before a node reports it. The delay
// keeps a restarted watch from counting as an outage.
const NoAPIAfter = 5 * time.Second

// Standing is a node's assessment of its own health. It depends on timers and on the node's
// history, so only the node itself can compute it, in package selfstate.
type Standing struct {
	Settling bool // hold-down: the node returned recently, so other nodes are preferred
	Stale    bool // the node cannot reach the API server while others can, so its data may be outdated

	// Keeping is true if the node is settling but, for lack of a better node, already serves all
	// addresses whose home it is. For these addresses it ranks as if it had settled.
	Keeping bool `json:",omitempty"`

	// Booted is true for the settling time after a boot, or on a new Node, because the pod network may
	// not be up yet. The node then advertises by BGP only the addresses that no healthy node does. It
	// does not affect the layer 2 election, but is also set without BGP, because a drain waits for it.
	Booted bool `json:",omitempty"`

	// NoAPI is true if the node has not reached the API server for NoAPIAfter. It does not affect
	// the rank directly, but a node becomes Stale only while most other nodes have API server
	// access.
	NoAPI bool

	// Stranded is true if the node can reach neither a gateway nor the API server, or could not a
	// moment ago. Clients may then still reach the members that this node has lost. It is not
	// gossiped.
	Stranded bool `json:",omitempty"`

	// NoSession is true if the node has BGP peers, but has had no session with any of them for a
	// while. The node keeps trying, and keeps its rank. But the route of a Local Service is not left
	// to it if it, or the alternative, is drained.
	NoSession bool `json:",omitempty"`

	// LostSessions contains each peer and IP family for which the node has had no session for a
	// while. It affects only reports, and no rank or route.
	LostSessions PeerFamilies `json:",omitempty"`

	// SysctlsOff is true if sysctls disable IP forwarding wherever the node would serve. It does
	// not affect the rank directly, but a node becomes ForwardingOff only while another node does
	// not have SysctlsOff.
	SysctlsOff bool `json:",omitempty"`

	// Proxy is the state of the node's kube-proxy. It does not affect the rank directly, but a node
	// whose kube-proxy has exited becomes DataPathDown only while another node's kube-proxy
	// responds.
	Proxy ProxyState `json:",omitempty"`

	// ForwardingFault is a text for users that names the sysctls that block some of the node's
	// traffic, or describes the failure that a probing peer has seen. It is not gossiped.
	ForwardingFault string `json:",omitempty"`

	// Unfit is the reason why the node cannot serve: NodeNotReady, NetworkUnavailable,
	// DataPathDown, ForwardingOff or, for layer 2 only, NoQuorum or NotForwarding. It is empty for
	// a healthy node.
	Unfit Reason
}

// Link is a network interface that can be used for announcements: an Ethernet interface that has
// its own MAC and is not loopback, NOARP or enslaved.
type Link struct {
	Name     string
	Index    int
	MAC      string         // as net.HardwareAddr prints it
	Up       bool           // administratively up with a carrier; after a carrier loss, only once it is back for 5 s
	Prefixes []netip.Prefix // the subnets of the interface's addresses and of its routes without a gateway
	NodeIP   bool           // has the Node's first InternalIP
	Default  bool           // has a default route
	Metric   int            // the lowest metric of its routes

	// Recovering is true if the carrier is back but the interface is not Up yet. It passes frames,
	// but ranks as down. It is set only for local interfaces.
	Recovering bool `json:",omitempty"`

	// RoutesVia lists the established Service IPs that the node's routes use as next hops. The node
	// announces them, on any interface, only if no other node can.
	RoutesVia []netip.Addr `json:",omitempty"`

	// PortMACs lists the other MACs of a bond's ports, which some bonding modes use as source MACs.
	PortMACs []string `json:",omitempty"`

	// Silence is how long a bond may keep using a dead port. Failovers changes whenever switches
	// must relearn the interface's MAC. Both are set only for local interfaces.
	Silence   time.Duration `json:",omitzero"`
	Failovers int           `json:",omitzero"`

	// Address is the node's own IP on the interface, which other nodes can ping. It is set only for
	// local interfaces that have an IP.
	Address netip.Addr `json:",omitzero"`

	// ForwardingOff names the sysctls that prevent forwarding of the packets that arrive on the
	// interface. It is set only for local interfaces.
	ForwardingOff Sysctls `json:",omitzero"`

	Findings
}

// HasCarrier reports whether the interface passes frames, even if the election still treats it as
// down.
func (l Link) HasCarrier() bool { return l.Up || l.Recovering }
