package simulator

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// maxOutage is how long an address may be unreachable while its owner's kernel is running.
const maxOutage = 5 * time.Second

// A scene is an idle cluster, with the moves observed during a test.
type scene struct {
	*cluster
	moves []string // that the client's cache has seen
}

// atRest runs a test in a cluster with one address per worker, and one more with the policy Local.
func atRest(t *testing.T, name string, l layout, test func(t *testing.T, s *scene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l.noSettling = true
			s := &scene{cluster: newCluster(t, l, l.workers+1)}
			time.Sleep(15 * time.Second)
			s.change(func() {
				s.clients[0].moved = func(a netip.Addr, from, to *machine) {
					s.moves = append(s.moves, fmt.Sprint(a, " from ", from, " to ", to))
				}
			})
			if test(t, s); t.Failed() {
				t.Log(s.timeline.text(shownEntries))
			}
		})
	})
}

// served returns the machine that serves each address to a new client. It omits unreachable
// addresses.
func (s *scene) served() map[netip.Addr]*machine {
	s.change(func() { s.clients[0].ask(s.network, s.addresses) })
	time.Sleep(2 * time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[netip.Addr]*machine{}
	for a, answers := range s.clients[0].answers {
		if len(answers) == 1 && s.forwards(answers[0], a) {
			out[a] = answers[0]
		}
	}
	return out
}

// recovers checks that every address is served within bound, and again ten seconds later.
func (s *scene) recovers(t *testing.T, bound time.Duration) {
	t.Helper()
	whole := func() bool { return len(s.served()) == len(s.addresses) }
	if took := until(t, whole); took > bound {
		t.Errorf("addresses were unreachable for %s, want at most %s", took, bound)
	} else {
		t.Logf("unreachable for %s", took.Round(10*ms))
	}
	if time.Sleep(10 * time.Second); !whole() {
		t.Errorf("only %v are served afterwards", s.served())
	}
}

// movesOnlyFrom fails the test if an address has moved away from a node that is not in nodes.
func (s *scene) movesOnlyFrom(t *testing.T, nodes ...*node) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, move := range s.moves {
		if !slices.ContainsFunc(nodes, func(n *node) bool { return strings.Contains(move, " from "+n.name+" ") }) {
			t.Errorf("a move without a cause: %s", move)
		}
	}
}

// cutOff returns a frame filter that lets nodes reach only each other on the clients' LAN.
func cutOff(nodes ...*node) func(from, to *machine, _ []byte) bool {
	inside := func(m *machine) bool { return slices.ContainsFunc(nodes, func(n *node) bool { return n.machine == m }) }
	return func(from, to *machine, _ []byte) bool { return inside(from) != inside(to) }
}

func TestKubernetesKilledOnAnOwner(t *testing.T) {
	for _, test := range []struct {
		name          string
		layout        layout
		apiDown       bool
		announcerDown bool // its announcer has been away for a while
	}{
		{name: "with an API server", layout: layout{workers: 4}},
		{name: "without", layout: layout{workers: 4}, apiDown: true},
		{name: "two nodes", layout: layout{workers: 2}},
		{name: "slow gossip", layout: layout{workers: 4, bystanders: slowGossipNodes - 4}},
		{name: "only UDP", layout: layout{workers: 3, onlyUDP: true}},
		{name: "IPv6", layout: layout{workers: 3, ipv6: true}},
		{name: "while the announcer is down", layout: layout{workers: 3}, announcerDown: true},
	} {
		atRest(t, test.name, test.layout, func(t *testing.T, s *scene) {
			n := s.nodeOf(s.served()[s.addresses[0]])
			if test.announcerDown {
				s.change(restart(s.cluster, n, nil).begin)
				time.Sleep(20 * time.Second)
				s.movesOnlyFrom(t)
			}
			s.change(func() {
				s.api.down, n.gutted = test.apiDown, true
				crash(s.cluster, n, nil).begin()
			})
			s.recovers(t, maxOutage)
			s.movesOnlyFrom(t, n)
		})
	}
}

func TestHoldLastsWhileThereIsASign(t *testing.T) {
	noKubelets := filter(func(_, _ *machine, p protocol) bool { return p == kubelet })
	for _, test := range []struct {
		name        string
		layout      layout
		firewall    bool
		least, most time.Duration
	}{
		{"SYN", layout{workers: 3}, false, 59 * time.Second, 64 * time.Second},
		{"kubelet", layout{workers: 3, onlyUDP: true}, false, 59 * time.Second, 64 * time.Second},
		{"none", layout{workers: 3, onlyUDP: true}, true, 9 * time.Second, 13 * time.Second},
	} {
		atRest(t, test.name, test.layout, func(t *testing.T, s *scene) {
			owner := s.served()[s.addresses[0]]
			s.change(func() {
				if s.loss = 0.05; test.firewall {
					s.filters[&noKubelets] = true
				}
				restart(s.cluster, s.nodeOf(owner), nil).begin()
			})
			took := until(t, func() bool { m := s.served()[s.addresses[0]]; return m != nil && m != owner })
			if took < test.least || took > test.most {
				t.Errorf("the stand-in lasted %s, want %s to %s", took, test.least, test.most)
			}
		})
	}
}

// The switch drops ARP that names another MAC than its sender's.
func TestUnheardStandInEndsAndIsNotTriedAgain(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		first := s.nodeOf(s.served()[s.addresses[0]])
		f := crash(s.cluster, first, nil)
		s.change(func() {
			s.wiring.drops = failsInspection
			f.begin()
		})
		s.recovers(t, maxOutage)
		s.change(f.end)
		for _, n := range slices.Concat(s.nodes, s.nodes) { // the finding outlasts a rollout
			time.Sleep(10 * time.Second)
			f := restart(s.cluster, n, nil)
			s.change(f.begin)
			for range 30 {
				if time.Sleep(100 * ms); len(s.served()) < len(s.addresses) {
					t.Fatalf("while %s restarts, only %v are served", n, s.served())
				}
			}
			s.change(f.end)
		}
	})
}

func TestUnheardOwnerRanksLast(t *testing.T) {
	for name, l := range map[string]layout{
		"three nodes":  {workers: 3, bareLinks: true},
		"two nodes":    {workers: 2, secondLink: true, gateway: true},
		"with gateway": {workers: 5, bareLinks: true, gateway: true},
		"twenty nodes": {workers: 20, bareLinks: true, gateway: true},
	} {
		l.hash = true // so that addresses would go back
		atRest(t, name, l, func(t *testing.T, s *scene) {
			before := s.served()
			n := s.nodeOf(before[s.addresses[0]])
			s.change(func() { s.wiring.drops = cutOff(n) })
			s.recovers(t, 2*maxOutage)
			s.movesOnlyFrom(t, n)
			if l.workers > 5 {
				return
			}
			for _, each := range s.nodes {
				f := restart(s.cluster, each, nil)
				s.change(f.begin)
				time.Sleep(3 * time.Second)
				s.change(f.end)
				s.recovers(t, maxOutage)
			}
			s.change(func() { s.wiring.drops = nil })
			if time.Sleep(20 * time.Second); slices.Contains(slices.Collect(maps.Values(s.served())), n.machine) {
				t.Errorf("%s has addresses again after 20 s", n)
			}
			if time.Sleep(20 * time.Second); !maps.Equal(s.served(), before) {
				t.Errorf("after the repair %v serve, want %v", s.served(), before)
			}
		})
	}
}

func TestUnheardOwnerWithoutSuccessorAnswersAndSaysSo(t *testing.T) {
	atRest(t, "", layout{workers: 3, bareLinks: true}, func(t *testing.T, s *scene) {
		local, n := s.services[len(s.services)-1], s.nodes[0]
		s.change(func() {
			local.endpoints = []*node{n}
			s.putEndpoints(local)
			s.wiring.drops = func(from, to *machine, frame []byte) bool {
				return from != nil && to != nil && cutOff(n)(from, to, frame)
			}
		})
		time.Sleep(30 * time.Second)
		if by := s.served()[local.address]; by != n.machine {
			t.Errorf("%v serves, want %s", by, n)
		}
		s.change(func() {
			if c := s.condition(local, config.ConditionAnnounced); c.Status != metav1.ConditionFalse || c.Reason != "Unheard" {
				t.Errorf("the condition is %+v", c)
			}
		})
	})
}

func TestChecksMoveNothingWithoutACause(t *testing.T) {
	isolated := func(nodes int) func(*scene) func(from, to *machine, _ []byte) bool {
		return func(s *scene) func(from, to *machine, _ []byte) bool {
			return func(from, to *machine, _ []byte) bool {
				return slices.Contains(s.machines[:nodes], from) && slices.Contains(s.machines[:nodes], to)
			}
		}
	}
	uplink := func(nodes int) func(*scene) func(from, to *machine, _ []byte) bool {
		return func(s *scene) func(from, to *machine, _ []byte) bool { return cutOff(s.nodes[:nodes]...) }
	}
	for _, test := range []struct {
		name    string
		workers int
		gateway bool
		drops   func(*scene) func(from, to *machine, _ []byte) bool
		cutOff  int // the first n nodes are cut off, and may lose their addresses
	}{
		{"all ports isolated", 4, false, isolated(4), 0},
		{"all ports isolated, with gateway", 4, true, isolated(4), 0},
		{"two nodes with isolated ports", 2, true, isolated(2), 0},
		{"some ports isolated", 7, true, isolated(3), 0},
		{"half lose their uplink", 4, false, uplink(2), 0},
		{"half lose their uplink, with gateway", 6, true, uplink(3), 0},
		{"most lose their uplink", 5, true, uplink(4), 0},
		{"some lose their uplink", 5, true, uplink(2), 2},
	} {
		atRest(t, test.name, layout{workers: test.workers, bareLinks: true, gateway: test.gateway, hash: true}, func(t *testing.T, s *scene) {
			s.change(func() { s.wiring.drops = test.drops(s) })
			time.Sleep(25 * time.Second)
			if test.cutOff > 0 {
				s.change(func() { // the Service with the policy Local has no better node
					s.addresses = s.addresses[:len(s.addresses)-1]
				})
				s.recovers(t, time.Second)
			}
			s.change(func() { s.wiring.drops = nil })
			time.Sleep(10 * time.Second)
			s.movesOnlyFrom(t, s.nodes[:test.cutOff]...)
		})
	}
}

// The node's peers never reach it, so only the gateway's replies show that its interface works.
func TestRestartBehindAnIsolatedPortMovesNothing(t *testing.T) {
	atRest(t, "one port", layout{workers: 4, gateway: true, hash: true}, func(t *testing.T, s *scene) {
		var n *node
		s.change(func() {
			n = s.nodeOf(s.clients[0].cache[s.addresses[0]])
			s.wiring.drops = func(from, to *machine, _ []byte) bool {
				return (from == n.machine || to == n.machine) && slices.Contains(s.machines, from) && slices.Contains(s.machines, to)
			}
		})
		time.Sleep(25 * time.Second)
		f := restart(s.cluster, n, nil)
		s.change(f.begin)
		time.Sleep(time.Second)
		s.change(f.end)
		time.Sleep(10 * time.Second)
		s.movesOnlyFrom(t)
	})
}

// Each announcer in turn is away for half a minute, again and again.
func TestLossEndsNoHold(t *testing.T) {
	long := suite.Length(4*time.Minute, time.Hour)
	atRest(t, "", layout{workers: 4, gateway: true}, func(t *testing.T, s *scene) {
		s.change(func() { s.loss = 0.05 })
		for i, began := 0, time.Now(); time.Since(began) < long; i++ {
			f := crash(s.cluster, s.nodes[i%len(s.nodes)], nil)
			s.change(f.begin)
			time.Sleep(30 * time.Second)
			s.change(f.end)
			time.Sleep(10 * time.Second)
		}
		s.movesOnlyFrom(t)
	})
}

func TestFramesOfANodeAreBounded(t *testing.T) {
	const seconds, perSecond = 10, 12 // eight hellos in two seconds, as many replies, and gratuitous ARP
	atRest(t, "", layout{workers: 24, gateway: true}, func(t *testing.T, s *scene) {
		s.change(func() { s.wiring.frames = map[*machine]int{} })
		time.Sleep(seconds * time.Second)
		s.change(func() {
			for _, m := range s.machines {
				if sent := s.wiring.frames[m]; sent == 0 || sent > seconds*perSecond {
					t.Errorf("%s has sent %d frames in %d s", m, sent, seconds)
				}
			}
		})
	})
}

func TestNewAddressIsAnsweredOnceItForwards(t *testing.T) {
	for _, test := range []struct{ rules, want time.Duration }{{0, 0}, {700 * ms, 700 * ms}, {3 * sec, 3 * sec}, {time.Hour, 5 * sec}} {
		atRest(t, fmt.Sprint("rules after ", test.rules), layout{workers: 2}, func(t *testing.T, s *scene) {
			added := &service{name: "new", address: netip.MustParseAddr("192.0.2.150"), endpoints: s.nodes}
			known := time.Now().Add(test.rules)
			s.change(func() {
				s.services, s.addresses = append([]*service{added}, s.services...), append([]netip.Addr{added.address}, s.addresses...)
				s.wiring.forwards = func(m *machine, a netip.Addr) bool { return !time.Now().Before(known) && s.forwards(m, a) }
				s.putEndpoints(added)
				s.putService(added)
			})
			if took := until(t, func() bool { return len(s.answers()) > 0 }); took < test.want || took > test.want+150*ms {
				t.Errorf("answered after %s, want %s", took, test.want)
			}
		})
	}
}
