package gather

import (
	"cmp"
	"context"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// announcers reads one announcer's plan and the other announcers' summaries into the model. It then
// adds the traffic counters, history and probes that the scope requests.
func (rd reading) announcers(ctx context.Context) {
	if given := rd.scope.Reports; given != nil && given.Err != nil {
		rd.m.Reports = *given
		return
	}
	a, err := rd.cluster.AnnouncersIn(rd.lists)
	switch {
	case rd.scope.Reports != nil:
		rd.m.Reports = *rd.scope.Reports
	case err != nil:
		rd.m.Reports = cluster.Failed(err)
	default:
		finish := rd.readReports(ctx, a)
		defer finish()
	}
	if err := cmp.Or(rd.m.Reports.Err, err); err != nil {
		rd.m.Probes.Why = err.Error()
		return
	}
	cluster.Parallel(
		func() { rd.addSummaries(ctx, a, rd.scope.Nodes) },
		func() { rd.m.Traffic = a.Traffic(ctx, rd.scope.TrafficNodes, rd.scope.Traffic) },
		func() {
			if rd.scope.History {
				rd.m.History = rd.recentHistory(ctx, a)
			}
		},
	)
	if rd.scope.Try != nil {
		rd.m.Probes = model.KnownIf(rd.probe(ctx, a))
		rd.m.Sampled = rd.sampled
	}
}

// comparedNodes is how many additional nodes are queried, to compare a node's settings with theirs.
const comparedNodes = 3

// addSummaries adds announcer summaries to the model, for the given nodes and, for comparison, a
// few other nodes.
func (rd reading) addSummaries(ctx context.Context, a *cluster.Announcers, nodes []string) {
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
	for _, m := range rd.m.Reports.Plan.World.Members {
		if len(wanted) < limit && !m.Away {
			wanted[m.Name] = true
		}
	}
	a.AddSummaries(ctx, rd.m.Reports, func(node string) bool { return wanted[node] })
}

// readReports reads one announcer's plan and the other announcers' summaries into the model. With
// Scope.Thorough, requests to announcers that appear to be down continue in the background, so that
// a dead node does not delay the probes. finish waits for them and adds their replies.
func (rd reading) readReports(ctx context.Context, a *cluster.Announcers) (finish func()) {
	finish = func() {}
	p, err := a.Plan(ctx, "")
	if err != nil {
		rd.m.Reports = cluster.Failed(err)
		return finish
	}
	if rd.scope.Thorough {
		addLate := a.AwaitSuspects(ctx, p)
		finish = func() { addLate(rd.m.Reports) }
	}
	rd.m.Reports = a.Confirm(ctx, p, func(set reports.Set) []string { return rd.summariesWanted(a, set) })
	return finish
}

// summariesWanted returns the nodes whose summary the scope needs, in addition to the nodes that
// appear to be down, which are always queried.
func (rd reading) summariesWanted(a *cluster.Announcers, set reports.Set) []string {
	switch {
	case !rd.scope.Installation:
		return nil
	case rd.scope.Thorough || !rd.scope.Repeated:
		return a.Nodes()
	}
	// Nodes without a BGP session come first, because only their own summaries have the reason.
	nodes := append(set.LackingSessions(), a.Nodes()...)
	return nodes[:min(len(nodes), cluster.MaxConcurrentRequests)]
}
