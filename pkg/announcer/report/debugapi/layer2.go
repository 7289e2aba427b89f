package debugapi

import (
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// Layer2 contains the counters and the state of the layer 2 speaker.
type Layer2 struct {
	Frames    map[string]Frames // by protocol: arp, ndp
	Links     []Layer2Link
	Conflicts []Conflict
	Withheld  []Withheld
}

// Frames counts the frames of one protocol since the start.
type Frames struct {
	Requests   uint64 // requests received for announced addresses
	Replies    uint64 // replies sent
	Unsent     uint64 // frames that the kernel refused to send
	Gratuitous uint64 // gratuitous ARP or unsolicited neighbour advertisements
	Probes     uint64
	Foreign    uint64            // frames in which another host claimed one of our addresses
	Dropped    map[string]uint64 // frames that passed the socket filter but were ignored, by cause
}

// Layer2Link is the state of an interface on which addresses are announced.
type Layer2Link struct {
	Name     string
	Open     bool   // all required sockets are open
	Errors   uint64 // failures to open, read or send
	Overflow uint64 // frames that the kernel dropped because the receive buffer was full

	// Broadcasts counts the ARP broadcasts received since the speaker started ARP on the interface.
	// Filtered counts the broadcasts that the socket filter dropped because their target is not
	// near an announced address. NDP has no such counters, because only frames for joined multicast
	// groups arrive.
	Broadcasts, Filtered uint64

	// Deaf is true if no broadcast has arrived for half an hour, so requests may not be arriving
	// either.
	Deaf bool
}

// ConflictCause is the kind of host that also responds for a Service IP. Changing a value is an API
// change.
type ConflictCause string

// The values of ConflictCause.
const (
	// ForeignStation is a host that is not a node of this cluster.
	ForeignStation ConflictCause = "ForeignStation"

	// KernelAnswers means that a member responds although its announcer does not claim the address,
	// so the responses come from its kernel. kube-proxy in IPVS mode without strictARP causes this.
	KernelAnswers ConflictCause = "KernelAnswers"

	// MemberAnnounces means that another member's announcer still acts as the owner, long after any
	// change of owner.
	MemberAnnounces ConflictCause = "MemberAnnounces"

	// OtherProgram means that a node sends gratuitous ARP or NDP although no announcer there claims
	// the address. The sender is another program, such as kube-vip.
	OtherProgram ConflictCause = "OtherProgram"
)

// Conflict describes another host that responds to ARP or NDP for a Service IP on an interface.
type Conflict struct {
	Address netip.Addr
	Link    string
	MAC     string
	Node    string // the node with that MAC; empty for a host outside the cluster
	Cause   ConflictCause
	Since   time.Time
	Refused bool // the conflict keeps the address from being announced on the interface

	// Spared is set with Refused if no node has ever announced the address. A new owner of any
	// other address may refuse it too, until the former owner has confirmed the move.
	Spared bool `json:",omitempty"`
}

// Withheld is an address that should be announced on an interface but is not, because the speaker
// is still probing for it or another host has replied.
type Withheld struct {
	Address netip.Addr
	Link    string
	MAC     string // the host that replied; empty if none has
	Node    string // the node with that MAC; empty for a host outside the cluster
	Since   time.Time
}

// Describe formats the conflict for the message of the Announced condition. owner is the node that
// detected it.
func (c Conflict) Describe(owner string) string {
	return condition.Conflict{
		Address: c.Address, Owner: owner, Link: c.Link, MAC: c.MAC,
		Node: c.Node, ByAnnouncer: c.Cause == MemberAnnounces, ByProgram: c.Cause == OtherProgram, Withheld: c.Spared,
	}.String()
}
