package simulator

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// cost is what a fault may do to the addresses of the nodes that it hits.
type cost int

const (
	nothing cost = iota // they stay
	standIn             // they stay where another node can stand in
	moves               // they may move, and return later
)

// fault is something that happens to a cluster, and ends. Both functions run
// inside change.
type fault struct {
	name       string
	hits       []*node
	cost       cost
	planned    bool // alone, it loses no request
	inOneView  bool // whoever it hits goes on seeing what the others see, or is off
	begin, end func()
}

// nodeFaults are those of one node, each as often as it is to be drawn.
var nodeFaults = []func(*cluster, *node, *rand.Rand) fault{
	powerOff, powerOff, unplug, crash, crash, restart, restart, stall, changeRules,
	blockGossip, blockIP, cutOneWay, cutOneWay, blockEcho, cutAPI, drain, cordon,
}

// clusterFaults are those of the whole cluster. Only one lasts at a time.
var clusterFaults = []func(*cluster, *rand.Rand) fault{partition, partition, partition, apiOutage, moveEndpoints}

func toggle(flag *bool, then func()) (begin, end func()) {
	return func() { *flag = true; then() }, func() { *flag = false; then() }
}

func (n *node) fault(what string, c cost, begin, end func()) fault {
	return fault{name: n.name + " " + what, hits: []*node{n}, cost: c, begin: begin, end: end}
}

func powerOff(c *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.off, func() { c.kill(n) })
	f := n.fault("loses power", moves, begin, end)
	f.inOneView = true
	return f
}

func unplug(_ *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.unplugged, func() { n.plugged = time.Now() })
	return n.fault("is unplugged", moves, begin, end)
}

// down returns a fault during which the kubelet starts no announcer.
func (c *cluster) down(n *node, what string, stop func()) fault {
	return n.fault(what, standIn, func() { n.wanted = false; stop() }, func() { n.wanted = true; c.start(n) })
}

func crash(c *cluster, n *node, _ *rand.Rand) fault {
	return c.down(n, "has its announcer killed", func() { c.kill(n) })
}

func restart(c *cluster, n *node, _ *rand.Rand) fault {
	f := c.down(n, "has its announcer stopped", func() {
		if a := n.announcer; a != nil {
			a.terminating = true
			a.terminate()
		}
	})
	f.planned = true
	return f
}

// changeRules is a restart that upgrades or downgrades the announcer. Other
// rules may choose another owner for any address.
func changeRules(c *cluster, n *node, r *rand.Rand) fault {
	f, older := restart(c, n, r), 2+r.IntN(election.Rules-2)
	stop := f.begin
	f.name, f.hits, f.cost, f.planned = fmt.Sprintf("%s switches between rules %d and %d", n.name, older, election.Rules), c.nodes, moves, false
	f.begin = func() {
		if n.rules != 0 {
			older = 0
		}
		n.rules = older
		stop()
	}
	return f
}

func stall(_ *cluster, n *node, _ *rand.Rand) fault {
	set := func(stalled bool) func() {
		return func() {
			if n.announcer != nil {
				n.announcer.stalled = stalled
			}
		}
	}
	return n.fault("has its announcer stalled", standIn, set(true), set(false))
}

// firewall returns a fault that drops packets.
func (c *cluster) firewall(n *node, what string, cost cost, drops filter) fault {
	return n.fault(what, cost, func() { c.filters[&drops] = true }, func() { delete(c.filters, &drops) })
}

func blockGossip(c *cluster, n *node, _ *rand.Rand) fault {
	return c.firewall(n, "has its gossip port blocked", standIn, func(from, to *machine, p protocol) bool {
		return p == gossip && (from == n.machine || to == n.machine)
	})
}

func blockEcho(c *cluster, n *node, _ *rand.Rand) fault {
	return c.firewall(n, "answers no echo request", nothing, func(from, _ *machine, p protocol) bool {
		return p == icmp && from == n.machine
	})
}

func blockIP(c *cluster, n *node, _ *rand.Rand) fault {
	return c.firewall(n, "exchanges only ARP with other nodes", moves, func(from, to *machine, _ protocol) bool {
		return from == n.machine || to == n.machine
	})
}

func cutOneWay(c *cluster, n *node, r *rand.Rand) fault {
	switch other, kind := c.nodes[r.IntN(c.workers)], r.IntN(3); {
	case kind == 0:
		return c.firewall(n, "receives no IP from other nodes", moves, func(_, to *machine, _ protocol) bool { return to == n.machine })
	case kind == 1, other == n:
		return c.firewall(n, "sends no IP to other nodes", moves, func(from, _ *machine, _ protocol) bool { return from == n.machine })
	default:
		f := c.firewall(n, "sends no IP to "+other.name, moves, func(from, to *machine, _ protocol) bool {
			return from == n.machine && to == other.machine
		})
		f.hits = append(f.hits, other)
		return f
	}
}

func cutAPI(c *cluster, n *node, _ *rand.Rand) fault {
	return n.fault("is cut from the API server", moves, func() { c.api.cut[n.machine] = true }, func() { delete(c.api.cut, n.machine) })
}

func drain(c *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.drained, func() { c.putNode(n) })
	f := n.fault("has the drain annotation", moves, begin, end)
	f.planned, f.inOneView = true, true
	return f
}

func cordon(c *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.cordoned, func() { c.putNode(n) })
	f := n.fault("is cordoned", nothing, begin, end)
	f.planned = true
	return f
}

// partition cuts up to half of the announcers off, together with the second client.
func partition(c *cluster, r *rand.Rand) fault {
	all := c.workers + c.controlPlanes
	var far []*node
	for _, i := range r.Perm(all)[:all/2-r.IntN(max(all/2, 1))*r.IntN(2)] {
		far = append(far, c.nodes[i])
	}
	return c.partition(far, r.IntN(3) == 0)
}

func (c *cluster) partition(far []*node, loseAPI bool) fault {
	set := func(side int) func() {
		return func() {
			if c.clients[1].side, c.api.oneSided = side, loseAPI; side == 0 {
				c.healed = time.Now()
			}
			for _, n := range far {
				n.side = side
			}
		}
	}
	f := fault{name: fmt.Sprint("partition cuts off ", far), hits: far, cost: moves, begin: set(1), end: set(0)}
	if loseAPI {
		f.name += ", from the API server too"
	}
	if 2*len(far) >= c.workers+c.controlPlanes {
		f.hits = c.nodes[:c.workers+c.controlPlanes] // neither half is the cluster
	}
	return f
}

func apiOutage(c *cluster, _ *rand.Rand) fault {
	begin, end := toggle(&c.api.down, func() {})
	return fault{name: "the API server is down", planned: true, begin: begin, end: end}
}

// moveEndpoints gives the Service with the policy Local other endpoints, or none.
func moveEndpoints(c *cluster, r *rand.Rand) fault {
	s := c.services[len(c.services)-1]
	set := func(nodes []*node) func() { return func() { s.endpoints = nodes; c.putEndpoints(s) } }
	i := r.IntN(c.workers)
	during := c.nodes[i : i+r.IntN(2)]
	return fault{
		name: fmt.Sprint(s.name, " has its endpoints on ", during), hits: slices.Concat(s.endpoints, during), cost: moves,
		inOneView: true, begin: set(during), end: set(s.endpoints),
	}
}

// episode is up to three faults that may overlap, and the rest after them.
type episode struct {
	steps []step // by time
	rest  time.Duration
}

// step begins or ends a fault.
type step struct {
	at     time.Duration // since the start of the episode
	fault  *fault
	begins bool
}

// drawDuration returns a time that races with detection, that outlasts it, or that
// outlasts settling and a Node's grace period.
func drawDuration(r *rand.Rand) time.Duration {
	ranges := [...][2]int{{50, 2_500}, {4_000, 15_000}, {4_000, 15_000}, {25_000, 70_000}}
	ms := ranges[r.IntN(len(ranges))]
	return time.Duration(ms[0]+r.IntN(ms[1]-ms[0])) * time.Millisecond
}

// drawEpisode returns faults of different nodes, and at most one of the cluster.
func (c *cluster) drawEpisode(r *rand.Rand) episode {
	if r.IntN(8) == 0 && c.workers > 1 {
		return c.restartDuringPartition(r)
	}
	var faults []fault
	if r.IntN(2) == 0 {
		faults = append(faults, clusterFaults[r.IntN(len(clusterFaults))](c, r))
	}
	victims := r.Perm(c.workers + c.controlPlanes)
	for _, i := range victims[:min(len(victims), 1+r.IntN(3)-len(faults))] {
		faults = append(faults, nodeFaults[r.IntN(len(nodeFaults))](c, c.nodes[i], r))
	}
	e, first := episode{rest: drawDuration(r)}, drawDuration(r)
	for i := range faults {
		from, lasts := time.Duration(0), first
		if i > 0 {
			from, lasts = time.Duration(r.Int64N(int64(first))), drawDuration(r)
		}
		e.steps = append(e.steps, step{from, &faults[i], true}, step{from + lasts, &faults[i], false})
	}
	slices.SortStableFunc(e.steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return e
}

// restartDuringPartition returns an episode that drawing faults one by one rarely gives:
// a new process has to judge a partition that began before it.
func (c *cluster) restartDuringPartition(r *rand.Rand) episode {
	cut := partition(c, r)
	stop := []func(*cluster, *node, *rand.Rand) fault{crash, restart, powerOff}[r.IntN(3)](c, cut.hits[r.IntN(len(cut.hits))], r)
	stops := drawDuration(r) / 4
	starts := stops + drawDuration(r)/4
	return episode{
		steps: []step{{0, &cut, true}, {stops, &stop, true}, {starts, &stop, false}, {starts + restAfter, &cut, false}},
		rest:  drawDuration(r),
	}
}
