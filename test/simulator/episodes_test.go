package simulator

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// An episode is a set of faults that may overlap, followed by a quiet period.
type episode struct {
	spans []span
	rest  time.Duration
}

// span is a fault with its times, counted from the start of the episode.
type span struct {
	fault
	from, until time.Duration
}

// step begins or ends the fault of a span.
type step struct {
	at     time.Duration
	span   *span
	begins bool
}

func (e episode) steps() []step {
	var steps []step
	for i := range e.spans {
		s := &e.spans[i]
		steps = append(steps, step{s.from, s, true}, step{s.until, s, false})
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return steps
}

// oneAtATime splits e into one episode per fault, each followed by enough time to recover. The
// steps of a reboot stay together.
func (e episode) oneAtATime() []episode {
	var all []episode
	for _, s := range e.spans {
		if !s.joinsLast {
			all = append(all, episode{rest: checker.Recovery})
		}
		last := &all[len(all)-1]
		last.spans = append(last.spans, s)
	}
	return all
}

type (
	nodeFault    = func(*cluster, *node, *rand.Rand) fault
	clusterFault = func(*cluster, *rand.Rand) fault
)

// A choice is a fault that a seed may pick, with a probability proportional to its weight.
type choice[F any] struct {
	name   string
	weight int
	draw   F
}

var (
	nodeFaults = []choice[nodeFault]{
		{"powerOff", 2, powerOff}, {"unplug", 1, unplug}, {"pause", 1, pause}, {"killKubernetes", 1, killKubernetes},
		{"crash", 2, crash}, {"restart", 2, restart}, {"stall", 1, stall},
		{"blockGossip", 1, blockGossip}, {"blockIP", 1, blockIP}, {"cutOneWay", 2, cutOneWay}, {"blockEcho", 1, blockEcho},
		{"cutAPI", 1, cutAPI}, {"drain", 1, drain}, {"cordon", 1, cordon}, {"taint", 1, taint},
		{"noNetwork", 1, noNetwork}, {"proxyUnhealthy", 1, proxyUnhealthy},
		{"forwardingOff", 1, forwardingOff}, {"dropForwarded", 1, dropForwarded}, {"shutOut", 1, shutOut}, {"podsRefuse", 1, podsRefuse},
	}
	separateLinkFaults = []choice[nodeFault]{
		{"serviceLinkDown", 2, serviceLinkDown}, {"serviceLinkDeaf", 2, serviceLinkDeaf}, {"managementLinkDown", 2, managementLinkDown},
	}

	// Only one of these is active at a time.
	clusterFaults = []choice[clusterFault]{
		{"partition", 3, partition}, {"switchOff", 1, switchOff}, {"apiOutage", 1, apiOutage}, {"moveEndpoints", 1, moveEndpoints},
		{"brokenEverywhere", 1, brokenEverywhere}, {"forwardingOffEverywhere", 1, forwardingOffEverywhere},
	}
)

func choose[F any](r *rand.Rand, choices []choice[F]) F {
	var lots []F
	for _, c := range choices {
		lots = append(lots, slices.Repeat([]F{c.draw}, c.weight)...)
	}
	return lots[r.IntN(len(lots))]
}

// drawDuration returns a random duration from one of three ranges: close to the detection time,
// well above it, or around the settling time and a Node's grace period.
func drawDuration(r *rand.Rand) time.Duration {
	ranges := [...][2]int{{50, 2_500}, {4_000, 15_000}, {4_000, 15_000}, {25_000, 70_000}}
	ms := ranges[r.IntN(len(ranges))]
	return time.Duration(ms[0]+r.IntN(ms[1]-ms[0])) * time.Millisecond
}

// A faultSet lists the faults from which a seed chooses.
type faultSet struct {
	ofNodes   []choice[nodeFault]
	ofCluster []choice[clusterFault]
}

// layer2Faults returns the faults that can hit a cluster without BGP.
func (l layout) layer2Faults() faultSet {
	set := faultSet{slices.Clone(nodeFaults), slices.Clone(clusterFaults)}
	if l.separateLink() {
		set.ofNodes = append(set.ofNodes, separateLinkFaults...)
	}
	return set
}

// drawEpisode returns a random episode of up to three events. At most one affects the whole
// cluster, and the others hit different nodes.
func (c *cluster) drawEpisode(r *rand.Rand, faults faultSet) episode {
	if r.IntN(8) == 0 && c.workers > 1 {
		return c.restartDuringPartition(r)
	}
	e, first, events := episode{rest: drawDuration(r)}, drawDuration(r), 1+r.IntN(3)
	drawTimes := func() (from, until time.Duration) {
		if len(e.spans) == 0 {
			return 0, first
		}
		from = time.Duration(r.Int64N(int64(first)))
		return from, from + drawDuration(r)
	}
	if r.IntN(2) == 0 {
		e.spans, events = []span{{choose(r, faults.ofCluster)(c, r), 0, first}}, events-1
	}
	victims := r.Perm(c.workers + c.controlPlanes)
	for _, i := range victims[:min(len(victims), events)] {
		from, until := drawTimes()
		e.spans = append(e.spans, c.drawEvent(r, faults, c.nodes[i], from, until)...)
	}
	return e
}

// drawEvent returns a random fault of node n, or the steps of a reboot.
func (c *cluster) drawEvent(r *rand.Rand, faults faultSet, n *node, from, until time.Duration) []span {
	if r.IntN(10) == 0 {
		return c.reboot(n, []nodeFault{nil, cordon, drain}[r.IntN(3)], from, until-from)
	}
	return []span{{choose(r, faults.ofNodes)(c, n, r), from, until}}
}

// reboot returns the steps of a clean reboot that keeps n powered off for the duration off. prepare
// is nil, or a cordon or drain that starts before the reboot and is undone afterwards.
func (c *cluster) reboot(n *node, prepare nodeFault, from, off time.Duration) []span {
	const preparing, stopping = 2 * time.Second, 4 * time.Second
	stops := from + preparing
	boots := stops + stopping + off
	spans := []span{{powerOff(c, n, nil), stops + stopping, boots}, {shutdown(c, n, nil), stops, boots}}
	if prepare != nil {
		spans = append(spans, span{prepare(c, n, nil), from, boots + preparing})
	}
	for i := 1; i < len(spans); i++ {
		spans[i].joinsLast = true
	}
	return spans
}

// restartDuringPartition returns an episode in which an announcer starts during a partition.
// Independent random faults rarely produce that.
func (c *cluster) restartDuringPartition(r *rand.Rand) episode {
	cut := partition(c, r)
	stop := []nodeFault{crash, restart, powerOff}[r.IntN(3)](c, c.nodes[r.IntN(c.workers+c.controlPlanes)], r)
	stops := drawDuration(r) / 4
	starts := stops + drawDuration(r)/4
	return episode{[]span{{cut, 0, starts + 20*time.Second}, {stop, stops, starts}}, drawDuration(r)}
}
