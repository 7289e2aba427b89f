package gather

import (
	"cmp"
	"context"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/fleet"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
)

// announcers reads a plan and the summaries, and then what depends on them.
func (x reading) announcers(ctx context.Context) {
	if given := x.scope.Fleet; given != nil && given.Err != nil {
		x.m.Fleet = *given
		return
	}
	a, err := x.cluster.AnnouncersIn(x.lists)
	switch {
	case x.scope.Fleet != nil:
		x.m.Fleet = *x.scope.Fleet
	case err != nil:
		x.m.Fleet = cluster.Failed(err)
	default:
		finish := x.readFleet(ctx, a)
		defer finish()
	}
	if err := cmp.Or(x.m.Fleet.Err, err); err != nil {
		x.m.Probes.Why = err.Error()
		return
	}
	cluster.Parallel(
		func() { x.addSummaries(ctx, a, x.scope.Nodes) },
		func() {
			if x.scope.History {
				x.m.History = x.recent(ctx, a)
			}
		},
	)
	if x.scope.Try != nil {
		x.m.Probes = model.KnownIf(x.probe(ctx, a))
	}
}

// comparedNodes is how many other nodes are asked, so that a node can be compared with them.
const comparedNodes = 3

// addSummaries asks some nodes, and a few others.
func (x reading) addSummaries(ctx context.Context, a *cluster.Announcers, nodes []string) {
	wanted := map[string]bool{}
	for _, node := range nodes {
		if node != "" {
			wanted[node] = true
		}
	}
	if len(wanted) == 0 {
		return
	}
	limit := len(wanted) + comparedNodes
	for _, m := range x.m.Fleet.Plan.World.Members {
		if len(wanted) < limit && !m.Away {
			wanted[m.Name] = true
		}
	}
	a.AddSummaries(ctx, x.m.Fleet, func(node string) bool { return wanted[node] })
}

// readFleet reads a plan and the summaries. A thorough reading goes on waiting for the announcers
// that the plan misses until finish returns, so that a dead node does not hold up the probes.
func (x reading) readFleet(ctx context.Context, a *cluster.Announcers) (finish func()) {
	finish = func() {}
	p, err := a.Plan(ctx, "")
	if err != nil {
		x.m.Fleet = cluster.Failed(err)
		return finish
	}
	if x.scope.Thorough {
		addLate := a.AwaitSuspects(ctx, p)
		finish = func() { addLate(x.m.Fleet) }
	}
	x.m.Fleet = a.Confirm(ctx, p, func(f fleet.Fleet) cluster.ExtraNodes { return x.summariesWanted(a, f) })
	x.wholePages = x.wholePages || x.m.Fleet.WholePages
	return finish
}

// summariesWanted names the nodes that are asked besides those that the plan misses.
func (x reading) summariesWanted(a *cluster.Announcers, f fleet.Fleet) (nodes cluster.ExtraNodes) {
	if !x.scope.Installation {
		return nodes
	}
	var all []string
	for _, t := range a.Targets {
		all = append(all, t.Node)
	}
	if x.scope.Thorough {
		return cluster.ExtraNodes{Needed: all}
	}
	nodes.Needed = f.WithoutSession() // only they can say why
	if !x.wholePages {
		nodes.Optional = all
	}
	if x.scope.Repeated {
		nodes.Needed = nodes.Needed[:min(len(nodes.Needed), cluster.MaxConcurrentRequests)]
		nodes.Optional = nodes.Optional[:min(len(nodes.Optional), cluster.MaxConcurrentRequests-len(nodes.Needed))]
	}
	return nodes
}
