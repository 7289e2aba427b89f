package simulator

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// routeVia gives a node a static route via the first address.
func (s *scenario) routeVia(n *node) {
	s.change(func() { n.nextHops = []netip.Addr{s.addresses[0]} })
}

// announcedSays fails the test unless the condition Announced of a Service has a status and a text.
func (s *scenario) announcedSays(svc *service, status metav1.ConditionStatus, text string) {
	s.t.Helper()
	s.change(func() {
		if c := s.condition(svc, config.ConditionAnnounced); c.Status != status || !strings.Contains(c.Message, text) {
			s.t.Errorf("Announced of %s is %s: %s; want %s with %q", svc.name, c.Status, c.Message, status, text)
		}
	})
}

// neverReportedANextHop fails the test if the controller was ever asked to move a Service.
func (s *scenario) neverReportedANextHop() {
	s.t.Helper()
	s.change(func() {
		for _, version := range s.api.history["services"] {
			if strings.Contains(string(version), condition.NextHopReport(s.addresses[0])) {
				s.t.Errorf("a Service was %s", version)
				return
			}
		}
	})
}

func TestRouteViaAServedAddressMovesItToAnotherNode(t *testing.T) {
	for _, hash := range []bool{false, true} {
		t.Run(fmt.Sprint("hash ", hash), func(t *testing.T) {
			runScenario(t, layout{workers: 3, hash: hash}, func(s *scenario) {
				time.Sleep(time.Minute)
				vpn := s.services[0]
				routed := s.nodeOf(s.owners()[vpn.address])
				s.routeVia(routed)
				s.staysAnswered(15 * sec)
				s.announcedSays(vpn, metav1.ConditionTrue, "nodes route via it: "+routed.name)

				// The announcer restarts while the pods are away, so the condition's time shows nothing.
				pods := vpn.endpoints
				s.change(func() { vpn.endpoints = nil; s.putEndpoints(vpn) })
				time.Sleep(5 * sec)
				s.during(5*sec, restart(s.cluster, routed, nil))()
				s.change(func() { vpn.endpoints = pods; s.putEndpoints(vpn) })
				time.Sleep(30 * sec)

				if s.owners()[vpn.address] == routed.machine || len(s.moves) != 1 || s.moves[vpn.address] != 1 {
					t.Errorf("the moves are %v, want one away from %s", s.moves, routed)
				}
				s.neverReportedANextHop()
			})
		})
	}
}

func TestRouteViaAServedAddressOnAnotherNodeMovesNothing(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		time.Sleep(time.Minute)
		owner := slices.Index(s.machines, s.owners()[s.addresses[0]])
		routed, third := s.nodes[(owner+1)%3], s.nodes[(owner+2)%3]
		s.movesOnce(func() { s.routeVia(routed); time.Sleep(30 * sec) })
		s.change(powerOff(s.cluster, s.nodes[owner], nil).begin)
		time.Sleep(sec)
		if got := s.owners()[s.addresses[0]]; got != third.machine {
			t.Errorf("%s has taken over, want %s", got, third)
		}
		s.neverReportedANextHop()
	})
}

// A playbook that runs on all nodes would add such routes.
func TestRouteViaAServedAddressOnAllNodesLeavesItServed(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		time.Sleep(time.Minute)
		for _, n := range s.nodes {
			s.routeVia(n)
		}
		s.staysAnswered(30 * sec)
		s.announcedSays(s.services[0], metav1.ConditionTrue, "cannot work, because it announces the address itself")
		s.neverReportedANextHop()
	})
}

// A router that only one node uses looks like this.
func TestRouteViaANewAddressIsReported(t *testing.T) {
	for name, offset := range map[string]int{"on its owner": 0, "on another node": 1} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, layout{workers: 3}, func(s *scenario) {
				owner := slices.Index(s.machines, s.owners()[s.addresses[0]])
				s.routeVia(s.nodes[(owner+offset)%3])
				time.Sleep(11 * sec)
				s.announcedSays(s.services[0], metav1.ConditionFalse, condition.NextHopReport(s.addresses[0]))
			})
		})
	}
}
