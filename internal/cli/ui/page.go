package ui

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/status"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// tone is a class of page.css that sets a colour.
type tone string

const (
	good  tone = "good"
	doubt tone = "doubt"
	bad   tone = "bad"
	idle  tone = "idle"
)

// uiPage is all that the page shows.
type uiPage struct {
	Time     time.Time
	Refresh  int // seconds; 0: the page is a file
	Headline string
	Tone     tone   // of the headline
	Untested string // names the Services for which no request could be tried
	Tried    int    // how many Services were tried
	Sampled  bool   // others were left out because there are many
	Problems []finding.Finding
	Hash     string
	Pools    []uiPool
	Services []uiService
	Others   []servicecheck.Other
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
func (p uiPool) Total() string { return output.PoolSize(p.Size) }

func (p uiPool) Left() string { return output.PoolSize(p.Free) }

// Full tells whether the pool deserves a look.
func (p uiPool) Full() bool { return p.Percent >= 90 || p.Waiting > 0 }

// newPage puts the page together.
func newPage(m *model.Cluster) uiPage {
	report, p := diagnose.Status(m), m.Reports.Corrected()
	out := uiPage{Time: m.Now, Hash: m.Config().Hash, Others: report.Others, Versions: report.Check(diagnose.VersionsCheck).Seen}
	if out.Hash != "" && m.Accepted.Value.ConfigMap == nil {
		out.Hash += " (not accepted by a controller)"
	}
	out.Services = servicesOf(m, report.Services, plan.Outcome{Verdicts: p.Verdicts})
	out.Headline, out.Tone = headline(m, report, out.Services)
	if len(report.Untested) > 0 {
		out.Untested = output.ShortList(report.Untested)
	}
	out.Tried, out.Sampled = report.Tried, m.Sampled
	out.ControlPlane, _, _ = strings.Cut(report.Check(diagnose.ControlPlaneCheck).Seen, "\n")
	out.Problems = slices.DeleteFunc(report.Rows(), func(c finding.Finding) bool {
		return c.Verdict == finding.OK || c.Name == report.Served.Name // the Services have a table
	})
	for _, pool := range status.Pools(m) {
		out.Pools = append(out.Pools, uiPool{pool, status.Percent(pool)})
	}
	if m.Reports.Err != nil {
		return out
	}
	out.Asked = p.World.Node
	out.Nodes = nodesOf(m.Reports, observed.Problems(m), out.Services)
	out.History = newHistory(m.Now, out.Nodes, m.History)
	out.Sessions = query.NewSessions(p).Sessions
	if p.ObserveOnly {
		out.Observers = out.Asked
	}
	return out
}

// headline says whether everything is served. It leaves the causes to the findings below it.
func headline(m *model.Cluster, r diagnose.Report, services []uiService) (string, tone) {
	names := map[state][]string{}
	for _, s := range services {
		names[s.State] = append(names[s.State], s.Service)
	}
	some := func(s state, one, many string) string {
		if len(names[s]) == 1 {
			many = one
		}
		return fmt.Sprintf("%d of %d Services %s: %s", len(names[s]), len(services), many, output.ShortList(names[s]))
	}
	switch {
	case len(names[notServed]) > 0:
		return some(notServed, "is not served", "are not served"), bad
	case m.Config().Hash == "":
		return "No configuration is active in namespace " + m.Namespace, bad
	case finding.Worst(r.Checks) == finding.Fail:
		return "The installation needs attention", bad
	case m.Reports.TimedOut:
		return "No announcer answers", bad
	case len(names[inDoubt]) > 0:
		return some(inDoubt, "may be unreachable", "may be unreachable"), doubt
	case len(m.Reports.Partitioned()) > 0:
		return "Services may be unreachable: the announcers disagree", doubt
	case r.Served.Verdict == finding.Unknown || len(names[notChecked]) > r.Unchecked:
		return "It is not known whether all Services are served", doubt
	}

	tried := len(names[served]) + len(names[servedWithWarning])
	count := tried + len(names[announced]) + len(names[announcedWithWarning])
	word := "served"
	if tried < count {
		word = "announced"
	}
	text := fmt.Sprintf("All Services are %s (%d)", word, count)
	switch {
	case len(services) == 0:
		text = "No Service asks for an address"
	case r.Unchecked > 0:
		text = fmt.Sprintf("%s %s, and another program announces %d", output.Count(count, "Service is", "Services are"), word, r.Unchecked)
	case len(names[noPods]) > 0:
		text = fmt.Sprintf("All Services with pods are %s (%d)", word, count)
	}
	inTrouble := map[string]bool{}
	for _, t := range observed.Problems(m) {
		inTrouble[t.Node] = true
	}
	if len(inTrouble) > 0 {
		return text + ", but " + output.Count(len(inTrouble), "node needs", "nodes need") + " attention", doubt
	}
	return text, good
}
