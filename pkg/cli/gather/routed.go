package gather

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
)

// speakersAtMost is how many nodes with a session are asked about an address, and how many
// without one.
const speakersAtMost = 8

// WithRoutes adds to the traces of addresses that BGP announces what their nodes say.
func WithRoutes(ctx context.Context, c *cluster.Cluster, seen cluster.Sight, traces []diagnose.Trace) []diagnose.Trace {
	s, err := seen.Plan.Snapshot()
	if seen.Err != nil || err != nil || len(s.Config.BGP.Peers) == 0 {
		return traces
	}
	routed, down := plan.Routed(s), withoutSession(s.Members)
	chosen, speakers := make([][]*diagnose.Speaker, len(traces)), map[string]*diagnose.Speaker{}
	counts, addresses := make([]int, len(traces)), make([]netip.Addr, len(traces))
	for i, t := range traces {
		addresses[i], _ = netip.ParseAddr(t.Address) // a Service without one has no route
		var nodes []string
		nodes, counts[i] = chooseSpeakers(routed[addresses[i]], down)
		for _, node := range nodes {
			if speakers[node] == nil {
				speakers[node] = &diagnose.Speaker{Node: node}
			}
			chosen[i] = append(chosen[i], speakers[node])
		}
	}
	askSpeakers(ctx, c, speakers)
	out := slices.Clone(traces)
	for i := range out {
		var asked []diagnose.Speaker
		for _, speaker := range chosen[i] {
			asked = append(asked, *speaker)
		}
		if at, found := plan.FindVerdict(seen.Plan.Verdicts, addresses[i]); found && len(asked) > 0 {
			out[i] = out[i].WithRoutes(&seen.Plan.Verdicts[at], asked, counts[i])
		}
	}
	return out
}

// chooseSpeakers returns the nodes to ask, sorted: some with a session, and some without. The
// count is of those, and of all others that may have a session.
func chooseSpeakers(nodes, down []string) (chosen []string, count int) {
	taken := map[bool]int{}
	for _, node := range nodes {
		_, isDown := slices.BinarySearch(down, node)
		if taken[isDown] < speakersAtMost {
			chosen = append(chosen, node)
		}
		taken[isDown]++
	}
	return chosen, taken[false] + min(taken[true], speakersAtMost)
}

// withoutSession names the members that report no BGP session, sorted.
func withoutSession(members []plan.Member) []string {
	var out []string
	for i := range members {
		if members[i].NoSession && !members[i].Away {
			out = append(out, members[i].Name)
		}
	}
	slices.Sort(out)
	return out
}

// askSpeakers fills in what each node says.
func askSpeakers(ctx context.Context, c *cluster.Cluster, speakers map[string]*diagnose.Speaker) {
	a, listing := c.Announcers(ctx)
	var g errgroup.Group
	g.SetLimit(cluster.WaitTogether)
	for _, speaker := range speakers {
		g.Go(func() error {
			err := listing
			if err == nil {
				err = askSpeaker(ctx, a, speaker)
			}
			if err != nil {
				speaker.Why = err.Error()
			}
			return nil
		})
	}
	_ = g.Wait() // each speaker says what went wrong
}

func askSpeaker(ctx context.Context, a *cluster.Announcers, speaker *diagnose.Speaker) error {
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

// SessionOutage returns which nodes have no BGP session, and asks the first of them why.
func (g Gatherer) SessionOutage(ctx context.Context, seen cluster.Sight) diagnose.SessionOutage {
	o := diagnose.SessionOutage{Nodes: withoutSession(seen.Plan.World.Members)}
	if len(o.Nodes) == 0 {
		return o
	}
	for i := range seen.Plan.Verdicts {
		if v := &seen.Plan.Verdicts[i]; v.LacksSessions() {
			o.Dark = append(o.Dark, v.Address.String())
		}
	}
	if a, err := g.cluster.Announcers(ctx); err == nil {
		if p, err := a.Plan(ctx, o.Nodes[0]); err == nil && p.World.Node == o.Nodes[0] {
			o.Sessions = slices.DeleteFunc(sessions(p), func(s diagnose.Session) bool { return !s.Down })
		}
	}
	return o
}
