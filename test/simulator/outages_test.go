package simulator

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/ratchet"
)

const (
	outagesFile = "testdata/outages.txt"

	// faultDuration is longer than the slowest promised failover from an owner that has answered.
	faultDuration = 25 * sec
)

// outagesNoise allows for probes that start in rounds of 0.25 s, and for a client that samples every
// 0.1 s.
var outagesNoise = ratchet.Noise{Tolerance: 300 * time.Millisecond, BetterRuns: 8}

const outagesLegend = `# What a client sees when one fault hits the owner of an IP: SECONDS OF OUTAGE/MOVES.
# A fault lasts 25 s, so about 25.0/0 means that the IP is unreachable until the repair.
` + dhcpLegend + `#
# make update improves a cell. To accept a worse result, edit the cell by hand and name the case in
# CHANGELOG.md. See docs/development/testing.md. The faults are in test/simulator/episodes_test.go.
#
# C, L     externalTrafficPolicy Cluster or Local, with a pod on each of the three nodes
# -own     one pod, on the owner            -aff     sessionAffinity: ClientIP
# -other   one pod, on another node         -hints   topology hints
# -udp     only a UDP port                  -shared  a TCP and a UDP Service share the IP
#
# With Cluster, the pods never fail: the table shows only whether the IP leads to a node that forwards.

`

// serviceKind is a column of outagesFile.
type serviceKind struct {
	name   string
	local  bool
	pods   podPlacement
	option func(*service) // nil: none
	shared bool           // a UDP Service with the same pods has the address too
}

// podPlacement says which of the three nodes have a pod.
type podPlacement int

const (
	podOnEachNode podPlacement = iota
	podOnOwner
	podOnOtherNode
)

func withAffinity(s *service) { s.affinity = true }
func withHints(s *service)    { s.hinted = true }
func withOnlyUDP(s *service)  { s.udp = true }

var serviceKinds = []serviceKind{
	{name: "C"},
	{name: "C-own", pods: podOnOwner},
	{name: "C-other", pods: podOnOtherNode},
	{name: "C-aff", option: withAffinity},
	{name: "C-hints", option: withHints},
	{name: "C-shared", shared: true},
	{name: "C-udp", option: withOnlyUDP},
	{name: "L", local: true},
	{name: "L-own", local: true, pods: podOnOwner},
	{name: "L-aff", local: true, option: withAffinity},
	{name: "L-hints", local: true, option: withHints},
	{name: "L-udp", local: true, option: withOnlyUDP},
}

// install turns the only Service of a new cluster into this kind, and returns its owner.
func (k serviceKind) install(c *cluster) (owner *node) {
	s := c.services[0]
	home := config.ParseHomes(c.condition(s, config.ConditionPlaced).Message).Of(s.address)
	owner = c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == home })]
	s.local = k.local
	switch k.pods {
	case podOnEachNode:
		s.endpoints = c.nodes
	case podOnOwner:
		s.endpoints = []*node{owner}
	case podOnOtherNode:
		s.endpoints = []*node{c.nodeAfter(owner)}
	}
	if k.option != nil {
		k.option(s)
	}
	if k.shared {
		c.services = append(c.services, &service{name: "s0", address: s.address, local: s.local, udp: true, endpoints: s.endpoints})
	}
	for _, s := range c.services {
		c.putService(s)
		c.putEndpoints(s)
	}
	c.placeHomes()
	return owner
}

func (c *cluster) nodeAfter(n *node) *node {
	return c.nodes[(slices.Index(c.nodes, n)+1)%len(c.nodes)]
}

// singleFault is a row of outagesFile.
type singleFault struct {
	name  string
	spans func(c *cluster, owner *node) []span
}

// singleFaults returns the faults of TestEachFaultAlone, and a reboot. All hit the owner.
func singleFaults() []singleFault {
	var all []singleFault
	add := func(name string, draw nodeFault) {
		all = append(all, singleFault{name, func(c *cluster, owner *node) []span {
			return []span{{draw(c, owner, rand.New(rand.NewPCG(1, 0))), 0, faultDuration}}
		}})
	}
	for _, f := range slices.Concat(nodeFaults, separateLinkFaults) {
		add(f.name, f.draw)
	}
	// These would choose their nodes at random.
	aimed := map[string]nodeFault{
		"partition":     func(c *cluster, owner *node, _ *rand.Rand) fault { return c.partition([]*node{owner}, false) },
		"moveEndpoints": func(c *cluster, owner *node, _ *rand.Rand) fault { return c.endpointsOn([]*node{c.nodeAfter(owner)}) },
	}
	for _, f := range clusterFaults {
		draw, found := aimed[f.name]
		if !found {
			draw = func(c *cluster, _ *node, r *rand.Rand) fault { return f.draw(c, r) }
		}
		add(f.name, draw)
	}
	reboot := func(c *cluster, owner *node) []span { return c.reboot(owner, nil, 0, 10*sec) }
	return append(all, singleFault{"reboot", reboot})
}

// A hostVariant is the kind of host in a row, with the suffix of the row's name.
type hostVariant struct {
	suffix string
	hosts  hostModel
}

const (
	dhcpSuffix = "+dhcp"
	dhcpLegend = "# With +dhcp, systemd-networkd removes a link's addresses with its carrier, and restores them 4 s after it.\n"
)

// hostVariants returns the kinds of host on which f runs. They differ only if f cuts a link.
func (f singleFault) hostVariants() []hostVariant {
	if slices.Contains([]string{"unplug", "serviceLinkDown", "managementLinkDown", "switchOff"}, f.name) {
		return []hostVariant{{}, {dhcpSuffix, hostModel{networkd, slowDHCP}}}
	}
	return []hostVariant{{}}
}

// measureOutage plays one fault on a cluster that has only one address.
func measureOutage(t *testing.T, hosts hostModel, f singleFault, kind serviceKind) (cell ratchet.Cell) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, layout{workers: 3, secondLink: true, gateway: true, hosts: hosts}, 1)
		var owner *node
		c.change(func() { owner = kind.install(c) })
		r := newRecorder(c)
		if got := c.ownerOfLocal(); got != owner {
			t.Fatalf("%s owns the address before the fault, want %s", got, owner)
		}
		r.play(episode{spans: f.spans(c, owner), rest: 5 * sec})
		r.finish()
		cell.Outage, cell.Moves = r.run.Cost(0)
	})
	return cell
}

// TestOutagesPerServiceKind compares the cost of each fault for each kind of Service with outagesFile.
func TestOutagesPerServiceKind(t *testing.T) {
	needLongTimeout(t)
	table := openOutageTable(t, outagesFile, outagesNoise)
	for _, f := range singleFaults() {
		for _, host := range f.hostVariants() {
			for _, kind := range serviceKinds {
				table.check(t, f.name+host.suffix, kind.name, func(t *testing.T) ratchet.Cell { return measureOutage(t, host.hosts, f, kind) })
			}
		}
	}
	table.compareHosts(t, slowDHCP)
	table.compareWithFile(t, outagesLegend)
}
