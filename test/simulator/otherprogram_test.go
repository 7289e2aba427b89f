package simulator

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// localOnLoser moves the only pod of the Local Service to the worker that loses every split brain
// for its IP. It returns that worker and the other nodes, of which the first one would win.
func (s *scene) localOnLoser(t *testing.T) (svc *service, owner *node, others []*node) {
	svc = s.services[len(s.services)-1]
	ranked := slices.Clone(s.nodes)
	slices.SortFunc(ranked, func(a, b *node) int {
		if winner, _ := election.Owner([]string{a.name, b.name}, svc.address); winner == a.name {
			return -1
		}
		return 1
	})
	owner = ranked[len(ranked)-1]
	if owner.role != worker {
		t.Fatalf("%s ranks last, and is no worker", owner)
	}
	s.change(func() {
		svc.endpoints = []*node{owner}
		s.putEndpoints(svc)
	})
	time.Sleep(15 * sec)
	return svc, owner, ranked[:len(ranked)-1]
}

// startProgram lets a program on a node announce an IP. With onInterface it is like kube-vip.
func (s *scene) startProgram(t *testing.T, n *node, address netip.Addr, onInterface bool) {
	if onInterface {
		s.changeLinks(n, func() {
			l := &n.links[0]
			l.Addresses = append(slices.Clone(l.Addresses), address)
			l.Prefixes = append(slices.Clone(l.Prefixes), netip.PrefixFrom(address, address.BitLen()))
		})
	}
	h := lanHost{machine: n.machine, respondsFor: func(a netip.Addr) bool { return a == address }}
	h.run(t, s)
	h.announceEvery3s(t, s, address)
}

// wantRequestsServed lets a client send ten requests a second to the MAC in its cache. At most 2 %
// may reach a node that does not forward them.
func (s *scene) wantRequestsServed(t *testing.T, svc *service, d time.Duration) {
	t.Helper()
	sent, failed := 0, 0
	for began := time.Now(); time.Since(began) < d; time.Sleep(101 * ms) {
		s.change(func() {
			sent++
			if !s.forwards(s.clients[0].cache[svc.address], svc.address) {
				failed++
			}
		})
	}
	if failed*50 > sent {
		t.Errorf("%d of %d requests failed", failed, sent)
	}
}

func (s *scene) wantAnnouncedMessage(t *testing.T, svc *service, text string) {
	t.Helper()
	s.change(func() {
		if got := s.condition(svc, config.ConditionAnnounced).Message; !strings.Contains(got, text) {
			t.Errorf("Announced says %q, want %q", got, text)
		}
	})
}

func TestOwnerKeepsItsIPAgainstAnotherProgram(t *testing.T) {
	for name, test := range map[string]struct {
		layout      layout
		onInterface bool
	}{
		"kube-vip":                      {layout{workers: 3}, true},
		"kube-vip with IPv6":            {layout{workers: 3, ipv6: true}, true},
		"kube-vip on one of two nodes":  {layout{workers: 2}, true},
		"a program that only sends ARP": {layout{workers: 3}, false},
		"kube-vip without an announcer": {layout{workers: 2, bystanders: 1}, true},
	} {
		test.layout.hash = true // a home would win the split brain for 30 s
		atRest(t, name, test.layout, func(t *testing.T, s *scene) {
			svc, _, others := s.localOnLoser(t)
			n := others[0]
			if test.layout.bystanders > 0 {
				n = s.nodes[len(s.nodes)-1]
			}
			s.startProgram(t, n, svc.address, test.onInterface)
			time.Sleep(15 * sec)
			s.wantRequestsServed(t, svc, 45*sec)
			s.wantAnnouncedMessage(t, svc, "another program on node "+n.name)
		})
	}
}

func TestOwnerKeepsItsIPAgainstKubeVIPDuringARollout(t *testing.T) {
	for _, workers := range []int{2, 3} {
		atRest(t, fmt.Sprint(workers, " nodes"), layout{workers: workers, hash: true}, func(t *testing.T, s *scene) {
			svc, owner, others := s.localOnLoser(t)
			s.startProgram(t, others[len(others)-1], svc.address, true)
			time.Sleep(5 * sec)
			restarted := others
			if workers > 2 { // a stand-in on kube-vip's own node does not receive its frames
				restarted = append(restarted, owner)
			}
			for _, n := range restarted {
				f := restart(s.cluster, n, nil)
				s.change(f.begin)
				s.wantRequestsServed(t, svc, 20*sec)
				s.change(f.end)
				s.wantRequestsServed(t, svc, 20*sec)
			}
		})
	}
}

// While the node's announcer is down, the program looks like an announcer whose gossip is blocked.
func TestOwnerTakesItsIPBackFromAnotherProgram(t *testing.T) {
	atRest(t, "", layout{workers: 3, hash: true}, func(t *testing.T, s *scene) {
		svc, _, others := s.localOnLoser(t)
		s.startProgram(t, others[0], svc.address, false)
		f := crash(s.cluster, others[0], nil)
		s.change(f.begin)
		time.Sleep(30 * sec)
		s.change(f.end)
		time.Sleep(15 * sec)
		s.wantRequestsServed(t, svc, 20*sec)
	})
}

// These situations look like another program: a node announces the IP, but the gossip does not show
// that.
func TestSplitBrainOfAnnouncersIsResolved(t *testing.T) {
	type split func(s *scene, svc *service, owner, other *node)
	disagree := func(s *scene, svc *service, owner, other *node) {
		cutAPI(s.cluster, owner, nil).begin()
		svc.endpoints = []*node{other}
		s.putEndpoints(svc)
	}
	for name, begin := range map[string]split{
		"the owner misses a change":    disagree,
		"the owner receives no gossip": func(s *scene, _ *service, owner, _ *node) { s.receivesNoIP(owner).begin() },
		"the owner sends no gossip":    func(s *scene, _ *service, owner, _ *node) { s.sendsNoIP(owner).begin() },
		"the other receives no gossip": func(s *scene, _ *service, _, other *node) { s.receivesNoIP(other).begin() },
		"the other sends no gossip":    func(s *scene, _ *service, _, other *node) { s.sendsNoIP(other).begin() },
		"the owner misses a change, and gossip of the other": func(s *scene, svc *service, owner, other *node) {
			s.cutTowards(other, owner).begin()
			disagree(s, svc, owner, other)
		},
	} {
		for _, setUp := range []string{"alone", "with IPVS"} {
			atRest(t, name+" "+setUp, layout{workers: 3, hash: true, noStandIns: true}, func(t *testing.T, s *scene) {
				svc := s.services[len(s.services)-1]
				if setUp == "with IPVS" { // kube-ipvs0 is not among the links, and the kernel only responds
					lanHost{machine: s.nodes[2].machine, respondsFor: respondsIn(svc.address.String() + "/32")}.run(t, s)
				}
				time.Sleep(15 * sec)
				owner, other := s.nodesOfLocal()
				s.change(func() { begin(s, svc, owner, other) })
				time.Sleep(20 * sec)
				for range 20 {
					announcers := slices.DeleteFunc(s.respondersFor(svc.address), func(m *machine) bool { return m == s.nodes[2].machine })
					if len(announcers) != 1 {
						t.Fatalf("the announcers of %v respond", announcers)
					}
					time.Sleep(500 * ms)
				}
				s.change(func() {
					if strings.Contains(s.condition(svc, config.ConditionAnnounced).Message, "another program") {
						t.Error("an announcer is reported as another program")
					}
				})
			})
		}
	}
}
