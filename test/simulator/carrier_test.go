package simulator

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// unanswered probes all addresses, and returns the addresses that do not get exactly one reply.
func (s *scenario) unanswered() (addresses []netip.Addr) {
	s.change(func() { s.clients[0].ask(s.network, s.addresses) })
	time.Sleep(10 * ms)
	s.change(func() {
		for _, a := range s.addresses {
			if len(s.clients[0].answers[a]) != 1 {
				addresses = append(addresses, a)
			}
		}
	})
	return addresses
}

// staysAnswered checks that every address gets exactly one reply, for the duration d.
func (s *scenario) staysAnswered(d time.Duration) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(90 * ms) {
		if wrong := s.unanswered(); len(wrong) > 0 {
			s.t.Errorf("after %s, %v get no answer or two", time.Since(began), wrong)
			return
		}
	}
}

// rebootSwitch takes the carrier from all nodes, and gives it back to one after the other.
func (s *scenario) rebootSwitch(port nodeFault, off, apart time.Duration) {
	var ports []fault
	for _, n := range s.nodes {
		ports = append(ports, port(s.cluster, n, nil))
		s.change(ports[len(ports)-1].begin)
	}
	time.Sleep(off - apart)
	for _, p := range ports {
		time.Sleep(apart)
		s.change(p.end)
	}
}

// switches are the ways in which a switch can carry the addresses.
var switches = []struct {
	name string
	layout
	port nodeFault
}{
	{"OneLink", layout{workers: 3}, unplug},
	{"TwoNodes", layout{workers: 2, hash: true, ipv6: true}, unplug},
	{"Quorum", layout{workers: 3, majority: true}, unplug},
	{"BothLinks", layout{workers: 3, bareLinks: true}, unplug},
	{"SecondLinkOnly", layout{workers: 3, secondLink: true}, serviceLinkDown},
	{"SecondLinkWithNetworkd", layout{workers: 3, secondLink: true, hosts: hostModel{manager: networkd}}, serviceLinkDown},
	{"SecondLinkWithSlowDHCP", layout{workers: 3, secondLink: true, hosts: hostModel{networkd, slowDHCP}}, serviceLinkDown},
	{"SecondLinkWithNetworkManager", layout{workers: 3, secondLink: true, hosts: hostModel{networkManager, slowDHCP}}, serviceLinkDown},
	{"OneLinkWithNetworkd", layout{workers: 3, hosts: hostModel{manager: networkd}}, unplug},
	{"OneLinkWithSlowDHCP", layout{workers: 3, hosts: hostModel{networkd, slowDHCP}}, unplug},
}

func TestSwitchRebootMovesNothing(t *testing.T) {
	for _, sw := range switches {
		for _, off := range []time.Duration{500 * ms, 5 * sec, 30 * sec} {
			t.Run(fmt.Sprint(sw.name, "/", off), func(t *testing.T) {
				runScenario(t, sw.layout, func(s *scenario) {
					s.movesOnce(func() {
						s.rebootSwitch(sw.port, off, 400*ms)
						if time.Sleep(500 * ms); sw.majority {
							time.Sleep(2 * sec) // it must meet the others first
						}
						s.staysAnswered(15 * sec)
					})
				})
			})
		}
	}
}

// The last of three nodes has its address 8 s after the first port is up.
func TestPortsThatReturnSecondsApartMoveNothing(t *testing.T) {
	for _, sw := range switches {
		apart := (8*sec - sw.hosts.addressDelay) / 2
		for _, off := range []time.Duration{5 * sec, 30 * sec} {
			t.Run(fmt.Sprint(sw.name, "/", off), func(t *testing.T) {
				runScenario(t, sw.layout, func(s *scenario) {
					s.movesOnce(func() { s.rebootSwitch(sw.port, off, apart); time.Sleep(45 * sec) })
				})
			})
		}
	}
}

// Every link has flapped, so none is worse than another.
func TestSwitchThatFailsTwiceMovesNothing(t *testing.T) {
	needLongTimeout(t)
	for _, sw := range switches {
		for _, on := range []time.Duration{100 * ms, sec, 3 * sec} {
			t.Run(fmt.Sprint(sw.name, "/", on), func(t *testing.T) {
				runScenario(t, sw.layout, func(s *scenario) {
					s.movesOnce(func() {
						s.rebootSwitch(sw.port, 5*sec, 0)
						time.Sleep(on)
						s.rebootSwitch(sw.port, 5*sec, 100*ms)
						if time.Sleep(sec); sw.majority {
							time.Sleep(2 * sec) // it must meet the others first
						}
						s.staysAnswered(15 * sec)
					})
				})
			})
		}
	}
}

func TestFlappingLinkMovesAddressesOnce(t *testing.T) {
	for _, sw := range switches {
		for _, api := range []bool{true, false} {
			t.Run(fmt.Sprint(sw.name, "/API=", api), func(t *testing.T) {
				runScenario(t, sw.layout, func(s *scenario) {
					if !api {
						s.change(apiOutage(s.cluster, nil).begin)
					}
					s.movesOnce(func() {
						for range 6 {
							port := sw.port(s.cluster, s.nodes[0], nil)
							s.change(port.begin)
							time.Sleep(3 * sec)
							s.change(port.end)
							time.Sleep(2 * sec)
						}
					}, s.nodes[0])
				})
			})
		}
	}
}

// The nodes that are back assume a switch outage, and wait in vain for the dead node.
func TestNodeThatDiesWithTheSwitchLosesItsAddressesAfterTenSeconds(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		dead, owners := s.nodes[2], s.owners()
		s.movesOnce(func() {
			s.change(powerOff(s.cluster, dead, nil).begin)
			s.rebootSwitch(unplug, 5*sec, 0)
			time.Sleep(sec)
			if i := slices.IndexFunc(s.unanswered(), func(a netip.Addr) bool { return owners[a] != dead.machine }); i >= 0 {
				t.Error("an address of a living node waits too")
			}
			time.Sleep(9*sec + 300*ms)
			s.staysAnswered(5 * sec)
		}, dead)
	})
}

// The wait for the others ends when they are back, so the next failover is an ordinary one.
func TestNodeThatDiesAfterTheSwitchIsReplacedAtOnce(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		s.movesOnce(func() {
			s.rebootSwitch(unplug, 5*sec, 0)
			time.Sleep(7 * sec)
			s.change(powerOff(s.cluster, s.nodes[2], nil).begin)
			time.Sleep(500 * ms)
			s.staysAnswered(5 * sec)
		}, s.nodes[2])
	})
}

// The port blocks after its carrier is back, as with the spanning tree. So nobody answers the
// node's probes, although its addresses have moved.
func TestNodeBehindABlockingPortTakesNothingBack(t *testing.T) {
	runScenario(t, layout{workers: 3, secondLink: true}, func(s *scenario) {
		n := s.nodes[0]
		down, blocks := serviceLinkDown(s.cluster, n, nil), serviceLinkDeaf(s.cluster, n, nil)
		s.movesOnce(func() {
			s.change(func() { apiOutage(s.cluster, nil).begin(); down.begin(); blocks.begin() })
			time.Sleep(sec)
			s.change(down.end)
			s.staysAnswered(4 * sec)
		}, n)
	})
}
