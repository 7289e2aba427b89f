package dump

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
)

// Each plan describes the whole cluster, so the plans of 500 nodes and 5,000 Services would take
// gigabytes, and be nearly identical. The command's help states the first two limits.
const (
	smallCluster = 16       // up to this many announcers, all plans are kept regardless of size
	planBudget   = 64 << 20 // otherwise, no more plans are requested after this many bytes
	planBatch    = 4        // the number of plans that are requested together
)

// plans adds the announcers' /debug/plan pages to the archive.
func (d *dump) plans(ctx context.Context, c *cluster.Cluster) {
	a, err := c.Announcers(ctx)
	switch {
	case err != nil:
		d.noteError("plans", err)
	case len(a.Targets) <= smallCluster:
		a.Plans(ctx, a.Targets, d.plan)
	default:
		d.plansWithinBudget(ctx, a, d.summaries(ctx, a))
	}
}

// summaries adds the summary of every announcer to the archive. It returns the announcers that have
// responded, in the order in which their plans are worth keeping.
func (d *dump) summaries(ctx context.Context, a *cluster.Announcers) (targets []cluster.Target) {
	d.progressf("summaries: querying %d announcers", len(a.Targets))
	set := a.ReadSummaries(ctx)
	d.add("summaries.json", set.Summaries, nil)
	for node, cause := range set.Unread {
		d.noteError(planFile(node), errors.New(cause))
	}
	for _, node := range set.DistinctViewsFirst() {
		if t, ok := a.On(node); ok {
			targets = append(targets, t)
		}
	}
	return targets
}

// plansWithinBudget adds the plans of targets until planBudget is used up, and reports how many are
// left out.
func (d *dump) plansWithinBudget(ctx context.Context, a *cluster.Announcers, targets []cluster.Target) {
	done, size := 0, 0
	for batch := range slices.Chunk(targets, planBatch) {
		if size >= planBudget {
			omission := fmt.Errorf("%d of %d are left out because of their size; summaries.json has the state of these nodes", len(targets)-done, len(targets))
			d.noteError("plans", omission)
			d.progressf("plans: %v", omission)
			return
		}
		a.Plans(ctx, batch, func(h cluster.PageResult) {
			size += len(h.Page)
			d.plan(h)
		})
		if ctx.Err() != nil {
			return
		}
		done += len(batch)
		d.progressf("plans: %d of %d", done, len(targets))
	}
}

// plan adds one announcer's /debug/plan page to the archive, or records why it could not be
// fetched.
func (d *dump) plan(h cluster.PageResult) {
	if h.Page == nil {
		d.noteError(planFile(h.Node), h.Err)
	} else {
		d.add(planFile(h.Node), json.RawMessage(h.Page), nil)
	}
}

func planFile(node string) string { return "plans/" + cmp.Or(node, "announcer") + ".json" }
