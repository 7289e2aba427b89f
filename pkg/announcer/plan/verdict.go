package plan

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Verdict is the decision about one address. Verdicts share memory: whoever
// gets one must not change it.
type Verdict struct {
	Address  netip.Addr
	Services []string // namespace/name of all Services that hold the address, sorted
	Owner    string   // the Node that announces it by layer 2; empty: nobody
	Reason   Reason   // why this node announces it, or does not

	// StandIn is the Node that answers with the owner's MAC while the owner's
	// announcer is away (proxy ARP); empty if none does.
	StandIn    string            `json:",omitempty"`
	passedOver string            // a node that is away, and would be the owner if another could stand in
	ownerMACs  map[string]string // if this node stands in: the owner's MAC, by the name of the own link

	// OwnerLinks are the names of the owner's links for it, sorted; nil as long
	// as it has told none.
	OwnerLinks []string

	// NoSubnet: no candidate has the address in a subnet of its links, so the owner
	// announces it on the link of its default route. It is reached by whoever has a
	// route to it there.
	NoSubnet bool

	unannounced bool // one Service holds the address, and has it in Service.Unannounced

	// LostSubnet is set with NoSubnet if a member that has departed was in the
	// address's subnet. Clients most likely still look for the address there.
	LostSubnet netip.Prefix `json:",omitzero"`

	// Home is the sticky owner: the node that comes first among equally good candidates, if any.
	// HomeUnsuitable says why it is not the owner. The controller then makes
	// the owner the home, so that the address does not go back.
	Home           string `json:",omitempty"`
	HomeUnsuitable Reason `json:",omitempty"`

	DecidedBy Rule           `json:",omitempty"`
	Weights   map[string]int `json:"-"` // of the preferred candidates

	// Links are this node's links for the address, sorted by name. The list is empty if this node
	// can serve none of the Services: no link has a carrier, no endpoint is here (policy Local),
	// its announcer is passive, or the address may not be announced. Rank, labels, taints and
	// selectors do not empty it, because a node that loses by those still answers during the
	// hand-over. The owner has its links even if they are down: no candidate has a better one.
	Links []Link

	// Layer2 is how this node is to announce the address: what the
	// advertisements say that select this node, or, if none does, all that
	// match; of several the shortest refresh and the strictest conflict
	// detection. Interfaces is empty, Links is what came of them.
	Layer2 config.Layer2

	// Candidates are the nodes that could announce it, best first, the best
	// Ranked of them if there are more (Explain gives all). Eligible counts them all.
	Candidates []string
	Eligible   int

	// Behind has every candidate below the normal tier, with the reason, such as Settling or
	// LinkDown. While the home is Keeping, a settling node is in it only if it is in Candidates.
	Behind map[string]Reason

	// Excluded has at most Ranked of the nodes that are no candidates, sorted by name, each with
	// the first filter that it failed. LeftOut counts them all, by reason.
	Excluded []Exclusion
	LeftOut  map[Reason]int

	// Holders are the Services that hold the address, oldest first, and
	// whether the candidates are theirs.
	Holders []Holder

	// Unserved are those Overruled Services that the owner cannot serve, by namespace/name.
	Unserved []string `json:",omitempty"`

	// NextHopOf are the nodes that route via the address, sorted. They are candidates only if no healthy one is left.
	NextHopOf []string `json:",omitempty"`

	// Routed says how many nodes are to tell routers of the address, by the Service that
	// it is for; nil if none is. WithoutSession says how many of them report that they
	// have no BGP session; nil if none does.
	Routed         map[string]int
	WithoutSession map[string]int `json:",omitempty"`

	selection *selection // where the reason of any node can be looked up; nil without candidates
}

// Ranked is how many candidates a Verdict of Decide names at most, and how
// many excluded nodes.
const Ranked = 16

// Holder is a Service that holds an address.
type Holder struct {
	Service string // namespace/name

	// Reason is Honoured if every candidate passed for this Service.
	// Otherwise it says why the Service has no say in the election.
	Reason Reason
}

// Exclusion is a node that is no candidate for an address, and why.
type Exclusion struct {
	Node   string
	Reason Reason
}
