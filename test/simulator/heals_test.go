package simulator

import (
	"maps"
	"testing"
	"time"
)

// Two nodes sit behind a dead uplink. The third keeps the clients, the router and the API server.
func TestMajorityBehindADeadUplinkCondemnsNobody(t *testing.T) {
	for _, hash := range []bool{false, true} {
		runScenario(t, layout{workers: 3, gateway: true, hash: hash}, func(s *scenario) {
			kept, before := s.nodes[0], s.owners()
			s.during(15*sec, s.partition(s.nodes[1:], true))()
			if after := s.owners(); !maps.Equal(after, before) {
				t.Errorf("%v were the owners, and %v are now", before, after)
			}
			s.change(func() {
				for a, owner := range before {
					if owner == kept.machine && s.moves[a] > 0 {
						t.Errorf("%s of %s moved %d times", a, kept, s.moves[a])
					}
				}
			})
		})
	}
}

// One piece of evidence is not enough: the others lack the API server, but have their gateway.
func TestNodeThatIsCutOffAgainAndAgainSettlesWithoutAPIServer(t *testing.T) {
	runScenario(t, layout{workers: 3, gateway: true}, func(s *scenario) {
		s.change(apiOutage(s.cluster, nil).begin)
		time.Sleep(15 * sec)
		flaps := func() {
			for range 3 {
				cut := s.partition(s.nodes[:1], false)
				s.change(cut.begin)
				time.Sleep(5 * sec)
				s.change(cut.end)
				time.Sleep(5 * sec)
			}
		}
		s.movesOnce(flaps, s.nodes[0])
	})
}

// The evidence misleads: the router and the API server are down for all, and a node really dies.
func TestFailoverNeedsNeitherGatewayNorAPIServer(t *testing.T) {
	runScenario(t, layout{workers: 3, gateway: true}, func(s *scenario) {
		s.change(func() {
			apiOutage(s.cluster, nil).begin()
			s.wiring.drops = func(from, to *machine, frame []byte) bool {
				return from != nil && to == nil && string(frame[38:42]) == string(gatewayAddress.AsSlice())
			}
		})
		time.Sleep(15 * sec)
		off := powerOff(s.cluster, s.nodes[0], nil)
		s.movesOnce(func() { s.change(off.begin); time.Sleep(sec) }, s.nodes[0])
		s.movesOnce(func() { time.Sleep(15 * sec); s.change(off.end); time.Sleep(15 * sec) })
	})
}
