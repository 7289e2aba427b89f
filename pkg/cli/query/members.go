package query

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Members is the result of the members command. Changing a JSON key is an API change. Lists are
// never null.
type Members struct {
	Node    string   `json:"node"` // the queried node
	Members []Member `json:"members"`
	Missing []string `json:"missing"` // Nodes without a live announcer
}

// Member is a node with a running announcer, or a node that is up while its announcer is down.
type Member struct {
	Name   string `json:"name"`
	State  string `json:"state"` // active, away, passive, draining, settling, stale, or why it is unfit
	Owns   int    `json:"owns"`  // the number of IPs
	Rules  int    `json:"rules"`
	Config string `json:"config"` // the hash of its configuration; empty if not reported
	Links  []Link `json:"links"`

	StandIns []string `json:"standIns,omitempty"` // the nodes that do proxy ARP for it while its announcer is down
	NoEcho   bool     `json:"noEcho,omitempty"`   // the node does not respond to pings
	Booted   bool     `json:"booted,omitempty"`   // the node has just booted or is new, and its pod network may not be up
}

// Away is the state of a node that is up while its announcer is down.
const Away = "away"

// StateText returns the member's state for display. It adds the stand-ins (nodes that do proxy ARP
// for the member), or a note if the member has just booted or does not respond to pings.
func (m Member) StateText() string {
	switch {
	case len(m.StandIns) > 0:
		return m.State + " (stand-in: " + strings.Join(m.StandIns, ", ") + ")"
	case m.Booted:
		return m.State + " (booted)"
	case m.NoEcho:
		return m.State + " (no ping)"
	}
	return m.State
}

// Link is a network interface of a node.
type Link struct {
	Name string `json:"name"`
	Up   bool   `json:"up"`
}

// String returns the interface's name, followed by "(down)" if it is down.
func (l Link) String() string {
	if l.Up {
		return l.Name
	}
	return l.Name + " (down)"
}

func newMembersCommand(o Options) *cobra.Command {
	return o.command(&cobra.Command{
		Use:     "members",
		Short:   "List the live announcers",
		Long:    membersHelp,
		Example: membersExamples,
		Args:    cobra.NoArgs,
	}, func(_ context.Context, s subject, _ []string) (output.Printer, error) { return NewMembers(s.Plan), nil })
}

// NewMembers lists the gossip members in an announcer's report, and the Nodes that have no
// announcer.
func NewMembers(p debugapi.Plan) Members {
	owns, standIns := map[string]int{}, map[string][]string{}
	for _, v := range p.Verdicts {
		owns[v.Owner]++
		if i, found := slices.BinarySearch(standIns[v.Owner], v.StandIn); !found && v.StandIn != "" {
			standIns[v.Owner] = slices.Insert(standIns[v.Owner], i, v.StandIn)
		}
	}
	list := Members{Node: p.World.Node, Members: []Member{}, Missing: []string{}}
	for _, m := range p.World.Members {
		list.Members = append(list.Members, Member{
			Name: m.Name, State: stateOf(m), Rules: m.Rules, Config: m.Config, Links: describeLinks(m.Links), Owns: owns[m.Name],
			StandIns: standIns[m.Name], NoEcho: m.NoEcho, Booted: m.Booted && !m.Away,
		})
	}
	for _, n := range p.World.Nodes {
		if !slices.ContainsFunc(p.World.Members, func(m plan.Member) bool { return m.Name == n.Name }) {
			list.Missing = append(list.Missing, n.Name)
		}
	}
	return list
}

func stateOf(m plan.Member) string {
	switch {
	case m.Away:
		return Away
	case m.Passive:
		return "passive"
	case m.Draining:
		return "draining"
	case m.Unfit != "":
		return string(m.Unfit)
	case m.Stale:
		return "stale"
	case m.Settling:
		return "settling"
	default:
		return "active"
	}
}

func describeLinks(links []plan.Link) []Link {
	out := []Link{}
	for _, l := range links {
		out = append(out, Link{l.Name, l.Up})
	}
	return out
}

// Print prints a table with a row for each announcer and for each Node without one.
func (ms Members) Print(w io.Writer) {
	output.Table(w, "NAME\tSTATE\tOWNS\tRULES\tCONFIG\tINTERFACES", append(slices.Clone(ms.Members), missing(ms.Missing)...), func(m Member) string {
		if m.State == noAnnouncer {
			return m.Name + "\t" + noAnnouncer
		}
		name := m.Name
		if name == ms.Node {
			name += " *"
		}
		return fmt.Sprintf("%s\t%s\t%d\t%d\t%s\t%s", name, m.StateText(), m.Owns, m.Rules, cmp.Or(m.Config, "?"), strings.Trim(fmt.Sprint(m.Links), "[]"))
	})
	fmt.Fprint(w, membersLegend)
}

const membersLegend = "\n* the queried announcer. RULES is the version of the election rules.\n"

// noAnnouncer is the state shown for a Node without an announcer.
const noAnnouncer = "no announcer"

func missing(nodes []string) []Member {
	var out []Member
	for _, name := range nodes {
		out = append(out, Member{Name: name, State: noAnnouncer})
	}
	return out
}

// Names returns "node/NAME" for each member, for --output name.
func (ms Members) Names() []string {
	var names []string
	for _, member := range ms.Members {
		names = append(names, "node/"+member.Name)
	}
	return names
}
