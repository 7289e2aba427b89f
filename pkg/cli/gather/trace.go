package gather

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/evidence"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
)

// sampleAtMost is how many addresses doctor tries.
const sampleAtMost = 4 * debugpage.ChecksAtMost

// sample chooses the first address of each owner, link and family.
func sample() func(plan.Verdict) bool {
	seen := map[string]bool{}
	return func(v plan.Verdict) bool {
		kind := fmt.Sprint(v.Owner, v.OwnerLinks, v.Address.Is4())
		if v.Owner == "" || seen[kind] || len(seen) == sampleAtMost {
			return false
		}
		seen[kind] = true
		return true
	}
}

// Trace has the wanted addresses tried, each by a node that does not answer for it.
func Trace(ctx context.Context, c *cluster.Cluster, wanted func(plan.Verdict) bool) ([]diagnose.Trace, error) {
	a, err := c.Announcers(ctx)
	if err != nil {
		return nil, err
	}
	p, err := a.Plan(ctx, "")
	if err != nil {
		return nil, err
	}
	if p.ObserveOnly {
		return nil, errors.New("the announcers only observe, so they ask nobody")
	}
	s, err := p.Snapshot()
	if err != nil {
		return nil, err
	}
	var attempts []*diagnose.Attempt
	byAsker := map[string][]*diagnose.Attempt{}
	for _, v := range plan.Decide(s) {
		if !wanted(v) {
			continue
		}
		at := &diagnose.Attempt{Verdict: v, Asker: evidence.Asker(s, &v)}
		if attempts = append(attempts, at); at.Asker != "" {
			byAsker[at.Asker] = append(byAsker[at.Asker], at)
		}
	}
	var g errgroup.Group
	g.SetLimit(cluster.WaitTogether)
	for asker, some := range byAsker {
		g.Go(func() error { attempt(ctx, a, asker, some); return nil })
	}
	_ = g.Wait() // each attempt says what went wrong
	traces := []diagnose.Trace{}
	for _, at := range attempts {
		traces = append(traces, diagnose.Follow(*at))
	}
	return traces, cluster.Interrupted(ctx)
}

// attempt fills in the checks of one announcer. After an error it asks that one no more.
func attempt(ctx context.Context, a *cluster.Announcers, node string, attempts []*diagnose.Attempt) {
	var err error
	for some := range slices.Chunk(attempts, debugpage.ChecksAtMost) {
		var checks []debugpage.Check
		if err == nil {
			checks, err = askForChecks(ctx, a, node, some)
		}
		for i, at := range some {
			if err != nil {
				at.Check.Why = err.Error()
			} else {
				at.Check.Value = checks[i]
			}
		}
	}
}

func askForChecks(ctx context.Context, a *cluster.Announcers, node string, attempts []*diagnose.Attempt) ([]debugpage.Check, error) {
	t, ok := a.On(node)
	if !ok {
		return nil, errors.New("its announcer has no running Pod")
	}
	query := url.Values{}
	for _, at := range attempts {
		query.Add("address", at.Verdict.Address.String())
	}
	page, err := a.Get(ctx, t, debugpage.CheckPath+"?"+query.Encode())
	if err != nil {
		return nil, err
	}
	var checks []debugpage.Check
	if json.Unmarshal(page, &checks) != nil || len(checks) != len(attempts) {
		return nil, fmt.Errorf("this is not a %s page", debugpage.CheckPath)
	}
	return checks, nil
}
