package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// confirmTimeout is the idle timeout for querying a node that another announcer reports as down.
// Most such nodes are dead, so it is short.
const confirmTimeout = 1500 * time.Millisecond

// ReadReports finds the announcers and reads their reports. An error is returned in the result's Err.
func (c *Cluster) ReadReports(ctx context.Context) reports.Set {
	a, err := c.Announcers(ctx)
	if err != nil {
		return Failed(err)
	}
	return a.ReadReports(ctx)
}

// ReadReports reads one announcer's plan, and the summaries of the announcers that it shows as down.
// An error is returned in the result's Err.
func (a *Announcers) ReadReports(ctx context.Context) reports.Set {
	p, err := a.Plan(ctx, "")
	if err != nil {
		return Failed(err)
	}
	return a.Confirm(ctx, p, nil)
}

// ReadHosts reads one announcer's plan and the summaries of all nodes, which include their
// interfaces. An error is returned in the result's Err.
func (a *Announcers) ReadHosts(ctx context.Context) reports.Set {
	p, err := a.Plan(ctx, "")
	if err != nil {
		return Failed(err)
	}
	return a.Confirm(ctx, p, func(reports.Set) []string { return a.Nodes() })
}

// Nodes returns the names of the announcers' nodes.
func (a *Announcers) Nodes() (names []string) {
	for _, t := range a.Targets {
		names = append(names, t.Node)
	}
	return names
}

// Confirm cross-checks the plan p, and returns it with the summaries that it has read. It queries
// the announcers that p shows as down, and the nodes that extra returns, unless extra is nil. If an
// announcer that p shows as down is running, the cluster is partitioned, and Confirm queries all
// the others too.
func (a *Announcers) Confirm(ctx context.Context, p debugapi.Plan, extra func(reports.Set) []string) reports.Set {
	set := reports.FromPlan(p)
	suspects := debugapi.NodeSet{Names: set.Suspects()}
	var others debugapi.NodeSet
	if extra != nil {
		others.Names = slices.Sorted(slices.Values(extra(set)))
	}
	isOther := func(node string) bool { return others.Has(node) && !suspects.Has(node) }
	var ofSuspects, ofOthers []summaryResult
	Parallel(
		func() { ofSuspects = a.withConfirmTimeout().summaries(ctx, set, suspects.Has) },
		func() { ofOthers = a.summaries(ctx, set, isOther) },
	)
	addSummaries(set, slices.Concat(ofSuspects, ofOthers))
	if len(set.Partitioned()) > 0 {
		a.AddSummaries(ctx, set, func(string) bool { return true })
	}
	return set
}

// AddSummaries adds to set the summaries of the wanted nodes that have not been queried yet. It uses
// a short timeout.
func (a *Announcers) AddSummaries(ctx context.Context, set reports.Set, wanted func(node string) bool) {
	addSummaries(set, a.withConfirmTimeout().summaries(ctx, set, wanted))
}

// AddAllSummaries adds to set the summaries of all nodes that have not been queried yet. Unlike
// AddSummaries, it uses the full timeout.
func (a *Announcers) AddAllSummaries(ctx context.Context, set reports.Set) {
	addSummaries(set, a.summaries(ctx, set, func(string) bool { return true }))
}

// ReadSummaries reads the summaries of all announcers, and no plan.
func (a *Announcers) ReadSummaries(ctx context.Context) reports.Set {
	set := reports.Set{Summaries: map[string]debugapi.Summary{}, Unread: map[string]string{}}
	a.AddAllSummaries(ctx, set)
	return set
}

// AwaitSuspects queries the announcers that p shows as down, in the background and, unlike Confirm,
// with the full timeout. The returned function waits for the replies, and adds them to its argument
// for the nodes whose earlier request failed.
func (a *Announcers) AwaitSuspects(ctx context.Context, p debugapi.Plan) func(reports.Set) {
	results := make(chan []summaryResult, 1)
	go func() {
		set := reports.FromPlan(p)
		suspects := debugapi.NodeSet{Names: set.Suspects()}
		results <- a.summaries(ctx, set, suspects.Has)
	}()
	return func(set reports.Set) {
		addSummaries(set, slices.DeleteFunc(<-results, func(r summaryResult) bool { return set.Unread[r.node] == "" }))
	}
}

// withConfirmTimeout returns a copy of a that uses the shorter idle timeout for nodes that are
// probably dead.
func (a *Announcers) withConfirmTimeout() *Announcers {
	short := *a
	short.idleTimeout = a.confirmTimeout
	return &short
}

// summaryResult is the summary of the announcer on a node, or why there is none.
type summaryResult struct {
	node    string
	summary debugapi.Summary
	err     error
}

// summaries fetches the summaries of the wanted nodes for which set has neither a summary nor an
// error.
func (a *Announcers) summaries(ctx context.Context, set reports.Set, wanted func(node string) bool) (results []summaryResult) {
	targets := slices.DeleteFunc(slices.Clone(a.Targets), func(t Target) bool {
		_, answered := set.Summaries[t.Node]
		return answered || set.Unread[t.Node] != "" || t.Node == "" || !wanted(t.Node)
	})
	a.Each(ctx, targets, debugapi.PlanPath+"?"+debugapi.NodeScope, func(t Target, r Reply) {
		result := summaryResult{node: t.Node, err: r.Err}
		if r.Err == nil {
			result.summary, result.err = readSummary(r.Page)
		}
		results = append(results, result)
	})
	return results
}

// readSummary parses an announcer's summary page.
func readSummary(page []byte) (debugapi.Summary, error) {
	var short debugapi.ShortPlan
	if err := json.Unmarshal(page, &short); err != nil {
		return debugapi.Summary{}, fmt.Errorf("read the summary: %w", err)
	}
	if short.Summary == nil {
		return debugapi.Summary{}, errors.New("read the summary: the page has none")
	}
	return *short.Summary, nil
}

// addSummaries stores each result in set.Summaries, or its error in set.Unread.
func addSummaries(set reports.Set, results []summaryResult) {
	for _, r := range results {
		if r.err != nil {
			set.Unread[r.node] = r.err.Error()
		} else {
			set.Summaries[r.summary.Node] = r.summary
			delete(set.Unread, r.node)
		}
	}
}
