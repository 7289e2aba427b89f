package query

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// Overview is the result of the bgp command for a whole cluster. Changing a JSON key is an API
// change. Lists are never null.
type Overview struct {
	Sessions // one node's sessions in detail; only in JSON and YAML

	Rows   []OverviewRow `json:"overview"` // sorted by node, then by peer
	Unread []UnreadNode  `json:"unread"`

	withoutPeer []string // the nodes that have no session
	now         time.Time
}

// OverviewRow is one session of one node.
type OverviewRow struct {
	Node    string    `json:"node"`
	Peer    string    `json:"peer"`
	Address string    `json:"address"`
	State   string    `json:"state"` // as in Session, or Unknown if FRR does not report it
	Since   time.Time `json:"since"`
	Why     string    `json:"why"`
	BFD     string    `json:"bfd"`
	Sent    *int      `json:"sent"` // routes; null if the announcer does not report the number
	Wanted  int       `json:"wanted"`
}

// UnreadNode is a node whose announcer did not report its sessions.
type UnreadNode struct {
	Node string `json:"node"`
	Why  string `json:"why"`
}

// newOverview lists every node's BGP sessions with peer, or with all peers if peer is empty.
// detail, the full sessions of one node, is included unchanged.
func newOverview(f reports.Set, detail Sessions, peer string, now time.Time) Overview {
	o := Overview{Sessions: detail, Rows: []OverviewRow{}, Unread: []UnreadNode{}, now: now}
	unread := map[string]string{}
	maps.Copy(unread, f.Unread)
	for _, node := range slices.Sorted(maps.Keys(f.Summaries)) {
		s := f.Summaries[node]
		if s.Waiting != "" {
			unread[node] = NotSynced{node, reports.Waiting(s.Waiting)}.Error()
			continue
		}
		before := len(o.Rows)
		for _, b := range s.BGP {
			if peer == "" || b.Peer == peer {
				o.Rows = append(o.Rows, newOverviewRow(node, b))
			}
		}
		if len(o.Rows) == before {
			o.withoutPeer = append(o.withoutPeer, node)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(unread)) {
		o.Unread = append(o.Unread, UnreadNode{node, unread[node]})
	}
	return o
}

func newOverviewRow(node string, b debugapi.BGPSession) OverviewRow {
	row := OverviewRow{Node: node, Peer: b.Peer, Address: b.Address, State: b.State, Since: b.Since, BFD: b.BFD, Sent: b.Sent, Wanted: b.Wanted}
	if b.Unknown {
		row.State = "Unknown"
	}
	var reasons []string
	if b.Why != "" {
		reasons = append(reasons, b.Why)
	}
	for _, family := range slices.Sorted(maps.Keys(b.Mute)) {
		reasons = append(reasons, fmt.Sprintf("%s is not sent: %s", family, b.Mute[family]))
	}
	row.Why = strings.Join(reasons, "; ")
	return row
}

// Print prints a table of all BGP sessions, followed by each distinct problem with the nodes that
// report it.
func (o Overview) Print(w io.Writer) {
	output.Table(w, "NODE\tPEER\tADDRESS\tSTATE\tAGE\tROUTES\tBFD", o.Rows, func(r OverviewRow) string {
		sent := "?"
		if r.Sent != nil {
			sent = strconv.Itoa(*r.Sent)
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s/%d\t%s", r.Node, r.Peer, r.Address, r.State, output.Age(r.Since, o.now), sent, r.Wanted, cmp.Or(r.BFD, "-"))
	})
	fmt.Fprintln(w)
	for _, note := range o.notes() {
		fmt.Fprintln(w, sanitize.Line(note))
	}
	fmt.Fprint(w, "ROUTES is sent/wanted. Add --node NODE to see a node's routes and timers.\n")
}

// notes returns the lines to print below the table: session problems, nodes that could not be
// queried, and nodes without a peer.
func (o Overview) notes() (out []string) {
	type problem struct{ peer, why string }
	var problems []problem
	nodes := map[problem][]string{}
	for _, r := range o.Rows {
		if r.Why == "" {
			continue
		}
		p := problem{r.Peer, r.Why}
		if nodes[p] == nil {
			problems = append(problems, p)
		}
		nodes[p] = append(nodes[p], r.Node)
	}
	for _, p := range problems {
		out = append(out, fmt.Sprintf("%s on %s: %s", p.peer, output.ShortList(nodes[p]), p.why))
	}
	for _, u := range o.Unread {
		out = append(out, fmt.Sprintf("The sessions of %s are unknown: %s", u.Node, u.Why))
	}
	if len(o.withoutPeer) > 0 {
		out = append(out, "No matching peer selects "+output.ShortList(o.withoutPeer)+".")
	}
	return out
}
