package gather

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/fleet"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// A sample has the first addresses, and then one of each further owner, link and family.
const (
	sampleFirst = debugapi.MaxChecks
	maxSample   = 4 * debugapi.MaxChecks
)

// probeInterval is how often a repeated reading has addresses tried.
const probeInterval = time.Minute

// maxSpeakers is how many nodes with a session are asked about an address, and how many
// without one.
const maxSpeakers = 8

// SampleIfAllRun is Sample unless an announcer is missing: that would be the cause of every failure.
func SampleIfAllRun(f fleet.Fleet, all []plan.Verdict) []plan.Verdict {
	if slices.ContainsFunc(f.Troubles(time.Now()), func(t fleet.Trouble) bool { return t.Gone }) {
		return nil
	}
	return Sample(f, all)
}

// Sample is a Scope.Try that chooses some addresses of each owner.
func Sample(_ fleet.Fleet, all []plan.Verdict) (chosen []plan.Verdict) {
	seen := map[string]bool{}
	for _, v := range all {
		kind := fmt.Sprint(v.Owner, v.OwnerLinks, v.Address.Is4())
		wanted := len(chosen) < sampleFirst || !seen[kind] && len(chosen) < maxSample
		if v.Owner != "" && wanted {
			seen[kind] = true
			chosen = append(chosen, v)
		}
	}
	return chosen
}

// probe has the chosen addresses tried, each by a node that does not answer for it.
func (rd reading) probe(ctx context.Context, a *cluster.Announcers) ([]model.Probe, error) {
	f := rd.m.Fleet
	switch {
	case f.Plan.ObserveOnly:
		return nil, errors.New("the announcers only observe, so they ask nobody")
	case f.Snapshot.Node == "":
		return nil, errors.New("the configuration in the announcer's plan cannot be read")
	case rd.scope.Repeated && time.Since(rd.probedAt) < probeInterval:
		moved := func(p model.Probe) bool { return f.Verdict(p.Verdict.Address).Owner != p.Verdict.Owner }
		return slices.DeleteFunc(slices.Clone(rd.probes), moved), nil
	}

	// A verdict that was read from JSON does not know the owner's links.
	chosen := rd.scope.Try(f, plan.Decide(f.Snapshot))
	probes := make([]model.Probe, len(chosen))
	byAsker := map[string][]*model.Probe{}
	var answerers []string
	for i, v := range chosen {
		answerers = append(answerers, v.Answerer())
		p := &probes[i]
		p.Verdict = v
		if !f.OwnerUncertain(v.Address, v.Owner) {
			p.Asker = healthcheck.Asker(f.Snapshot, &v)
		}
		if p.Asker != "" {
			byAsker[p.Asker] = append(byAsker[p.Asker], p)
		}
	}
	if !rd.wholePages {
		rd.addSummaries(ctx, a, answerers) // first, because an owner's wait may end during the probe
	}
	var g errgroup.Group
	g.SetLimit(cluster.MaxConcurrentRequests)
	for asker, some := range byAsker {
		g.Go(func() error {
			probeFrom(ctx, a, asker, some)
			return nil
		})
	}
	_ = g.Wait() // each probe says what went wrong
	if rd.scope.Routes {
		addSpeakers(ctx, a, f, probes)
	}
	if err := cluster.Interrupted(ctx); err != nil {
		return nil, err
	}
	// A later reading would no longer know that the owner was waiting.
	rd.probes = slices.DeleteFunc(slices.Clone(probes), func(p model.Probe) bool { return f.Withholds(&p.Verdict) })
	rd.probedAt = time.Now()
	return probes, nil
}

// probeFrom fills in the checks of one announcer. After an error it asks that one no more.
func probeFrom(ctx context.Context, a *cluster.Announcers, node string, probes []*model.Probe) {
	var err error
	for some := range slices.Chunk(probes, debugapi.MaxChecks) {
		var checks []debugapi.Check
		if err == nil {
			checks, err = askForChecks(ctx, a, node, some)
		}
		for i, p := range some {
			if err != nil {
				p.Check.Why = err.Error()
			} else {
				p.Check.Value = checks[i]
			}
		}
	}
}

// askForChecks has the announcer on a node try some addresses.
func askForChecks(ctx context.Context, a *cluster.Announcers, node string, probes []*model.Probe) ([]debugapi.Check, error) {
	t, ok := a.On(node)
	if !ok {
		return nil, errors.New("its announcer has no running Pod")
	}
	query := url.Values{}
	for _, p := range probes {
		query.Add("address", p.Verdict.Address.String())
	}
	page, err := a.Get(ctx, t, debugapi.CheckPath+"?"+query.Encode())
	if err != nil {
		return nil, err
	}
	var checks []debugapi.Check
	if json.Unmarshal(page, &checks) != nil || len(checks) != len(probes) {
		return nil, fmt.Errorf("this is not a %s page", debugapi.CheckPath)
	}
	return checks, nil
}

// addSpeakers adds to the probes of addresses that BGP announces what their nodes say. Only
// a whole plan has a node's routes.
func addSpeakers(ctx context.Context, a *cluster.Announcers, f fleet.Fleet, probes []model.Probe) {
	routed := plan.Routed(f.Snapshot)
	down := debugapi.NodeSet{Names: f.WithoutSession()}
	chosen := make([][]string, len(probes))
	speakers := map[string]*model.Speaker{}
	for i := range probes {
		chosen[i], probes[i].Unasked = chooseSpeakers(routed[probes[i].Verdict.Address], down)
		for _, node := range chosen[i] {
			speakers[node] = &model.Speaker{Node: node}
		}
	}
	var g errgroup.Group
	g.SetLimit(cluster.MaxConcurrentRequests)
	for _, speaker := range speakers {
		g.Go(func() error {
			if err := askSpeaker(ctx, a, speaker); err != nil {
				speaker.Why = err.Error()
			}
			return nil
		})
	}
	_ = g.Wait() // each speaker says what went wrong
	for i := range probes {
		for _, node := range chosen[i] {
			probes[i].Speakers = append(probes[i].Speakers, *speakers[node])
		}
	}
}

// chooseSpeakers returns the nodes to ask: some with a session, and some without. It counts
// the others that may have a session.
func chooseSpeakers(nodes []string, down debugapi.NodeSet) (chosen []string, unasked int) {
	count := map[bool]int{} // by whether they are down
	for _, node := range nodes {
		isDown := down.Has(node)
		if count[isDown] < maxSpeakers {
			chosen = append(chosen, node)
		}
		count[isDown]++
	}
	return chosen, max(0, count[false]-maxSpeakers)
}

// askSpeaker fills in the peerings and sessions of a node from its whole plan.
func askSpeaker(ctx context.Context, a *cluster.Announcers, speaker *model.Speaker) error {
	p, err := a.Plan(ctx, speaker.Node)
	if err != nil {
		return err
	}
	if p.World.Node != speaker.Node {
		return fmt.Errorf("the announcer on %s answered instead", p.World.Node)
	}
	s, err := p.Snapshot()
	if err != nil {
		return err
	}
	speaker.Peerings, speaker.Sessions, speaker.NoSession = plan.Peerings(s), p.BGP, s.Self.NoSession
	return nil
}
