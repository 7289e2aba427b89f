package plan

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Verdict is the election result for one address. Verdicts share memory and must not be modified.
type Verdict struct {
	Address  netip.Addr
	Services []string // namespace/name of all Services that use the address, sorted
	Owner    string   // the node elected for layer 2; empty if there is none
	Reason   Reason   // why this node does or does not announce the address

	// StandIn is the node that responds with the owner's MAC (proxy ARP) while the owner's
	// announcer is down. It is empty otherwise.
	StandIn    string            `json:",omitempty"`
	passedOver string            // a node that is Away, and would be the owner if it had a stand-in
	ownerMACs  map[string]string // if this node stands in: the owner's MAC by local interface name

	// OwnerLinks lists the names of the owner's interfaces for the address, sorted. It is nil until
	// the owner has gossiped its interfaces.
	OwnerLinks []string

	// NoSubnet is true if no candidate has an interface in the address's subnet. The owner then
	// announces the address on its default route's interface, and clients need a route to reach it
	// there.
	NoSubnet bool

	unannounced bool // see NeverAnnounced

	// LostSubnet is the address's subnet, if NoSubnet is set and a former member was in that
	// subnet. Clients most likely still look for the address there.
	LostSubnet netip.Prefix `json:",omitzero"`

	// Home is the address's assigned node, if any, which wins among equally good candidates.
	// HomeUnsuitable is the reason why the home is not the owner. The controller then makes the
	// owner the new home, so that the address does not move back.
	Home           string `json:",omitempty"`
	HomeUnsuitable Reason `json:",omitempty"`

	DecidedBy Rule           `json:",omitempty"`
	Weights   map[string]int `json:"-"` // the weights of the preferred candidates

	// Links lists this node's interfaces for the address, sorted by name. It is empty if this node
	// can serve none of the Services: no interface has a carrier, there is no local endpoint
	// (policy Local), the announcer is passive, or the address must not be announced. Rank, labels,
	// taints and selectors do not empty it, because a node that loses for these reasons still
	// responds during the handover. On the owner it includes interfaces that are down, since no
	// candidate has a working interface then.
	Links []Link

	// Layer2 contains this node's settings for announcing the address. They are merged from the
	// matching advertisements that select this node or, if none does, from all matching
	// advertisements. The shortest refresh interval and the strictest conflict detection win.
	// Layer2.Interfaces is empty, because it has been resolved into Links.
	Layer2 config.Layer2

	// Candidates lists the nodes that could announce the address, best first. Decide truncates it
	// to Ranked entries, and Explain does not. Eligible is the total number of candidates.
	Candidates []string
	Eligible   int

	// Behind maps each candidate below the normal health tier to the reason, such as Settling or
	// LinkDown. While the home is Keeping, settling nodes are included only if they are in
	// Candidates.
	Behind map[string]Reason

	// Excluded lists up to Ranked of the nodes that are not candidates, sorted by name, each with
	// the first filter that it failed. LeftOut counts all excluded nodes by reason.
	Excluded []Exclusion
	LeftOut  map[Reason]int

	// Holders lists the Services that use the address, oldest first, and whether the election
	// considered each of them.
	Holders []Holder

	// Unserved lists the Overruled Services that the owner cannot serve, as namespace/name.
	Unserved []string `json:",omitempty"`

	// NextHopOf lists the nodes that route via the address, sorted. They are candidates only if
	// there is no other healthy candidate.
	NextHopOf []string `json:",omitempty"`

	// Routed is, by Service, the number of nodes that should advertise the address by BGP.
	// WithoutSession is how many of these nodes have no session for the address's family with any peer
	// that should get it. Each map is nil if all its counts are zero.
	Routed         map[string]int
	WithoutSession map[string]int `json:",omitempty"`

	selection *selection // has the reason for every node; nil if there was no election
}

// NeverAnnounced reports whether one of the address's Services lists it in Service.Unannounced. A
// Service that joins a shared address does not list it.
func (v *Verdict) NeverAnnounced() bool { return v.unannounced }

// Ranked is the maximum length of Candidates and of Excluded in a Verdict from Decide.
const Ranked = 16

// Holder is a Service to which an address is allocated.
type Holder struct {
	Service string // namespace/name

	// Reason is Honoured if every candidate can serve this Service. Otherwise it is the reason why
	// the election ignored the Service.
	Reason Reason
}

// Exclusion is a node that is not a candidate for an address, with the reason.
type Exclusion struct {
	Node   string
	Reason Reason
}
