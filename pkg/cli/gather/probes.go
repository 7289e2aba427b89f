package gather

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// probeInterval is the minimum time between samples with Scope.Repeated.
const probeInterval = time.Minute

// maxSpeakers limits how many nodes are queried for their BGP routes to an IP. It applies
// separately to nodes with and without a session.
const maxSpeakers = 8

// probe has the announcers probe the IPs that Scope.Try chooses, and the IPs of Scope.Failed. With
// Scope.Repeated it returns cached results for the former until probeInterval has passed.
func (rd reading) probe(ctx context.Context, a *cluster.Announcers) ([]model.Probe, error) {
	set := rd.m.Reports
	switch {
	case set.Plan.ObserveOnly:
		return nil, errors.New("the announcers only observe, so they send no probes")
	case set.Snapshot.Node == "":
		return nil, errors.New("the configuration in the announcer's plan cannot be read")
	}
	if rd.scope.Repeated {
		// Without their UIDs all Services would count as new, and the rotation would start over.
		rd.versions.wait()
		if why := rd.m.Services.Why; why != "" {
			return nil, errors.New(why)
		}
	}

	sampleIsDue := !rd.scope.Repeated || time.Since(rd.sampledAt) >= probeInterval
	chosen := rd.chooseAddresses(sampleIsDue)
	probes := rd.sendProbes(ctx, a, chosen)
	if err := cluster.Interrupted(ctx); err != nil {
		return nil, err
	}
	if rd.scope.Repeated {
		rd.rotation.markProbed(chosen, rd.versions, time.Now())
	}
	if sampleIsDue {
		rd.probes, rd.sampledAt = nil, time.Now()
	}
	cached := slices.DeleteFunc(rd.probes, func(p model.Probe) bool {
		_, replaced := slices.BinarySearchFunc(chosen, p.Verdict, byAddress)
		return replaced
	})
	// Do not cache the probes of IPs whose owner was not responding yet. A later Read could no
	// longer explain their failure.
	explainable := slices.DeleteFunc(slices.Clone(probes), func(p model.Probe) bool { return set.NotResponding(&p.Verdict) })
	rd.probes = slices.Concat(cached, explainable)

	missing := missingAnnouncers(set)
	isObsolete := func(p model.Probe) bool {
		current := set.Verdict(p.Verdict.Address)
		sameOwner := isAnnounced(*current) && current.Owner == p.Verdict.Owner
		if !sameOwner || !rd.rotation.hasSameServices(*current, rd.versions) {
			return true
		}
		// The reason why only the pods were probed depends on the sessions and the announcers.
		samePaths := maps.Equal(current.WithoutSession, p.Verdict.WithoutSession) && slices.Equal(missing, p.MissingAnnouncers)
		return !samePaths && !hasResultsForIP(p)
	}
	probes = append(probes, slices.DeleteFunc(cached, isObsolete)...)
	slices.SortFunc(probes, func(a, b model.Probe) int { return byAddress(a.Verdict, b.Verdict) })
	return probes, nil
}

// hasResultsForIP reports whether an announcer has returned results for the IP of p, and not only for its pods.
func hasResultsForIP(p model.Probe) bool {
	for _, c := range p.Compared {
		if len(c.Links)+len(c.Through) > 0 {
			return true
		}
	}
	return false
}

func byAddress(a, b plan.Verdict) int { return a.Address.Compare(b.Address) }

// chooseAddresses returns the verdicts of the IPs to probe now, sorted by IP: some of Scope.Failed
// and, if withSample is set, the choice of Scope.Try.
func (rd reading) chooseAddresses(withSample bool) []plan.Verdict {
	if !withSample && len(rd.scope.Failed) == 0 {
		return nil
	}
	// Recompute the verdicts, because their JSON form lacks details of the owner's interfaces.
	set := rd.m.Reports
	all := plan.Decide(set.Snapshot)
	chosen := chooseFailed(set, all, rd.scope.Failed)
	if withSample {
		if len(all) > sampleFirst {
			rd.versions.sortNewestFirst(all)
		}
		if rd.scope.Repeated {
			rd.rotation = rd.rotation.update(all, rd.versions, rd.m.Now)
			rd.rotation.reorder(set, rd.versions, all)
		}
		announced := countAnnounced(all)
		sample := rd.scope.Try(set, all)
		rd.sampled = len(sample) >= sampleFirst && countAnnounced(sample) < announced
		chosen = append(chosen, sample...)
	}
	slices.SortFunc(chosen, byAddress)
	return slices.CompactFunc(chosen, func(a, b plan.Verdict) bool { return a.Address == b.Address })
}

// sendProbes has the announcers probe the chosen IPs and the pods behind them, and returns one
// result for each IP.
func (rd reading) sendProbes(ctx context.Context, a *cluster.Announcers, chosen []plan.Verdict) []model.Probe {
	if len(chosen) == 0 {
		return nil
	}
	set := rd.m.Reports
	probes := make([]model.Probe, len(chosen))
	var responders []string
	for i, v := range chosen {
		responders = append(responders, v.Answerer())
		probes[i] = model.Probe{Verdict: v, Time: rd.m.Now}
	}
	rd.addSummaries(ctx, a, responders) // first, because an owner's wait may end during the probe
	probed := limitedTo(set.Snapshot, chosen)
	advertising := plan.Advertising(probed)
	questions := assign(set, advertising, probes)
	cluster.Parallel(
		func() { rd.runProbes(ctx, a, questions) },
		func() {
			if rd.scope.Routes {
				addSpeakers(ctx, a, plan.Routed(probed), advertising, probes)
			}
		},
	)
	missing := missingAnnouncers(set)
	for i := range probes {
		probes[i].MissingAnnouncers = missing
		noneSent := len(probes[i].Compared) == 0
		if noneSent || set.NotResponding(&probes[i].Verdict) {
			probes[i].Incomplete = true
		}
	}
	return probes
}

// limitedTo returns a copy of s with only the Services that have an IP in verdicts.
func limitedTo(s plan.Snapshot, verdicts []plan.Verdict) plan.Snapshot {
	wanted := map[netip.Addr]bool{}
	for i := range verdicts {
		wanted[verdicts[i].Address] = true
	}
	s.Services = slices.DeleteFunc(slices.Clone(s.Services), func(svc plan.Service) bool {
		return !slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return wanted[a] })
	})
	return s
}

// addSpeakers sets Speakers in each probe to the BGP state of some of the nodes that should
// advertise its IP, according to routed. advertising omits the nodes that have no session for it.
// It reads these nodes' full plans, because summaries contain no routes.
func addSpeakers(ctx context.Context, a *cluster.Announcers, routed, advertising map[netip.Addr][]string, probes []model.Probe) {
	chosen := make([][]string, len(probes))
	speakers := map[string]*model.Speaker{}
	for i := range probes {
		address := probes[i].Verdict.Address
		chosen[i], probes[i].NotQueried = chooseSpeakers(routed[address], debugapi.NodeSet{AllBut: true, Names: advertising[address]})
		for _, node := range chosen[i] {
			speakers[node] = &model.Speaker{Node: node}
		}
	}
	var g errgroup.Group
	g.SetLimit(cluster.MaxConcurrentRequests)
	for _, speaker := range speakers {
		g.Go(func() error {
			if err := readSpeaker(ctx, a, speaker); err != nil {
				speaker.Why = err.Error()
			}
			return nil
		})
	}
	_ = g.Wait() // errors are stored in Speaker.Why
	for i := range probes {
		for _, node := range chosen[i] {
			speaker := *speakers[node]
			speaker.NoSession = speaker.NoSession || !slices.Contains(advertising[probes[i].Verdict.Address], node)
			probes[i].Speakers = append(probes[i].Speakers, speaker)
		}
	}
}

// chooseSpeakers picks up to maxSpeakers nodes with a BGP session, and as many that are in down,
// which have none. notQueried is the number of remaining nodes with a session.
func chooseSpeakers(nodes []string, down debugapi.NodeSet) (chosen []string, notQueried int) {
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

// readSpeaker fetches the full plan of speaker.Node, and copies its BGP peerings and sessions into
// speaker.
func readSpeaker(ctx context.Context, a *cluster.Announcers, speaker *model.Speaker) error {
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
