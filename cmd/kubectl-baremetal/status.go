package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// summary is the output of status. The names in it are those of the JSON
// output; changing one is an API change. Lists are never null.
type summary struct {
	Checks   []diagnose.Check `json:"checks"` // see diagnose.Installed
	Pools    []inspect.Pool   `json:"pools"`
	Services int              `json:"services"`
	Trouble  []service        `json:"trouble"` // Services that are not served
	Idle     []service        `json:"idle"`    // Services that have no pod, as when scaled to zero
	Others   []other          `json:"others"`  // Services of type LoadBalancer that are not ours

	hash   string // of the configuration; empty: there is no good one
	absent bool   // nothing is installed in the namespace
	unsure bool   // no announcer answers, so conditions may be old
}

func newStatusCommand(c *cluster) *cobra.Command {
	cmd := c.watchable(&cobra.Command{
		Use:     "status",
		Short:   "Show on one screen whether everything is served",
		Long:    statusHelp,
		Example: statusExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, g gatherer) (ask.Printer, error) {
		s, _, _, err := g.summary(ctx, c)
		return s, err
	})
	cmd.Flags().BoolP("all-namespaces", "A", false, "no effect: status always covers all namespaces")
	return cmd
}

// summary returns the state of the installation, all Services of ours, and what an announcer sees.
func (g gatherer) summary(ctx context.Context, c *cluster) (s summary, services []service, seen sight, err error) {
	if err := ping(ctx, g.client); err != nil {
		return s, nil, seen, err
	}
	var facts diagnose.Facts
	var plane diagnose.ControlPlane
	together(
		func() { seen = c.look(ctx) },
		func() { plane = g.controlPlane(ctx, c) },
		func() { s, services, err = g.serving(ctx) },
		func() { facts = g.installed(ctx) },
	)
	facts.Conflicts, facts.ControlPlane, facts.Fleet = known(conflictsOf(services), nil), plane, g.fleet(ctx, seen)
	s.Checks, s.absent, s.unsure = diagnose.Installed(facts), facts.Absent, seen.silent()
	return s, services, seen, err
}

// installed returns the facts about our own objects.
func (g gatherer) installed(ctx context.Context) diagnose.Facts {
	f := diagnose.Facts{
		Namespace: g.namespace, Absent: g.absent(ctx), Deployment: g.deployment(ctx),
		Controller: g.controller(ctx), Announcers: g.announcers(ctx), Config: g.configuration(ctx),
		Metal3: g.metal3(ctx), DeadNodes: g.deadNodes(ctx), Versions: g.versions(ctx), Nodes: g.nodes(ctx, &clockRecorder{}),
	}
	if f.Absent {
		f.Elsewhere = g.elsewhere(ctx)
	}
	return f
}

// serving returns a summary without its checks, and all Services of ours.
func (g gatherer) serving(ctx context.Context) (summary, []service, error) {
	a, err := readAllocations(ctx, g.client, g.namespace)
	if err != nil && !errors.Is(err, inspect.ErrNotInForce) { // the checks say why none is
		return summary{}, nil, err
	}
	l, err := g.services(ctx, "", a)
	s := summary{
		Pools: append([]inspect.Pool{}, a.Pools...), hash: a.Hash,
		Services: len(l.Services), Trouble: []service{}, Idle: []service{}, Others: l.Others,
	}
	idle := g.idle(ctx, l.Services)
	for _, svc := range l.Services {
		switch {
		case idle[svc.Service]:
			s.Idle = append(s.Idle, svc)
		case !svc.well():
			s.Trouble = append(s.Trouble, svc)
		}
	}
	return s, l.Services, err
}

// check returns one by its name, the zero Check if it was not made.
func (s summary) check(name string) diagnose.Check {
	if i := slices.IndexFunc(s.Checks, func(c diagnose.Check) bool { return c.Name == name }); i >= 0 {
		return s.Checks[i]
	}
	return diagnose.Check{}
}

// causesFirst returns the checks with a failed configuration first, unless a node is in
// trouble: without a configuration nothing else gets ready.
func (s summary) causesFirst() []diagnose.Check {
	i := slices.IndexFunc(s.Checks, func(c diagnose.Check) bool { return c.Name == "configuration" && c.Verdict == diagnose.Fail })
	if nodes := s.check(diagnose.NodesCheck).Verdict; i < 0 || nodes == diagnose.Warn || nodes == diagnose.Fail {
		return slices.Clone(s.Checks)
	}
	return slices.Concat(s.Checks[i:i+1], s.Checks[:i], s.Checks[i+1:])
}

// served judges the Services as a whole.
func (s summary) served() diagnose.Check {
	c := diagnose.Check{Name: "services", Verdict: diagnose.OK, Seen: fmt.Sprintf("%d of ours, %d not served", s.Services, len(s.Trouble))}
	if len(s.Idle) > 0 {
		c.Seen += fmt.Sprintf(", %d without pods (%s)", len(s.Idle), printable.Few(keysOf(s.Idle)))
	}
	if len(s.Others) > 0 {
		c.Seen += fmt.Sprintf("; %d not ours, see kubectl baremetal services", len(s.Others))
	}
	switch {
	case len(s.Trouble) > 0:
		c.Verdict = diagnose.Fail
	case s.absent && s.Services > 0:
		c.Verdict, c.Seen = diagnose.Unknown, fmt.Sprintf("%d of an installation in another namespace", s.Services)
	case s.hash == "":
		c.Verdict, c.Seen = diagnose.Unknown, "none gets an address before a configuration is in force"
	case s.unsure:
		c.Verdict, c.Seen = diagnose.Unknown, c.Seen+" by their conditions, which no announcer confirms"
	}
	return c
}

// Print shows what is installed, the pools, and the Services in trouble.
func (s summary) Print(w io.Writer) error { return s.print(w, serviceList.Print) }

// PrintWide shows more of each Service.
func (s summary) PrintWide(w io.Writer) error { return s.print(w, serviceList.PrintWide) }

// Names names the Services in trouble.
func (s summary) Names() []string { return serviceList{Services: s.Trouble}.Names() }

func (s summary) print(w io.Writer, table func(serviceList, io.Writer) error) error {
	var b strings.Builder
	for _, c := range append(s.causesFirst(), s.served()) {
		fmt.Fprintf(&b, "%-14s %-8s %s\n", c.Name, c.Verdict, seenLines(c.Seen, 24))
		if c.Do != "" && c.Verdict != diagnose.OK {
			fmt.Fprintf(&b, "%24s-> %s\n", "", printable.Line(c.Do))
		}
	}
	if len(s.Pools) > 0 {
		fmt.Fprintln(&b)
		printPools(&b, s.Pools)
	}
	if len(s.Trouble) > 0 {
		fmt.Fprintln(&b)
		if err := table(serviceList{Services: s.Trouble}, &b); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
