package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// view is a Snapshot indexed for one round of elections. It precomputes the address-independent
// state, and caches the results that addresses share. Node indices refer to the field nodes.
type view struct {
	config          config.Config
	nodes           []node         // Node objects and members together, sorted by name
	names           []string       // parallel to nodes
	positions       map[string]int // the indices of nodes, by name
	selfName        string         // the name of this announcer's Node
	self            int            // the index of that Node, -1 if it is unknown
	lacksQuorum     bool           // see Snapshot.LacksQuorum
	anyBooted       bool           // a member has Standing.Booted
	confidence      Confidence
	keeping         map[string]bool       // the members that are Keeping, by name
	unaware         map[netip.Addr]string // see Snapshot.Unaware
	awaited         map[string]bool       // the names in Snapshot.Awaited
	maxListed       int                   // maximum length of Verdict.Candidates and Verdict.Excluded
	advertisements  []advertisement       // layer 2 only
	bgpNodes        []bgpNodes            // parallel to config.Advertisements
	unknownBGPNodes []bgpNodes            // likewise, for the nodes with unknown routes: see hasUnknownRoutes
	subnets         subnets
	departed        []netip.Prefix        // the subnets of departed members, sorted
	reserved        map[netip.Addr]Reason // see reservedAddresses
	nextHopOf       map[netip.Addr][]int  // see nodesByNextHop

	*addressIndex

	// Caches, which fill as addresses are decided.
	reachabilities map[string]*reachability
	eligibilities  map[string]*eligibility
	selections     map[string]*selection
	linkChoices    map[string]linkChoice
	bgpCandidates  map[string]*bgpCandidates // by family and advertisements
	present        *view                     // see withoutAway; nil until it is needed
	demandBuffer   []demand                  // reused by each call of demands
}

func newView(s Snapshot, maxListed int) *view {
	v := newEmptyView(s, maxListed)
	v.addressIndex = v.newAddressIndex(s.Services)
	return v
}

// newEmptyView indexes the nodes and advertisements of s, but not its Services, so the view's
// addressIndex is nil. maxListed limits the node lists in each Verdict.
func newEmptyView(s Snapshot, maxListed int) *view {
	v := &view{
		selfName:       s.Node,
		maxListed:      maxListed,
		confidence:     s.Confidence(),
		unaware:        s.Unaware,
		awaited:        MemberNames(s.Awaited, func(*Member) bool { return true }),
		lacksQuorum:    s.LacksQuorum(),
		anyBooted:      slices.ContainsFunc(s.Members, func(m Member) bool { return m.Booted }),
		nodes:          newNodes(s),
		config:         s.Config,
		reserved:       reservedAddresses(s),
		reachabilities: map[string]*reachability{},
		eligibilities:  map[string]*eligibility{},
		selections:     map[string]*selection{},
		linkChoices:    map[string]linkChoice{},
		bgpCandidates:  map[string]*bgpCandidates{},
	}
	v.names = make([]string, len(v.nodes))
	v.positions = make(map[string]int, len(v.nodes))
	for i := range v.nodes {
		v.names[i] = v.nodes[i].name
		v.positions[v.names[i]] = i
	}
	assignPeers(v.nodes, s.Config.BGP.Peers)
	v.self = v.index(s.Node)
	v.keeping = v.newKeeping()
	v.subnets = newSubnets(v.nodes)
	v.departed = Subnets(s.Departed)
	v.advertisements = newAdvertisements(s.Config, v.nodes)
	v.bgpNodes = v.newBGPNodes(v.isBGPCandidate)
	v.unknownBGPNodes = v.newBGPNodes(v.hasUnknownRoutes)
	v.nextHopOf = v.nodesByNextHop()
	return v
}

// index returns the position of the named node in v.nodes, or -1 if it is unknown.
func (v *view) index(name string) int {
	i, found := v.positions[name]
	if !found {
		return -1
	}
	return i
}

// reservedAddresses returns the IPs that must never be announced because they belong to a Node or
// the API server (NodeAddress), or to a router (NextHop).
func reservedAddresses(s Snapshot) map[netip.Addr]Reason {
	out := map[netip.Addr]Reason{}
	for _, address := range s.NextHops {
		out[address] = NextHop
	}
	for _, n := range s.Nodes {
		for _, address := range n.Addresses {
			out[address] = NodeAddress
		}
	}
	for _, address := range s.Reserved {
		out[address] = NodeAddress
	}
	return out
}

// nodesByNextHop maps each Service IP to the sorted indices of the nodes that use it as a next hop.
func (v *view) nodesByNextHop() map[netip.Addr][]int {
	out := map[netip.Addr][]int{}
	for i := range v.nodes {
		if !v.nodes[i].linksKnown() {
			continue
		}
		for _, l := range v.nodes[i].member.Links {
			for _, address := range l.RoutesVia {
				out[address] = sortedUniqueInts(append(out[address], i))
			}
		}
	}
	return out
}

// holder is a Service with the precomputed properties that are the same for all its addresses.
type holder struct {
	*Service
	key           string // namespace/name
	usable        bool   // the Service has a usable endpoint
	endpointNodes []int  // policy Local: the nodes with a ready endpoint, or else a terminating one; sorted
	serving       []int  // policy Local: the nodes with a ready or terminating endpoint, sorted
	selected      []int  // the layer 2 advertisements that select the Service, sorted
}

// addressIndex maps addresses to their Services. It depends only on the Services, the configuration
// and the node names. It does not change when an announcer starts or stops, so a Planner can reuse
// it during a failover.
type addressIndex struct {
	addresses []netip.Addr // all Service IPs, sorted
	byAddress map[netip.Addr]addressHolders
	siblings  []siblings // oldest Service first
}

// addressHolders contains the Services and the placement data of one address.
type addressHolders struct {
	holders  []holder // oldest first
	services []string // namespace/name, sorted
	home     string   // the assigned node, if any
	spreadBy string   // the oldest Service in which the address has siblings
	siblings int      // how many siblings the address has in that Service
}

// newAddressIndex groups services by their addresses.
func (v *view) newAddressIndex(services []Service) *addressIndex {
	t := &addressIndex{byAddress: make(map[netip.Addr]addressHolders, len(services))}
	var several []holder
	for i := range services {
		h := v.newHolder(&services[i])
		if len(h.Addresses) > 1 && h.active() {
			several = append(several, h)
		}
		for _, address := range distinct(h.Addresses) {
			t.byAddress[address] = addressHolders{holders: append(t.byAddress[address].holders, h)}
		}
	}
	for address, h := range t.byAddress {
		slices.SortFunc(h.holders, byAge)
		t.byAddress[address] = addressHolders{holders: h.holders, services: sortedKeys(h.holders), home: homeOf(address, h.holders)}
	}
	t.addresses = slices.SortedFunc(maps.Keys(t.byAddress), netip.Addr.Compare)
	t.addSiblings(several)
	return t
}

// newHolder precomputes the layer 2 advertisements that select s, and the nodes that have its
// endpoints.
func (v *view) newHolder(s *Service) holder {
	h := holder{Service: s, key: s.Namespace + "/" + s.Name}
	for i, ad := range v.advertisements {
		if ad.services.Matches(s.Labels) {
			h.selected = append(h.selected, i)
		}
	}
	h.usable = len(s.Endpoints.Ready)+len(s.Endpoints.Terminating) > 0
	if !s.Local {
		// An endpoint without a node is local nowhere, so it counts only for policy Cluster.
		h.usable = h.usable || s.Endpoints.Nodeless
		return h
	}
	// Terminating endpoints count only while no endpoint is ready.
	counted := s.Endpoints.Ready
	if len(counted) == 0 {
		counted = s.Endpoints.Terminating
	}
	h.endpointNodes = v.indices(counted)
	h.serving = h.endpointNodes
	if len(s.Endpoints.Terminating) > 0 {
		h.serving = v.indices(s.Endpoints.Ready, s.Endpoints.Terminating)
	}
	return h
}

// indices returns the indices of the named nodes, ascending. It skips unknown names.
func (v *view) indices(lists ...[]string) []int {
	var out []int
	for _, names := range lists {
		out = slices.Grow(out, len(names))
		for _, name := range names {
			if i := v.index(name); i >= 0 {
				out = append(out, i)
			}
		}
	}
	return sortedUniqueInts(out)
}

func byAge(a, b holder) int {
	return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.key, b.key))
}

func sortedKeys(holders []holder) []string {
	out := make([]string, len(holders))
	for i, h := range holders {
		out[i] = h.key
	}
	slices.Sort(out)
	return out
}

// distinct returns addresses sorted and without duplicates. It does not modify its input.
func distinct(addresses []netip.Addr) []netip.Addr {
	if len(addresses) < 2 {
		return addresses
	}
	out := slices.SortedFunc(slices.Values(addresses), netip.Addr.Compare)
	return slices.Compact(out)
}

func sortedUniqueInts(numbers []int) []int {
	slices.Sort(numbers)
	return slices.Compact(numbers)
}
