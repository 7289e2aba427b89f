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
)

// summary is the output of status. The names in it are those of the JSON
// output; changing one is an API change. Lists are never null.
type summary struct {
	Checks   []diagnose.Check `json:"checks"` // controller, announcers, configuration; dead-nodes, conflicts, metal3 and control-plane if there are any
	Pools    []inspect.Pool   `json:"pools"`
	Services int              `json:"services"`
	Trouble  []service        `json:"trouble"` // Services that are not served

	hash string // of the configuration; empty: there is no good one
}

func newStatusCommand(c *cluster) *cobra.Command {
	cmd := c.watchable(&cobra.Command{
		Use:     "status",
		Short:   "Show on one screen whether everything is served",
		Long:    statusHelp,
		Example: statusExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, g gatherer) (ask.Printer, error) {
		s, _, err := g.summary(ctx, c)
		return s, err
	})
	cmd.Flags().BoolP("all-namespaces", "A", false, "no effect: status always covers all namespaces")
	return cmd
}

// summary returns the state of the installation, and all Services of ours.
func (g gatherer) summary(ctx context.Context, c *cluster) (summary, []service, error) {
	if err := ping(ctx, g.client); err != nil {
		return summary{}, nil, err
	}
	a, err := readAllocations(ctx, g.client, g.namespace)
	if err != nil && !errors.Is(err, inspect.ErrNotInForce) { // the checks say why none is
		return summary{}, nil, err
	}
	services, err := g.services(ctx, "", a)
	if err != nil {
		return summary{}, nil, err
	}
	checks := diagnose.Installed(diagnose.Facts{
		Namespace: g.namespace, Absent: g.absent(ctx), Deployment: g.deployment(ctx),
		Controller: g.controller(ctx), Announcers: g.announcers(ctx), Config: g.configuration(ctx),
		Conflicts: known(conflictsOf(services), nil), ControlPlane: g.controlPlane(ctx, c),
		Metal3: g.metal3(ctx), DeadNodes: g.deadNodes(ctx),
	})
	return summary{
		Checks: checks, Pools: append([]inspect.Pool{}, a.Pools...), hash: a.Hash,
		Services: len(services), Trouble: slices.DeleteFunc(slices.Clone(services), service.well),
	}, services, nil
}

// causesFirst returns the checks with a failed configuration first: without one
// nothing else gets ready.
func (s summary) causesFirst() []diagnose.Check {
	i := slices.IndexFunc(s.Checks, func(c diagnose.Check) bool { return c.Name == "configuration" && c.Verdict == diagnose.Fail })
	if i < 0 {
		return slices.Clone(s.Checks)
	}
	return slices.Concat(s.Checks[i:i+1], s.Checks[:i], s.Checks[i+1:])
}

// served judges the Services as a whole.
func (s summary) served() diagnose.Check {
	c := diagnose.Check{Name: "services", Verdict: diagnose.OK, Seen: fmt.Sprintf("%d of ours, %d not served", s.Services, len(s.Trouble))}
	switch {
	case len(s.Trouble) > 0:
		c.Verdict = diagnose.Fail
	case s.hash == "":
		c.Verdict, c.Seen = diagnose.Unknown, "none gets an address before a configuration is in force"
	}
	return c
}

// Print shows what is installed, the pools, and the Services in trouble.
func (s summary) Print(w io.Writer) error { return s.print(w, serviceList.Print) }

// PrintWide shows more of each Service.
func (s summary) PrintWide(w io.Writer) error { return s.print(w, serviceList.PrintWide) }

// Names names the Services in trouble.
func (s summary) Names() []string { return serviceList{s.Trouble}.Names() }

func (s summary) print(w io.Writer, table func(serviceList, io.Writer) error) error {
	var b strings.Builder
	for _, c := range append(s.causesFirst(), s.served()) {
		fmt.Fprintf(&b, "%-14s %-8s %s\n", c.Name, c.Verdict, seenLines(c.Seen, 24))
	}
	if len(s.Pools) > 0 {
		fmt.Fprintln(&b)
		printPools(&b, s.Pools)
	}
	if len(s.Trouble) > 0 {
		fmt.Fprintln(&b)
		if err := table(serviceList{s.Trouble}, &b); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
