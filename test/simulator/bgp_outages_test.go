package simulator

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/ratchet"
)

const bgpOutagesFile = "testdata/bgp-outages.txt"

// bgpOutagesNoise allows for the jitter of reconnects, and for the interval at which a node reads its
// sysctls. In 30 runs, no outage was further than a second from its cell. If a drained node and another
// node reconnect together, their order decides the number of changes, and up to half of the runs have
// fewer than the cell.
var bgpOutagesNoise = ratchet.Noise{Tolerance: time.Second, BetterRuns: 24}

const bgpOutagesLegend = `# What clients see with BGP when one fault hits w1, one of three nodes: SECONDS IN WHICH SOME CLIENT
# FAILS/CHANGES OF THE NEXT HOPS. Each change can reset connections. A fault lasts 25 s, and begins just
# after w1's keepalive. In a row with +w1, +w2 or +w3, that node is drained throughout. w1 and w2 each
# have a Service's only pod, so only w3 makes a graceful leave.
` + dhcpLegend + `#
# noPods removes the pods of all Services, and movePods moves w1's pods to w3. They also move 2 s into a
# restart of 10 s or a crash of 5 s, and then return 15 s after the announcer.
#
# make update improves a cell. To accept a worse result, edit the cell by hand and name the case in
# CHANGELOG.md. See docs/development/testing.md.
#
# C        externalTrafficPolicy Cluster. Its pods never fail, except in noPods.
# L        Local, with a pod on each node
# L-w1w2   Local, with pods on these nodes; likewise L-w1 and L-w2

`

// A bgpColumn is a kind of Service.
type bgpColumn struct {
	name  string
	local bool
	pods  []int // the indices of its pods' nodes
}

// bgpColumns are the Services of a cluster from newRoutedCluster.
var bgpColumns = []bgpColumn{
	{"C", false, []int{0, 1, 2}},
	{"L", true, []int{0, 1, 2}},
	{"L-w1w2", true, []int{0, 1}},
	{"L-w1", true, []int{0}},
	{"L-w2", true, []int{1}},
}

// newRoutedCluster starts a cluster with at least three workers and a Service for each of bgpColumns,
// and returns its recorder once it has settled.
func newRoutedCluster(t *testing.T, l layout) *recorder {
	c := newCluster(t, l, len(bgpColumns))
	c.change(func() {
		for i, column := range bgpColumns {
			s := c.services[i]
			s.local, s.endpoints = column.local, nil
			for _, index := range column.pods {
				s.endpoints = append(s.endpoints, c.nodes[index])
			}
			c.putService(s)
			c.putEndpoints(s)
		}
	})
	return newRecorder(c)
}

// routedLayout is the cluster of bgpOutagesFile.
var routedLayout = layout{protocols: onlyBGP, workers: 3, gateway: true}

// bgpFaults returns the faults of bgpOutagesFile.
func bgpFaults() []singleFault {
	var all []singleFault
	for _, f := range []choice[nodeFault]{
		{name: "powerOff", draw: powerOff}, {name: "unplug", draw: unplug}, {name: "pause", draw: pause},
		{name: "killKubernetes", draw: killKubernetes}, {name: "crash", draw: crash}, {name: "restart", draw: restart},
		{name: "stall", draw: stall}, {name: "blockGossip", draw: blockGossip}, {name: "cutAPI", draw: cutAPI},
		{name: "partition", draw: func(c *cluster, n *node, _ *rand.Rand) fault { return c.partition([]*node{n}, false) }},
		{name: "forwardingOff", draw: forwardingOff},
		{name: "routerRestart", draw: func(c *cluster, _ *node, _ *rand.Rand) fault { return routerRestart(c, nil) }},
	} {
		all = append(all, singleFault{f.name, func(c *cluster, n *node) []span { return []span{{f.draw(c, n, nil), 0, faultDuration}} }})
	}
	return append(all,
		singleFault{"reboot", func(c *cluster, n *node) []span { return c.reboot(n, nil, 0, faultDuration-4*sec) }},
		singleFault{"noPods", func(c *cluster, _ *node) []span { return []span{{noPods(c, nil), 0, faultDuration}} }},
		singleFault{"movePods", func(c *cluster, n *node) []span { return []span{{movePods(c, n, nil), 0, faultDuration}} }},
		singleFault{"restart,movePods", movePodsDuring(restart, 10*sec)},
		singleFault{"crash,movePods", movePodsDuring(crash, 5*sec)},
	)
}

// movePodsDuring returns the spans of a row in which a node's pods move while its announcer is down. The
// announcer is back before the router's timer expires, so only its End-of-RIB removes the old routes.
func movePodsDuring(stop nodeFault, lasts time.Duration) func(*cluster, *node) []span {
	return func(c *cluster, n *node) []span {
		return []span{{stop(c, n, nil), 0, lasts}, {movePods(c, n, nil), 2 * sec, lasts + 15*sec}}
	}
}

// drainVariants are the suffixes of a fault's rows, with the indices of the drained nodes.
var drainVariants = []struct {
	suffix  string
	drained []int
}{{"", nil}, {"+w1", []int{0}}, {"+w2", []int{1}}, {"+w3", []int{2}}}

// whileDrained calls do while the nodes at the given indices are drained, by a cordon if that drains
// a node. The drains are complete by then.
func (r *recorder) whileDrained(indices []int, do func()) {
	draw := drain
	if r.drainOnCordon {
		draw = cordon
	}
	var ends []func()
	for _, i := range indices {
		ends = append(ends, r.begin(draw(r.cluster, r.nodes[i], nil)))
		r.watch(15 * sec)
	}
	do()
	for _, end := range ends {
		end()
		r.watch(sec)
	}
}

// awaitKeepalive returns just after the router has received a message from n, so that the whole hold
// time is still to run.
func (r *recorder) awaitKeepalive(n *node) {
	justHeard := func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		s := r.router.neighbours[n.machine].session
		return s == nil || time.Since(s.lastMessage) <= checker.SampleInterval
	}
	for !justHeard() {
		r.watch(checker.SampleInterval)
	}
}

// measureRoutes plays one fault of w1, and returns its cost for each of bgpColumns. The checker sees
// the run too.
func measureRoutes(t *testing.T, l layout, f singleFault, drained []int) (cells []ratchet.Cell) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedCluster(t, l)
		r.whileDrained(drained, func() {
			r.awaitKeepalive(r.nodes[0])
			began := r.now()
			r.play(episode{spans: f.spans(r.cluster, r.nodes[0]), rest: 5 * sec})
			r.watchUntilWell()
			for i := range bgpColumns {
				outage, changes := r.run.RouteCost(i, began)
				cells = append(cells, ratchet.Cell{Outage: outage, Moves: changes})
			}
		})
		r.finish()
		r.verdict()
	})
	return cells
}

// TestOutagesWithBGP compares the cost of each fault for each kind of Service with bgpOutagesFile.
func TestOutagesWithBGP(t *testing.T) {
	needLongTimeout(t)
	table := openOutageTable(t, bgpOutagesFile, bgpOutagesNoise)
	for _, f := range bgpFaults() {
		for _, host := range f.hostVariants() {
			l := routedLayout
			l.hosts = host.hosts
			for _, variant := range drainVariants {
				checkRoutedRow(t, table, f.name+variant.suffix+host.suffix, func(t *testing.T) []ratchet.Cell {
					return measureRoutes(t, l, f, variant.drained)
				})
			}
		}
	}
	table.compareHosts(t, slowDHCP)
	table.compareWithFile(t, bgpOutagesLegend)
}

// checkRoutedRow checks the cells of one row. They share their runs, because one run measures them all.
func checkRoutedRow(t *testing.T, table *outageTable, row string, measure func(*testing.T) []ratchet.Cell) {
	var runs [][]ratchet.Cell
	for i, column := range bgpColumns {
		next := 0
		table.check(t, row, column.name, func(t *testing.T) ratchet.Cell {
			if next == len(runs) {
				runs = append(runs, measure(t))
			}
			next++
			return runs[next-1][i]
		})
	}
}
