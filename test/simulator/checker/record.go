// Package checker verifies that a simulator run kept the manual's promises. Its only input is a
// record of the injected faults and of what clients observed, never the announcers' own decisions.
//
// Every move, and every 100 ms in which an address shows a symptom, is charged to a named
// exemption. An exemption applies to one fault, covers only the addresses that the fault affects,
// and has an allowance that is never renewed. If several exemptions apply to the same fault and
// outage, the largest allowance counts, not their sum. Anything left over is a finding. A finding
// that matches a known fault of the product is labelled with that fault's name.
package checker

import (
	"fmt"
	"math/bits"
	"time"
)

// SampleInterval is the time between two samples.
const SampleInterval = 100 * time.Millisecond

// The size of the largest cluster that a Sample can describe.
const (
	MaxNodes     = 8
	MaxAddresses = 6
)

// Run is the record of one simulation. Times count from its start.
type Run struct {
	Cluster
	Faults  []Fault
	Samples []Sample // sample i was taken at i*Every
	Moves   []Move   // in order
}

// Cluster describes the properties that are fixed during a run.
type Cluster struct {
	Nodes, Addresses []string // their names

	Announcers Set // the nodes that should run an announcer
	Workers    Set // the nodes that may own addresses
	Preferred  Set // the workers that the advertisement prefers
	Bystanders int // how many Nodes run no announcer

	BGP      bool // the workers advertise the addresses to a router, on side 0 of a partition
	NoLayer2 bool // no node responds to ARP or NDP for them

	Quorum    bool // membership.quorum is majority
	Hash      bool // there are no homes
	Gateway   bool // the clients' LAN has a gateway, on side 0 of a partition
	BareLinks bool // the client-facing interfaces have no IPs
	OnlyUDP   bool // no Service has a TCP port, so TCP probes are impossible

	Lossy      bool   // the network loses packets all the time
	Inspection bool   // the switch drops the answers of stand-ins
	Detection  string // the preset; empty: the default
	SlowGossip bool   // there are more than 32 Nodes

	Settle, StandIn time.Duration // as in the configuration
}

// Kind is a kind of fault.
type Kind string

// The kinds.
const (
	PowerOff       Kind = "power off"
	Shutdown       Kind = "shutdown" // Kubernetes stops cleanly, and the kernel still runs
	KubernetesDies Kind = "Kubernetes dies"
	Pause          Kind = "machine pauses"

	Crash   Kind = "announcer crashes"
	Restart Kind = "announcer restarts"
	Stall   Kind = "announcer stalls"

	Unplug             Kind = "unplugged"
	ServiceLinkDown    Kind = "service link down"
	ServiceLinkDeaf    Kind = "service link deaf"
	ManagementLinkDown Kind = "management link down"
	SwitchOff          Kind = "switch off"
	Partition          Kind = "partition"
	RouterRestart      Kind = "router restarts"

	BlockGossip Kind = "gossip blocked"
	BlockEcho   Kind = "echo blocked"
	BlockIP     Kind = "IP blocked"

	CutAPI    Kind = "API server cut"
	APIOutage Kind = "API server down"

	Drain          Kind = "drain"
	Cordon         Kind = "cordon" // without a drain
	Taint          Kind = "autoscaler's taint"
	NoNetwork      Kind = "NetworkUnavailable"
	ProxyUnhealthy Kind = "kube-proxy unhealthy"
	MoveEndpoints  Kind = "endpoints move"

	ForwardingOff Kind = "forwarding sysctls off"
	DropForwarded Kind = "forwarded packets dropped"
	Decoy         Kind = "SYNs fail, and no owner is to blame"
)

// A Fault is a failure that was injected into the cluster for a period.
type Fault struct {
	Kind        Kind
	Hits        Set
	From, Until time.Duration

	affects Set           // Hits, and the announcers that it left in a minority
	ended   time.Duration // Until, before that was extended until the node was back
}

// Sample is the cluster at one moment.
type Sample struct {
	Partitioned bool
	Far         Set // the nodes on side 1 of the partition

	OnLAN     Set // exchange frames with the clients of their side
	FreshLink Set // the client-facing interface regained its carrier under 5 s ago
	NoAddress Set // an interface has regained its carrier, but not yet its address
	Running   Set // the announcer is running and has synced

	NoPodNetwork Set // have booted, and have no routes to other nodes' pods yet

	API      Set // reach the API server
	Behind   Set // the announcer has missed a change in the API server
	NotReady Set

	RouterOff bool
	Drained   Set // have the drain annotation
	Leaving   Set // are drained by a cordon, or have the autoscaler's taint

	// By node:
	Gossip     [MaxNodes]Set // with which nodes gossip passes in both directions
	MissedNode [MaxNodes]Set // the announcers that have missed the last change of its Node

	Addresses [MaxAddresses]Address
}

// Address is the address of a Service at one moment.
type Address struct {
	Local      bool // externalTrafficPolicy
	Forwarders Set  // would serve a client
	Home       Set

	// The announcers that have missed the last change of its home, and of its endpoints.
	MissedHome, MissedEndpoints Set

	Announced bool // the condition is True
	Named     Set  // the owner that the condition names
	Conflict  bool // its reason is AddressConflict
	Unheard   bool // its reason is Unheard

	// What each client sees. The second is on side 1 during a partition, and else beside the first.
	Views [2]View

	Route Route
}

// A Route is the router's view of an address. The clients are spread over its next hops.
type Route struct {
	NextHops Set
	Avoided  Set // the nodes whose route has the graceful shutdown community
	Changes  int // how often the next hops have changed since the previous sample
	Changed  Set // the nodes that those changes added or removed

	ReadyPods Set // the nodes with a pod that the API server lists as ready
	Reported  NodeCount
}

// NodeCount is the number of advertising nodes in the Announced condition.
type NodeCount struct {
	Nodes    int
	MoreThan bool // the condition gives only a lower bound
}

func (c NodeCount) String() string {
	if c.MoreThan {
		return fmt.Sprint("more than ", c.Nodes)
	}
	return fmt.Sprint(c.Nodes)
}

func (c NodeCount) matches(nodes int) bool {
	if c.MoreThan {
		return nodes > c.Nodes
	}
	return nodes == c.Nodes
}

// A View is one client's observation of an address.
type View struct {
	Answers  Set // the nodes whose MACs were in the ARP replies
	Speakers Set // the nodes that sent the replies: owners or stand-ins
	Cached   Set // the node in its neighbour cache
}

// Move is a change of the first client's neighbour cache.
type Move struct {
	At       time.Duration
	Address  int
	From, To Set
}

// Set is a set of nodes, by their index in Cluster.Nodes.
type Set uint8

// Node returns the set of one node.
func Node(index int) Set { return 1 << index }

// Len returns the number of nodes.
func (s Set) Len() int { return bits.OnesCount8(uint8(s)) }

// Meets reports whether the two sets intersect.
func (s Set) Meets(other Set) bool { return s&other != 0 }

// all yields the indexes of the nodes.
func (s Set) all(yield func(int) bool) {
	for i := range MaxNodes {
		if s.Meets(Node(i)) && !yield(i) {
			return
		}
	}
}
