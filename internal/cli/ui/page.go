package ui

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/display"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/fleet"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/status"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

//go:embed ui.html
var uiTemplate string

// uiPage is all that the page shows.
type uiPage struct {
	Time     time.Time
	Refresh  int // seconds; 0: the page is a file
	Headline string
	Class    string // of the headline: good, doubt or bad
	Problems []diagnose.Check
	Hash     string
	Pools    []uiPool
	Unserved []uiService
	Doubtful []uiService // may be served, and have a finding
	Services []uiService // the rest
	Others   []diagnose.Other
	Versions string
	Asked    string // the announcer that was asked; empty: none
	Nodes    []uiNode
	Sessions []query.Session
	History  uiHistory

	ControlPlane string // its address and owner; empty: it has none of ours

	Observers string // the announcer that was asked, if it only observes; empty: it announces
}

type uiPool struct {
	inspect.Pool
	Percent int
}

// Total and Left are its sizes, as far as addresses can be counted.
func (p uiPool) Total() string { return inspect.FormatCount(p.Size) }

func (p uiPool) Left() string { return inspect.FormatCount(p.Free) }

// Full tells whether the pool deserves a look.
func (p uiPool) Full() bool { return p.Percent >= 90 || p.Waiting > 0 }

// service is embedded by this name, because a Service has a field Service.
type service = diagnose.Service

type uiService struct {
	service
	Owners []string // who announces each address
}

// Problems returns what is to be done something about: the cause if it is not served, or else its findings.
func (s uiService) Problems() []diagnose.Check {
	switch {
	case s.Idle:
		return nil
	case s.Well():
		return s.Findings
	}
	return []diagnose.Check{{Seen: s.Why(), Do: s.Remedy()}}
}

// Class says how its state is shown.
func (s uiService) Class() string {
	switch {
	case s.InDoubt():
		return "doubt"
	case s.Well():
		return "good"
	case s.Idle:
		return "idle"
	}
	return "bad"
}

type uiNode struct {
	Name    string
	Owns    int
	State   string // as members says it, or what is wrong
	Well    bool
	Member  query.Member // zero: it has no announcer
	LeftOut []string     // reasons, each with the number of addresses
}

// newPage puts the page together.
func newPage(m *model.Cluster) uiPage {
	report, p := diagnose.Status(m), m.Fleet.Corrected()
	out := uiPage{Time: m.Now, Hash: m.Config().Hash, Others: report.Others, Versions: report.Check(diagnose.VersionsCheck).Seen}
	if out.Hash != "" && m.Accepted.Value.ConfigMap == nil {
		out.Hash += " (not accepted by a controller)"
	}
	out.Headline, out.Class = headline(m, report)
	out.ControlPlane, _, _ = strings.Cut(report.Check(diagnose.ControlPlaneCheck).Seen, "\n")
	out.Problems = slices.DeleteFunc(report.Rows(), func(c diagnose.Check) bool {
		return c.Verdict == diagnose.OK || c.Name == report.Served.Name // the Services have tables
	})
	for _, pool := range status.Pools(m) {
		out.Pools = append(out.Pools, uiPool{pool, status.Percent(pool)})
	}
	for _, s := range report.Services {
		u := uiService{s, ownersOf(s, plan.Outcome{Verdicts: p.Verdicts})}
		switch {
		case s.Idle, s.Well() && len(s.Findings) == 0:
			out.Services = append(out.Services, u)
		case s.Well():
			out.Doubtful = append(out.Doubtful, u)
		default:
			out.Unserved = append(out.Unserved, u)
		}
	}
	if m.Fleet.Err != nil {
		return out
	}
	out.Asked = p.World.Node
	out.Nodes = nodesOf(p, diagnose.Troubles(m))
	out.History = newHistory(m.Now, out.Nodes, m.History)
	out.Sessions = query.NewSessions(p).Sessions
	if p.ObserveOnly {
		out.Observers = out.Asked
	}
	return out
}

// ownersOf says who announces each address of a Service that the announcers know.
func ownersOf(s diagnose.Service, elected plan.Outcome) (owners []string) {
	for _, text := range s.Addresses {
		address, _ := netip.ParseAddr(text) // nonsense has no verdict
		switch v := elected.Verdict(address); {
		case !v.Address.IsValid():
		case v.Owner != "":
			owners = append(owners, v.Owner)
		case v.Routed[s.Service] > v.WithoutSession[s.Service]:
			owners = append(owners, sanitize.Count(v.Routed[s.Service]-v.WithoutSession[s.Service], "node", "nodes")+" by BGP")
		case v.Reason == plan.AnnouncedByOthers:
			owners = append(owners, "another program")
		default:
			owners = append(owners, "nobody")
		}
	}
	return owners
}

// headline says in a few words what is wrong, or that all is well.
func headline(m *model.Cluster, r diagnose.Report) (text, class string) {
	all, unserved := len(r.Services), len(r.Trouble)
	cause := r.Check(diagnose.NodesCheck)
	if pods := r.Check(diagnose.PodsCheck); pods.Verdict == diagnose.Fail && cause.Verdict != diagnose.Warn && cause.Verdict != diagnose.Fail {
		cause = pods
	}
	switch {
	case cause.Verdict == diagnose.Warn || cause.Verdict == diagnose.Fail:
		text, _, _ = strings.Cut(cause.Seen, "\n")
		if unserved > 0 {
			text += "; " + sanitize.Count(unserved, "Service is", "Services are") + " not served"
		}
		return text, "bad"
	case unserved == 1:
		return fmt.Sprintf("1 of %d Services is not served", all), "bad"
	case unserved > 1:
		return fmt.Sprintf("%d of %d Services are not served", unserved, all), "bad"
	case m.Config().Hash == "":
		return "No configuration is active", "bad"
	case diagnose.Worst(r.Checks) == diagnose.Fail:
		return "The installation needs attention", "bad"
	case m.Fleet.Silent:
		return "No announcer answers", "bad"
	case len(r.InDoubt) > 0:
		return fmt.Sprintf("%d of %d Services may be unreachable", len(r.InDoubt), all), "doubt"
	case len(r.Idle) > 0:
		return fmt.Sprintf("All Services with pods are served (%d)", all-len(r.Idle)), "good"
	case all == 0:
		return "No Service asks for an address", "good"
	}
	return fmt.Sprintf("All Services are served (%d)", all), "good"
}

// nodesOf returns each Node with what it announces and why it is left out.
func nodesOf(p debugapi.Plan, troubles []fleet.Trouble) []uiNode {
	owns, out := map[string]int{}, map[string]map[string]int{}
	for _, v := range p.Verdicts {
		owns[v.Owner]++
		for _, x := range v.Excluded {
			if out[x.Node] == nil {
				out[x.Node] = map[string]int{}
			}
			out[x.Node][string(x.Reason)+meaning(x.Reason, x.Node, p)]++
		}
	}
	states, members := map[string]string{}, map[string]query.Member{}
	for _, n := range p.World.Nodes {
		states[n.Name] = "no announcer"
	}
	for _, m := range query.NewMembers(p).Members {
		states[m.Name] = m.StateText()
		members[m.Name] = m
	}
	for _, t := range troubles {
		states[t.Node] = cmp.Or(string(t.Cause), strings.TrimPrefix(t.Text, t.Node+": "))
		for _, node := range t.Partitioned {
			states[node] = "runs, but is not heard by " + p.World.Node
		}
	}
	var nodes []uiNode
	for _, name := range slices.Sorted(maps.Keys(states)) {
		u := uiNode{Name: name, Owns: owns[name], State: states[name], Well: states[name] == "active", Member: members[name]}
		for reason, count := range out[name] {
			u.LeftOut = append(u.LeftOut, fmt.Sprintf("%s: %s", reason, sanitize.Addresses(count)))
		}
		slices.Sort(u.LeftOut)
		nodes = append(nodes, u)
	}
	return nodes
}

// meaning says of the exclude label what its value is: an empty one is easily missed.
func meaning(r plan.Reason, node string, p debugapi.Plan) string {
	if r != plan.ExcludeLabel {
		return ""
	}
	for _, n := range p.World.Nodes {
		if value, present := n.Labels[config.LabelExclude]; n.Name == node && present {
			if value == "" {
				return " (present and empty)"
			}
			return " (" + value + ")"
		}
	}
	return ""
}

func render(w io.Writer, p uiPage) error {
	page, err := template.New("ui").Funcs(template.FuncMap{
		"age":     func(then time.Time) string { return display.Age(then, p.Time) },
		"instant": inspect.FormatTime,
	}).Parse(uiTemplate)
	if err != nil {
		return fmt.Errorf("read the template of the page: %w", err)
	}
	return page.Execute(w, p)
}
