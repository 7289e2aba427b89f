package ui

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/display"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/history"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

//go:embed ui.html
var uiTemplate string

// uiPage is all that the page shows.
type uiPage struct {
	Time     time.Time
	Refresh  int // seconds; 0: the page is a file
	Headline string
	Well     bool // nothing fails
	Problems []diagnose.Check
	Hash     string
	Pools    []uiPool
	Unserved []uiService
	Services []uiService // the rest
	Others   []gather.Other
	Versions string
	Asked    string // the announcer that was asked; empty: none
	Nodes    []uiNode
	Members  []ask.Member
	Sessions []ask.Session
	History  uiHistory

	ControlPlane string // its address and owner; empty: it has none of ours

	Observers string // the announcer that was asked, if it only observes; empty: it announces
}

type uiPool struct {
	inspect.Pool
	Percent int
}

// Total and Left are its sizes, as far as addresses can be counted.
func (p uiPool) Total() string { return inspect.Count(p.Size) }

func (p uiPool) Left() string { return inspect.Count(p.Free) }

// Full tells whether the pool deserves a look.
func (p uiPool) Full() bool { return p.Percent >= 90 || p.Waiting > 0 }

// service is embedded by this name, because a Service has a field Service.
type service = gather.Service

type uiService struct {
	service
	Owners []string // for each address of the layer 2 election
}

// Class says how its state is shown.
func (s uiService) Class() string {
	switch {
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
	LeftOut []string // reasons, each with the number of addresses
}

func readPage(ctx context.Context, c *cluster.Cluster) (uiPage, error) {
	g, err := gather.New(c)
	if err != nil {
		return uiPage{}, err
	}
	s, state, err := status.Read(ctx, g, false) // a page that is left open would send SYNs all day
	if err != nil {
		return uiPage{}, err
	}
	return newPage(time.Now(), s, state.Services, state.Sight, history.Recent(ctx, c, state.Plan)), nil
}

// newPage puts the page together.
func newPage(now time.Time, state status.Summary, services []gather.Service, seen cluster.Sight, entries []debugpage.Entry) uiPage {
	p := seen.Words.Corrected(seen.Plan)
	out := uiPage{Time: now, Hash: state.Hash, Others: state.Others, Versions: state.Check("versions").Seen}
	out.Headline, out.Well = headline(state)
	out.Problems = slices.DeleteFunc(state.CausesFirst(), func(c diagnose.Check) bool { return c.Verdict == diagnose.OK })
	out.ControlPlane = state.ControlPlane()
	for _, pool := range state.Pools {
		out.Pools = append(out.Pools, uiPool{pool, status.Percent(pool)})
	}
	owners := map[string]string{}
	for _, v := range p.Verdicts {
		owners[v.Address.String()] = cmp.Or(v.Owner, string(v.Reason))
	}
	gather.NoteMoves(services, entries)
	for _, s := range services {
		u := uiService{service: s}
		for _, address := range s.Addresses {
			if owner := owners[address]; owner != "" {
				u.Owners = append(u.Owners, owner)
			}
		}
		if s.Well() || u.Idle {
			out.Services = append(out.Services, u)
		} else {
			out.Unserved = append(out.Unserved, u)
		}
	}
	if seen.Err != nil {
		return out
	}
	out.Asked = p.World.Node
	out.Nodes = nodesOf(p, seen.Words.Troubles(seen.Plan, now))
	out.History = newHistory(now, out.Nodes, entries)
	if p.ObserveOnly {
		out.Observers = out.Asked
	}
	out.Members, out.Sessions = ask.NewMembers(p).Members, ask.NewSessions(p).Sessions
	return out
}

// headline says in a few words what is wrong, or that all is well.
func headline(s status.Summary) (text string, well bool) {
	nodes := s.Check(diagnose.NodesCheck)
	first, _, _ := strings.Cut(nodes.Seen, "\n")
	switch {
	case nodes.Verdict == diagnose.Warn || nodes.Verdict == diagnose.Fail:
		if len(s.Trouble) > 0 {
			first += "; " + printable.Count(len(s.Trouble), "Service is", "Services are") + " not served"
		}
		return first, false
	case len(s.Trouble) == 1:
		return fmt.Sprintf("1 of %d Services is not served", s.Services), false
	case len(s.Trouble) > 1:
		return fmt.Sprintf("%d of %d Services are not served", len(s.Trouble), s.Services), false
	case s.Hash == "":
		return "No configuration is in force", false
	case diagnose.Worst(s.Checks) == diagnose.Fail:
		return "The installation needs attention", false
	case s.Unsure:
		return "No announcer answers", false
	case len(s.Idle) > 0:
		return fmt.Sprintf("All Services with pods are served (%d)", s.Services-len(s.Idle)), true
	case s.Services == 0:
		return "No Service asks for an address", true
	}
	return fmt.Sprintf("All Services are served (%d)", s.Services), true
}

// nodesOf returns each Node with what it announces and why it is left out.
func nodesOf(p debugpage.Plan, troubles []ask.Trouble) []uiNode {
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
	states := map[string]string{}
	for _, m := range ask.NewMembers(p).Members {
		states[m.Name] = m.Described()
	}
	for _, t := range troubles {
		states[t.Node] = cmp.Or(string(t.Cause), strings.TrimPrefix(t.Text, t.Node+": "))
		for _, node := range t.Apart {
			states[node] = "runs, but is not heard by " + p.World.Node
		}
	}
	var nodes []uiNode
	for _, n := range p.World.Nodes {
		u := uiNode{Name: n.Name, Owns: owns[n.Name], State: cmp.Or(states[n.Name], "no announcer"), Well: states[n.Name] == "active"}
		for reason, count := range out[n.Name] {
			u.LeftOut = append(u.LeftOut, fmt.Sprintf("%s: %s", reason, printable.Addresses(count)))
		}
		slices.Sort(u.LeftOut)
		nodes = append(nodes, u)
	}
	slices.SortFunc(nodes, func(a, b uiNode) int { return strings.Compare(a.Name, b.Name) })
	return nodes
}

// meaning says of the exclude label what its value is: an empty one is easily missed.
func meaning(r plan.Reason, node string, p debugpage.Plan) string {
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
		"instant": inspect.Instant,
	}).Parse(uiTemplate)
	if err != nil {
		return fmt.Errorf("read the template of the page: %w", err)
	}
	return page.Execute(w, p)
}
