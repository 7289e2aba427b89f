package decide

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// MaxChain is the maximum number of nodes through which a packet is relayed. Each node decrements
// its TTL.
const MaxChain = 16

// Table is the desired state of one node's nftables rules and policy routes.
type Table struct {
	config.Datapath
	Entries []Entry      // sorted by address
	Own     []netip.Addr // at most one node IP per family; pings to Service IPs are redirected to it
	Links   []string     // the interfaces on which clients' packets arrive
	HasIPv4 bool         // a Service has an IPv4 address, or may get one from a pool
	Lingers bool         // connection draining is on for a Service IP

	CiliumReplacesKubeProxy bool // if the node runs Cilium at all; see serviceproxy.CiliumReplacesKubeProxy

	// RelayLink is the interface that receives IPv4 packets relayed by other nodes. ClientLink is an
	// interface in another network that leads to IPv4 clients. Either is empty if there is none.
	RelayLink, ClientLink string

	// Unrelayable lists the address families in which no node that takes over an IP can relay
	// packets to this node. It is only reported, and changes no rule.
	Unrelayable []config.Family

	Gateways     []Gateway     // sorted by number
	DefaultLinks []string      // the Links with a default route, which a gateway replaces for egress
	Numbers      int           // the highest gateway number on any node
	StandInTime  time.Duration // how long this node may keep its IPs while its announcer is down

	AllowsEgress bool                      // at least one pool allows egress
	Egress       map[netip.Addr]netip.Addr // the SNAT address of each local pod with egress
	Exits        map[netip.Addr][]string   // the egress interfaces of each SNAT address

	Cluster  []netip.Addr // IPs of Nodes and the API server; exempt from egress, counting and Filters
	NodeMACs [][6]byte    // MACs of the nodes' interfaces; exempt from counting and Filters

	Filters map[config.Family]*Filter // for each family in which a Service limits its clients

	Dead []Target // from Avoidance.Targets; Want leaves it empty
}

// Entry is the nftables state for one Service IP on one node.
//
// A node relays a TCP packet whose connection is not in its conntrack table. The nodes that may
// have the connection form a relay chain, sorted by name. A packet from a client goes to First, and
// an already relayed packet goes to Next. Next's name always sorts after this node's, so no packet
// can loop, even if the nodes disagree about the chain.
//
// Cilium resets an unknown connection instead of relaying it further. With Cilium, First is therefore
// the latest former owner.
type Entry struct {
	Address  netip.Addr
	Ports    []plan.Port
	Gateways []int // gateway numbers; egress uses the first
	Served   bool  // this node receives the IP's traffic
	Owned    bool  // this node owns the IP in layer 2 mode

	Task       Task // of the tcx program
	NeedsNotes bool // the program must keep the notes that it has made

	First, Next netip.Addr // IPs of other nodes on this segment; invalid if there is none
	Former      []Former   // sorted by node; may include this node
}

// Former is a node that no longer serves an IP, and is draining its connections.
type Former struct {
	Node    string
	Address netip.Addr
	Until   time.Time
}

// Want returns the desired nftables state of the node that computed p. h must be the result of
// History.Step for p.
func Want(p Plan, h History) Table {
	s := p.snapshot
	t := Table{Datapath: s.Config.Datapath, StandInTime: s.Config.Membership.StandIn, Filters: p.filters}
	for _, l := range s.Links {
		t.Links = append(t.Links, l.Name)
		if l.Default {
			t.DefaultLinks = append(t.DefaultLinks, l.Name)
		}
	}
	near := newSegment(s, plan.Link.HasCarrier)
	t.Own, t.CiliumReplacesKubeProxy = near.of[s.Node], near.ciliumReplacesKubeProxy
	t.Entries = p.entries(h, near)
	t.HasIPv4 = slices.ContainsFunc(t.Entries, func(e Entry) bool { return e.Address.Is4() }) ||
		slices.ContainsFunc(s.Config.Pools, func(pool config.Pool) bool { return pool.Size(config.IPv4) > 0 })
	t.Lingers = slices.ContainsFunc(p.addresses, func(a address) bool { return a.Linger > 0 })
	t.Gateways, t.Numbers = gateways(s)
	t.Cluster, t.NodeMACs = clusterAddresses(s), nodeMACs(s)
	t.addEgress(s, p.verdicts)
	t.RelayLink, t.ClientLink = relayLinks(p, near.address(s.Node, netip.IPv4Unspecified()))
	t.Unrelayable = unrelayable(p, h)
	return t
}

// entries returns the entry of each Service IP in h. near is the segment of the interfaces with a carrier.
//
// An unplugged node also keeps the entries that lead over an interface without a carrier, because clients'
// packets may return with the carrier. But if they can arrive on another interface meanwhile, the relayed
// packets would be lost, and their connections would hang instead of being reset.
func (p Plan) entries(h History, near segment) []Entry {
	unplugged := isUnplugged(p.snapshot)
	var replugged segment
	if unplugged {
		replugged = newSegment(p.snapshot, func(plan.Link) bool { return true })
	}
	entries := slices.Grow([]Entry(nil), len(h))
	for _, a := range p.addresses {
		switch holders, ok := h[a.Address]; {
		case !ok, holders.allSuspended():
		case unplugged && !reachesClients(p.snapshot, a.Verdict):
			entries = append(entries, replugged.entry(a, holders))
		default:
			entries = append(entries, near.entry(a, holders))
		}
	}
	return entries
}

// segment contains the IPs at which this node reaches other nodes without a router.
type segment struct {
	self string
	of   map[string][]netip.Addr // by node, at most one IP per family

	ciliumReplacesKubeProxy bool

	// cachedReachable calls reachable for one family. Its results must not be modified.
	cachedReachable map[config.Family]func(nodes []string) []string
}

// newSegment returns the segment of the interfaces for which relays is true.
func newSegment(s plan.Snapshot, relays func(plan.Link) bool) segment {
	onLink := func(a netip.Addr) bool {
		return slices.ContainsFunc(s.Links, func(l plan.Link) bool { return relays(l) && inSubnet(l, a) })
	}
	near := segment{s.Node, map[string][]netip.Addr{}, serviceproxy.CiliumReplacesKubeProxy(s.Self.Proxy), map[config.Family]func([]string) []string{}}
	for _, n := range s.Nodes {
		usable := slices.DeleteFunc(slices.Clone(n.Addresses), func(a netip.Addr) bool { return !onLink(a) })
		if n.Name == s.Node { // this node's IP may be on a loopback
			usable = append(usable, n.Addresses...)
		}
		for _, a := range usable {
			if !near.address(n.Name, a).IsValid() {
				near.of[n.Name] = append(near.of[n.Name], a)
			}
		}
	}
	for _, family := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		near.cachedReachable[config.FamilyOf(family)] = cacheLast(func(nodes []string) []string { return near.reachable(nodes, family) })
	}
	return near
}

// address returns the directly reachable IP of node that has the same address family as family, or
// an invalid address if there is none.
func (s segment) address(node string, family netip.Addr) netip.Addr {
	for _, a := range s.of[node] {
		if a.Is4() == family.Is4() {
			return a
		}
	}
	return netip.Addr{}
}

// reachable returns the nodes that have a directly reachable IP of the same address family as family.
func (s segment) reachable(nodes []string, family netip.Addr) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !s.address(node, family).IsValid() })
}

// entry returns the table entry for a Service IP. If connection draining is on, it includes the
// draining nodes in h, and the nodes to which this node relays packets of unknown connections.
func (s segment) entry(a address, h Holders) Entry {
	e := Entry{Address: a.Address, Ports: a.Ports, Gateways: a.Gateways, Served: containsSorted(h.Serving, s.self)}
	e.Owned = a.Owner == s.self
	e.Task, e.NeedsNotes = h.Task, h.needsNotes(s.self)
	if a.Linger == 0 {
		return e
	}
	former := s.reachable(slices.Sorted(maps.Keys(h.Former)), a.Address)
	for _, node := range former {
		e.Former = append(e.Former, Former{node, s.address(node, a.Address), h.Former[node]})
	}
	if e.Task == Punt && s.ciliumReplacesKubeProxy && len(e.Former) > 0 {
		e.First = latest(e.Former).Address
		return e
	}
	// The serving nodes are in the chain too, because a router that loses one ECMP next hop may
	// rehash the connections of the remaining next hops.
	chain := former[:min(len(former), MaxChain)]
	if serving := s.cachedReachable[config.FamilyOf(a.Address)](h.Serving); len(serving)+len(former) <= MaxChain {
		chain = append(chain, serving...)
	}
	slices.Sort(chain)
	if n := len(h.Retained); n > 0 && n <= MaxChain {
		if longer := withNodes(chain, slices.Values(s.reachable(h.Retained, a.Address))); len(longer) <= MaxChain {
			chain = longer
		}
	}
	for _, node := range slices.Backward(chain) {
		if node != s.self {
			e.First = s.address(node, a.Address)
		}
		if node > s.self {
			e.Next = s.address(node, a.Address)
		}
	}
	return e
}
