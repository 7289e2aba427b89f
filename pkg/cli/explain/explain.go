// Package explain gives the commands of package ask to the plugin: explain, members, bgp
// and simulate. It adds what only the API server and the other announcers know.
package explain

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/history"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
)

// Commands returns the commands that ask an announcer.
func Commands(c *cluster.Cluster) []*cobra.Command {
	commands := ask.Commands(ask.Options{
		Program: cluster.Program,
		Asked:   "the announcer on --node, or the first that answers, or a saved page (--file)",
		Pages:   func() ask.Pages { return cluster.NewPages(c) },
		Names:   c.Names,
		Cluster: live{c},
	})
	for _, cmd := range commands {
		if cmd.Name() == "explain" {
			extendExplain(c, cmd)
		}
	}
	return commands
}

// extendExplain lets explain take Services as kubectl does, and say why one has no
// address. That needs no announcer.
func extendExplain(c *cluster.Cluster, cmd *cobra.Command) {
	explain := cmd.RunE
	cmd.Use = "explain ADDRESS|SERVICE|service/SERVICE|NAMESPACE/SERVICE"
	cmd.ValidArgsFunction = cluster.OnlyFirst(c.Complete(c.ServiceNames))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := explain(cmd, args)
		if err == nil || cmd.Flags().Changed("file") || errors.Is(err, context.DeadlineExceeded) || c.APIIsSilent(err) {
			return err // the API server would be as silent again
		}
		g, noClient := gather.New(c)
		if noClient != nil {
			return err
		}
		return cmp.Or(g.WhyNoAddress(cmd.Context(), args[0]), err)
	}
}

// live implements ask.Cluster.
type live struct{ c *cluster.Cluster }

// Confirm asks the announcers that a page misses.
func (l live) Confirm(ctx context.Context, p debugpage.Plan) ask.Words {
	return l.c.Confirm(ctx, p).Words
}

// Amend asks the owners, the journals and the API server.
func (l live) Amend(ctx context.Context, p debugpage.Plan, words ask.Words, answer []ask.Explanation) {
	var entries []debugpage.Entry
	var services []gather.Service
	g, err := gather.New(l.c)
	if err != nil {
		return
	}
	seen := cluster.Sight{Plan: p, Words: words}
	fleet := g.Fleet(ctx, seen).Value
	cluster.Together(
		func() { entries = history.Recent(ctx, l.c, p) },
		func() { services = g.Named(ctx, holders(answer)) },
		func() {
			l.c.Hear(ctx, words, func(node string) bool {
				return slices.ContainsFunc(answer, func(e ask.Explanation) bool { return e.Owner == node && e.StandIn == "" })
			})
		},
	)
	g.Examine(ctx, services, seen, fleet)
	moves := timeline.LastMoves(entries)
	for i := range answer {
		e := &answer[i]
		e.Confirm(p, words)
		if m, ok := moves[e.Address]; ok && m.To == e.Owner {
			e.LastMove = &m
		}
		for _, s := range services {
			if slices.Contains(e.Services, s.Service) {
				addService(e, s)
			}
		}
		for j := range e.Endpoints {
			e.Endpoints[j].Marked = gather.MarkedPods(ctx, l.c, e.Endpoints[j].Service)
		}
	}
}

// holders returns the Services of all addresses, each once.
func holders(answer []ask.Explanation) (keys []string) {
	for _, e := range answer {
		keys = append(keys, e.Services...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// addService adds the findings about a Service, and a conflict that only another announcer sees.
func addService(e *ask.Explanation, s gather.Service) {
	if text := debugpage.ConflictsIn(s.Announced.Message)[e.Address].Text; text != "" && len(e.Conflicts) == 0 {
		e.Conflicts = []string{text}
	}
	for _, f := range s.Findings {
		e.Findings = append(e.Findings, ask.Finding{Service: s.Service, Seen: f.Seen, Do: f.Do})
	}
}
