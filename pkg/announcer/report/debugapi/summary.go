package debugapi

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// NodeScope is the URL query that limits a page to the announcer's own node. PlanPath then serves a
// ShortPlan, and HistoryPath the result of History.OwnEntries. Changing it is an API change.
const NodeScope = "scope=node"

// HasNodeScope reports whether the raw URL query contains the parameter NodeScope.
func HasNodeScope(query string) bool { return slices.Contains(strings.Split(query, "&"), NodeScope) }

// ShortPlan is the response of PlanPath to the query NodeScope.
type ShortPlan struct{ Summary *Summary }

// maxListed limits the lists in a Summary that could otherwise grow with the cluster.
const maxListed = 64

// Summary is the node-specific state of one announcer. It takes about a kilobyte regardless of
// cluster size, so a command can fetch it from every node. Changing a field name is an API change.
type Summary struct {
	Node    string
	Waiting string `json:",omitempty"` // why the announcer has not synced; if set, the rest is empty

	Version        string
	Member         plan.Member // the announcer's own gossip state, with its complete Links
	Host           []HostLink
	Conntrack      Conntrack `json:",omitzero"`
	ObserveOnly    bool      `json:",omitempty"`
	VirtualMachine bool      `json:",omitempty"`
	NeedsRestart   []string  `json:",omitempty"`
	Stopping       bool      `json:",omitempty"` // see Plan.Stopping

	Hears       NodeSet  // the members with a running announcer, including this node
	NoEcho      []string `json:",omitempty"` // up to maxListed members that do not respond to its pings
	Outnumbered []string `json:",omitempty"` // up to maxListed missing nodes, if it is in a minority

	Elected   []netip.Addr          `json:",omitempty"` // the addresses for which it is the elected owner
	Answers   map[netip.Addr]Answer `json:",omitempty"` // the addresses that it actually announces
	Orders    []Order               `json:",omitempty"` // up to maxListed of Plan.Orders
	Conflicts []Conflict            `json:",omitempty"`

	BGP        []BGPSession `json:",omitempty"` // without their routes
	Advertises bool         `json:",omitempty"` // at least one session has advertised a route

	Datapath *Datapath `json:",omitempty"` // without Lingering and DeadNodes; nil if the nftables rules are disabled
}

// Exiting reports whether the announcer reports that it has begun to exit.
func (s Summary) Exiting() bool { return s.Stopping || s.Member.Exiting() }

// FiltersRanges reports whether the announcer's nftables rules enforce source ranges now.
func (s Summary) FiltersRanges() bool {
	d := s.Datapath
	written := d != nil && !d.Starting && d.Error == ""
	return written && d.Lacks(PartSourceRanges) == ""
}

// Answer describes how a node responds to ARP or NDP for an address.
type Answer struct {
	Links []string
	Owns  bool // the node is neither standing in for the owner nor handing the address over
}

// NodeSet is a compact set of nodes. It lists either its members or their complement, whichever is
// shorter.
type NodeSet struct {
	AllBut bool     `json:",omitempty"` // Names are the nodes that are not in the set
	Names  []string `json:",omitempty"` // sorted
}

// Has reports whether node is in the set.
func (s NodeSet) Has(node string) bool {
	_, named := slices.BinarySearch(s.Names, node)
	return named != s.AllBut
}

// Waiting returns why the announcer has not synced yet, or "" if it has.
func (p Plan) Waiting() string {
	if len(p.World.Members) > 0 {
		return ""
	}
	return p.Error
}

// Summary extracts the state of the announcer's own node from the full page.
func (p Plan) Summary() Summary {
	s := Summary{Node: p.World.Node, Waiting: p.Waiting()}
	if s.Waiting != "" {
		return s
	}
	s.Version = p.Version
	s.Host = p.Host
	s.Conntrack = p.Conntrack
	s.ObserveOnly = p.ObserveOnly
	s.VirtualMachine = p.VirtualMachine
	s.NeedsRestart = p.NeedsRestart
	s.Stopping = p.Stopping
	s.Conflicts = p.Layer2.Conflicts
	s.addMembers(p)
	s.addAddresses(p)
	for _, session := range p.BGP {
		s.Advertises = s.Advertises || len(session.Advertised) > 0
		session.Sent = new(len(session.Advertised))
		session.Advertised = nil
		s.BGP = append(s.BGP, session)
	}
	if p.Datapath != nil {
		table := *p.Datapath
		table.Lingering = nil
		table.DeadNodes = nil
		s.Datapath = &table
	}
	return s
}

// addMembers sets the membership fields of s from p: the announcer's own gossip state, and which
// nodes it can and cannot reach.
func (s *Summary) addMembers(p Plan) {
	reachable := map[string]bool{}
	for _, m := range p.World.Members {
		if m.Name == s.Node {
			s.Member = m
		}
		if !m.Away {
			reachable[m.Name] = true
		}
		if m.NoEcho && len(s.NoEcho) < maxListed {
			s.NoEcho = append(s.NoEcho, m.Name)
		}
	}
	s.Member.Links = p.World.Links // more detailed than the gossiped copy

	var unreachable []string
	for _, n := range p.World.Nodes {
		if !reachable[n.Name] {
			unreachable = append(unreachable, n.Name)
		}
	}
	if len(unreachable) < len(reachable) {
		slices.Sort(unreachable)
		s.Hears = NodeSet{AllBut: true, Names: unreachable}
	} else {
		s.Hears = NodeSet{Names: slices.Sorted(maps.Keys(reachable))}
	}

	if len(unreachable) == 0 {
		return
	}
	if snapshot, err := p.Snapshot(); err == nil && snapshot.Minority() {
		missing := snapshot.Missing()
		s.Outnumbered = slices.Clone(missing[:min(len(missing), maxListed)])
	}
}

// addAddresses sets the address fields of s from p: the addresses that the node has won, is
// delaying, and actually announces.
func (s *Summary) addAddresses(p Plan) {
	for i := range p.Verdicts {
		if v := &p.Verdicts[i]; v.Owner == s.Node {
			s.Elected = append(s.Elected, v.Address)
		}
	}
	s.Orders = slices.Clone(p.Orders[:min(len(p.Orders), maxListed)])
	s.Answers = make(map[netip.Addr]Answer, len(p.Answering))
	for _, a := range p.Answering {
		answer := Answer{Owns: a.Owns()}
		for _, l := range a.Links {
			answer.Links = append(answer.Links, l.Name)
		}
		s.Answers[a.Address] = answer
	}
}

// OwnEntries returns h without the cluster-wide entries that other nodes record too. It keeps the
// entries about h.Node, and the entries that show when its announcer was running.
func (h History) OwnEntries() History {
	var own []Entry
	for i, e := range h.Entries {
		concernsNode := e.Node == h.Node || e.From == h.Node || e.To == h.Node
		lastOfProcess := i+1 < len(h.Entries) && h.Entries[i+1].Kind == Up && h.Entries[i+1].Node == h.Node
		if concernsNode || lastOfProcess || i == 0 {
			own = append(own, e)
		}
	}
	h.Entries = own
	return h
}
