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

// A sample has the first addresses, and then one of each further owner, link and family.
const (
	sampleFirst  = debugpage.ChecksAtMost
	sampleAtMost = 4 * debugpage.ChecksAtMost
)

// sample chooses the addresses that status and doctor try.
func sample() func(plan.Verdict) bool {
	seen, count := map[string]bool{}, 0
	return func(v plan.Verdict) bool {
		kind := fmt.Sprint(v.Owner, v.OwnerLinks, v.Address.Is4())
		if v.Owner == "" || seen[kind] && count >= sampleFirst || count == sampleAtMost {
			return false
		}
		seen[kind], count = true, count+1
		return true
	}
}

// Trace has the wanted addresses tried, each by a node that does not answer for it.
func (g Gatherer) Trace(ctx context.Context, state State, wanted func(plan.Verdict) bool) ([]diagnose.Trace, error) {
	attempts, err := g.attempts(ctx, state, wanted)
	traces := []diagnose.Trace{}
	for _, at := range attempts {
		traces = append(traces, diagnose.Follow(*at))
	}
	return traces, err
}

// TrySample has a sample of the addresses tried, and adds a finding to each Service that
// seemed well and does not answer.
func (g Gatherer) TrySample(ctx context.Context, state State) {
	attempts, _ := g.attempts(ctx, state, sample()) // other checks say why nobody can be asked
	for _, at := range attempts {
		for i := range state.Services {
			s := &state.Services[i]
			tried := slices.ContainsFunc(s.Findings, func(c diagnose.Check) bool { return c.Name == diagnose.RequestsFinding })
			if slices.Contains(at.Verdict.Services, s.Service) && s.Well() && !tried {
				s.Findings = append(diagnose.Requests(*at, s.Service), s.Findings...)
			}
		}
	}
}

func (g Gatherer) attempts(ctx context.Context, state State, wanted func(plan.Verdict) bool) ([]*diagnose.Attempt, error) {
	if state.Err != nil {
		return nil, state.Err
	}
	if state.Plan.ObserveOnly {
		return nil, errors.New("the announcers only observe, so they ask nobody")
	}
	s, err := state.Plan.Snapshot()
	if err != nil {
		return nil, err
	}
	a, err := g.cluster.Announcers(ctx)
	if err != nil {
		return nil, err
	}
	attempts := prepare(state, s, wanted)
	byAsker := map[string][]*diagnose.Attempt{}
	for _, at := range attempts {
		if at.Asker != "" {
			byAsker[at.Asker] = append(byAsker[at.Asker], at)
		}
	}
	var asking errgroup.Group
	asking.SetLimit(cluster.WaitTogether)
	for asker, some := range byAsker {
		asking.Go(func() error { attempt(ctx, a, asker, some); return nil })
	}
	_ = asking.Wait() // each attempt says what went wrong
	optional, cancel := context.WithTimeout(ctx, g.cluster.Patience(cluster.OptionalWithin))
	defer cancel()
	for _, at := range attempts {
		at.Backends = g.backends(optional, at, s.Services)
	}
	return attempts, cluster.Interrupted(ctx)
}

// prepare returns what is known of the wanted addresses before anybody has asked for them.
func prepare(state State, s plan.Snapshot, wanted func(plan.Verdict) bool) (attempts []*diagnose.Attempt) {
	findings := map[string][]diagnose.Check{}
	for _, svc := range state.Services {
		findings[svc.Service] = svc.Findings
	}
	for _, v := range plan.Decide(s) {
		if !wanted(v) {
			continue
		}
		at := &diagnose.Attempt{Verdict: v, Findings: findings}
		if state.Words.Disputed(state.Plan, v.Address, v.Owner) {
			at.Split = &diagnose.Split{Answerers: state.Words.Answerers(v.Address), Complete: state.Words.Complete()}
		} else {
			at.Asker = evidence.Asker(s, &v)
		}
		attempts = append(attempts, at)
	}
	return attempts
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
