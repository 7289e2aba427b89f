package query

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Sessions is the result of the bgp command for one node. Changing a JSON key is an API change.
// Lists are never null.
type Sessions struct {
	Node     string    `json:"node"` // the queried node
	Sessions []Session `json:"sessions"`

	now time.Time // the time of the announcer's report
}

// Session is a BGP session with a router.
type Session struct {
	Peer     string            `json:"peer"`
	Address  string            `json:"address"`
	Port     int               `json:"port"`
	ASN      uint32            `json:"asn"` // the router's ASN; 0 until the router has sent it
	LocalASN uint32            `json:"localASN"`
	RouterID string            `json:"routerID"` // the local router ID; empty if FRR chooses it
	Local    string            `json:"local"`    // the local address; empty if there was no connection yet
	State    string            `json:"state"`
	Since    time.Time         `json:"since"`
	Why      string            `json:"why"` // why the session is down, or why the previous one ended
	Families []string          `json:"families"`
	Mute     map[string]string `json:"mute"` // the reason for each configured family that is not advertised
	BFD      string            `json:"bfd"`  // the BFD state, such as up or down; empty without BFD
	Wanted   int               `json:"wanted"`
	Routes   []Route           `json:"routes"`

	Timers *debugapi.BGPTimers `json:"timers,omitempty"` // nil if the session is down or the timers are unknown
}

// Route is a prefix that is advertised to a router, with its attributes.
type Route struct {
	Prefix         string   `json:"prefix"`
	Communities    []string `json:"communities"`
	LocalPref      uint32   `json:"localPref"` // sent to iBGP peers only
	ASPathPrepend  int      `json:"asPathPrepend,omitempty"`
	Services       []string `json:"services"`
	Advertisements []string `json:"advertisements"`
	Conflict       []string `json:"conflict"` // advertisements whose localPref is ignored
}

func newBGPCommand(o Options) *cobra.Command {
	help := bgpHelp
	if o.Cluster != nil {
		help = bgpOverviewHelp + help
	}
	return o.command(&cobra.Command{
		Use:     "bgp [PEER]",
		Short:   "Show the BGP sessions and the routes advertised on them",
		Long:    help,
		Example: bgpExamples,
		Args:    cobra.MaximumNArgs(1),
	}, func(ctx context.Context, s subject, args []string) (output.Printer, error) {
		list, peer := NewSessions(s.Plan), ""
		if len(args) > 0 {
			peer = args[0]
			list.Sessions = only(list.Sessions, peer)
		}
		if s.live && !s.oneNode && len(s.Snapshot.Config.BGP.Peers) > 0 {
			o.Cluster.AddAllSummaries(ctx, s.Set)
			overview := newOverview(s.Set, list, peer, time.Now())
			if peer != "" && len(overview.Rows) == 0 {
				return nil, fmt.Errorf("no node reports a session with a peer %q", peer)
			}
			return overview, nil
		}
		if peer != "" && len(list.Sessions) == 0 {
			return nil, fmt.Errorf("%s has no session with a peer %q", list.Node, peer)
		}
		return list, nil
	})
}

func only(all []Session, peer string) []Session {
	return slices.DeleteFunc(all, func(s Session) bool { return s.Peer != peer })
}

// NewSessions converts the BGP sessions in an announcer's report to their printable form.
func NewSessions(p debugapi.Plan) Sessions {
	list := Sessions{Node: p.World.Node, Sessions: []Session{}, now: p.Time}
	for _, b := range p.BGP {
		s := Session{
			Peer: b.Peer, Address: b.Address, Port: b.Port, ASN: b.ASN, LocalASN: b.LocalASN, RouterID: b.RouterID, Local: b.Local,
			State: b.State, Since: b.Since, Why: b.Why, Families: []string{}, Mute: map[string]string{}, BFD: b.BFD, Wanted: b.Wanted, Routes: []Route{},
			Timers: b.Timers,
		}
		for _, f := range b.Families {
			s.Families = append(s.Families, string(f))
		}
		for f, why := range b.Mute {
			s.Mute[string(f)] = why
		}
		for _, r := range b.Advertised {
			s.Routes = append(s.Routes, newRoute(r))
		}
		list.Sessions = append(list.Sessions, s)
	}
	return list
}

func newRoute(r plan.Route) Route {
	out := Route{
		Prefix: r.Prefix.String(), Communities: []string{}, LocalPref: r.LocalPref, ASPathPrepend: r.ASPathPrepend,
		Services: append([]string{}, r.Services...), Advertisements: append([]string{}, r.Advertisements...), Conflict: append([]string{}, r.Conflict...),
	}
	for _, c := range r.Communities {
		out.Communities = append(out.Communities, c.String())
	}
	return out
}

// Print prints each BGP session with its routes, as of the announcer's last reconcile pass.
func (ss Sessions) Print(w io.Writer) {
	if len(ss.Sessions) == 0 {
		fmt.Fprintf(w, "%s has no BGP session: no peer in the configuration selects it\n", ss.Node)
		return
	}
	for i, s := range ss.Sessions {
		if i > 0 {
			fmt.Fprintln(w)
		}
		s.print(w, ss.now)
	}
}

func (s Session) print(w io.Writer, now time.Time) {
	asn := ""
	if s.ASN > 0 {
		asn = fmt.Sprintf(", AS %d", s.ASN)
	}
	fmt.Fprintln(w, sanitize.Line(fmt.Sprintf("%s, %s port %d%s", s.Peer, s.Address, s.Port, asn)))
	state := s.State
	if age := now.Sub(s.Since).Round(time.Second); age > 0 {
		state += " for " + age.String()
	}
	if s.Why != "" {
		state += ": " + s.Why
	}
	line(w, "state", state)
	here := strings.TrimPrefix(fmt.Sprintf("%s, AS %d", s.Local, s.LocalASN), ", ")
	if s.RouterID != "" {
		here += ", router ID " + s.RouterID
	}
	line(w, "local", here)
	if s.Timers != nil {
		line(w, "timers", describeTimers(*s.Timers))
	}
	if s.BFD != "" {
		line(w, "BFD", s.BFD)
	}
	for _, f := range slices.Sorted(maps.Keys(s.Mute)) {
		line(w, "not sent", f+": "+s.Mute[f])
	}
	for i, r := range s.Routes {
		line(w, title(i, fmt.Sprintf("sent %d of %d", len(s.Routes), s.Wanted)), r.String())
	}
	if len(s.Routes) == 0 {
		line(w, fmt.Sprintf("sent 0 of %d", s.Wanted), "nothing")
	}
}

func describeTimers(t debugapi.BGPTimers) string {
	hold := "no hold time"
	if t.HoldSeconds > 0 {
		hold = fmt.Sprintf("hold time %.0fs, keepalive %.0fs", t.HoldSeconds, t.KeepaliveSeconds)
	}
	if t.HoldRefused {
		hold += " (the router refused the default hold time)"
	}
	if t.RestartSeconds == 0 {
		return hold + ", no graceful restart"
	}
	return fmt.Sprintf("%s, graceful restart %.0fs", hold, t.RestartSeconds)
}

// String describes the route on one line: its prefix, Services, advertisements and non-default
// attributes.
func (r Route) String() string {
	text := fmt.Sprintf("%s for %s by %s", r.Prefix, strings.Join(r.Services, ", "), strings.Join(r.Advertisements, ", "))
	if len(r.Communities) > 0 {
		text += ", communities " + strings.Join(r.Communities, " ")
	}
	if r.LocalPref != 100 {
		text += fmt.Sprintf(", preference %d", r.LocalPref)
	}
	if r.ASPathPrepend > 0 {
		text += fmt.Sprintf(", AS path longer by %d", r.ASPathPrepend)
	}
	if len(r.Conflict) > 0 {
		text += "; the preference of " + strings.Join(r.Conflict, ", ") + " is ignored"
	}
	return text
}
