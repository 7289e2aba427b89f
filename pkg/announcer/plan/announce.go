package plan

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Announcement is the instruction that a layer 2 speaker receives for one address.
type Announcement struct {
	Address netip.Addr
	Links   []Link // the local interfaces to use; never empty

	Action Action `json:",omitempty"`

	// Successor is the new owner's progress during a Yield. Unless it is Pending, the speaker stops
	// after 2 s.
	Successor Succession `json:",omitempty"`

	// Home is the node that keeps the address if two nodes announce it. If Home is empty or is
	// neither of the two, the election hash decides.
	Home string `json:",omitempty"`

	// OwnerMACs is set if this node stands in for the owner (proxy ARP). It maps each local
	// interface name to the MAC to respond with.
	OwnerMACs map[string]string `json:",omitempty"`

	// Known is true if clients already have the owner's MAC, so that a stand-in starts without
	// gratuitous ARP.
	Known bool `json:",omitempty"`

	// Returns changes when members have rejoined. The speaker then repeats its gratuitous ARP or
	// NDP once.
	Returns int

	// Members lists the live members, unless the confidence is Sure. If the speaker has left the
	// address to a node and that node rejoins, the speaker probes for the address immediately.
	Members []string

	// Departed lists the former members, if the confidence is Sure. A former member that probes for
	// or announces the address is behind a partition, and does not take part in a handover.
	Departed []string `json:",omitempty"`

	// Dissenters lists the live members that announce a different set of addresses than this node
	// expects. It omits members that report having no API server access.
	Dissenters []string `json:",omitempty"`

	// Agreement and ConfiguredOn identify frames that come from another program on a node rather
	// than from its announcer. ConfiguredOn lists the nodes that have the address on an interface,
	// unless their announcer claims it too. Both are set only if this node is elected to announce
	// the address.
	Agreement    Agreement `json:"-"`
	ConfiguredOn []string  `json:",omitempty"`

	// OwnFault is true if members are unreachable because this node's own management interface is
	// down. Any host that responds may then be an announcer that this node has never seen.
	OwnFault bool `json:",omitempty"`

	// Unplugged lists the nodes that have reported a lost carrier on their management interface.
	// The speaker does not leave the address to them even if they respond.
	Unplugged []string `json:",omitempty"`

	// First is true if the address had no owner before, so a speaker with conflict detection probes
	// for it first. It is false in a failover or handover, where the former owner would reply to
	// the probe.
	First bool

	// Unannounced is true if the controller chose the address and no node has ever announced it.
	// Unlike First, it survives moves and restarts. A foreign host that already uses the address
	// may keep it.
	Unannounced bool `json:",omitempty"`

	// Isolated is true if this node can reach none of several other announcers, or if all of them
	// have shut down cleanly. It then yields to any node that announces the address, regardless of
	// rank.
	Isolated bool `json:",omitempty"`

	// Peers maps the MACs of the other current and former members to their node names. A response
	// from such a MAC around a change of owner is not a conflict.
	Peers map[string]string

	Layer2 config.Layer2
}

// A Briefing is the information about the other announcers that a speaker needs. It is computed
// once per reconcile pass and shared by all addresses.
type Briefing struct {
	Confidence Confidence
	Dissenters []string // see the function Dissenters

	// Isolated has the same meaning as Announcement.Isolated.
	Isolated bool

	node        string                // this node
	unplugged   bool                  // see Announcement.OwnFault
	successions map[string]Succession // by member
	common      Announcement          // the fields that are equal for all addresses

	agreement  Agreement
	configured map[netip.Addr][]string // see configuredAddresses
}

// Brief summarizes the state of the other announcers for use in Announcements. verdicts must be the
// election results for s.
func Brief(verdicts []Verdict, s Snapshot) Briefing {
	b := Briefing{Confidence: s.Confidence(), node: s.Node, successions: successions(verdicts, s.Members)}
	sure := b.Confidence == Sure
	allOthersLeft := sure && len(s.Members) == 1 && len(s.Left) > 0
	b.Isolated = b.Confidence.HearsNobody() || allOthersLeft
	b.Dissenters = dissenters(b.successions, s)
	b.unplugged = !sure && s.Unplugged()
	b.configured = configuredAddresses(verdicts, s)
	if sure && !b.Isolated {
		b.agreement = agreement(s, b.successions)
	}

	b.common = Announcement{
		Returns:    s.Returns,
		Dissenters: s.withAPI(slices.Clone(b.Dissenters)),
		Unplugged:  s.OthersUnplugged(),
		Peers:      memberMACs(s),
	}
	if sure {
		for i := range s.Departed {
			b.common.Departed = append(b.common.Departed, s.Departed[i].Name)
		}
	} else {
		b.common.Members = liveNames(s.Members)
	}
	return b
}

// Successor returns whether, according to gossip, the node elected to announce v's address has
// taken it over. It returns Untold if the elected node is the local node.
func (b *Briefing) Successor(v *Verdict) Succession {
	if v.Answerer() == b.node {
		return Untold
	}
	return b.successions[v.Answerer()]
}

// Announcement builds the speaker's instruction to perform action for v's address, filled in from
// the election result v and from b.
func (b *Briefing) Announcement(v *Verdict, action Action) Announcement {
	a := b.common
	a.Action = action
	a.Address = v.Address
	a.Links = v.Links
	a.Layer2 = v.Layer2
	a.Home = v.Home
	a.Unannounced = v.unannounced && len(v.Services) == 1
	a.Successor = b.Successor(v)
	if action.StandsIn() {
		a.OwnerMACs = v.ownerMACs
	}
	if v.Answerer() == b.node {
		a.Isolated = b.Isolated
		a.OwnFault = b.unplugged
		a.Agreement = b.agreement
		a.ConfiguredOn = b.configured[v.Address]
	}
	return a
}

// liveNames returns the names of the members whose announcer is running.
func liveNames(members []Member) (names []string) {
	for i := range members {
		if !members[i].Away {
			names = append(names, members[i].Name)
		}
	}
	return names
}

// Answerer returns the name of the node that is to respond to ARP and NDP for the address: the
// stand-in (proxy ARP) if there is one, and otherwise the owner.
func (v *Verdict) Answerer() string { return cmp.Or(v.StandIn, v.Owner) }

// Owns reports whether this node announces the address as its owner, that is, it is neither handing
// the address over nor doing proxy ARP for another node.
func (a Announcement) Owns() bool { return a.Action != Yield && a.OwnerMACs == nil }

// memberMACs maps the interface MACs of the other members to their node names. It includes former
// members, because a node that was declared dead may still respond to ARP.
func memberMACs(s Snapshot) map[string]string {
	out := map[string]string{}
	for _, l := range s.Links {
		for node, mac := range l.Unplugged {
			out[mac] = node
		}
	}
	for _, members := range [][]Member{s.Departed, s.Members} {
		for _, m := range members {
			for _, l := range m.Links {
				if m.Name == s.Node || l.MAC == "" {
					continue
				}
				out[l.MAC] = m.Name
				for _, port := range l.PortMACs {
					out[port] = m.Name
				}
			}
		}
	}
	return out
}
