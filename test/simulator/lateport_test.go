package simulator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
)

// These scenarios test the reports to the controllers when a switch's ports return one by one.

// switchGoesOff takes the carrier from all nodes for a time, and returns their ports.
func (s *scene) switchGoesOff(off time.Duration) (ports []fault) {
	for _, n := range s.nodes {
		ports = append(ports, unplug(s.cluster, n, nil))
		s.change(ports[len(ports)-1].begin)
	}
	time.Sleep(off)
	return ports
}

// The watches of a real node recover a moment after it has met the others.
func TestNodeBehindALatePortIsNeitherReportedNorStale(t *testing.T) {
	for name, l := range map[string]layout{"OneLink": {workers: 3}, "Quorum": {workers: 3, majority: true}, "BothLinks": {workers: 3, bareLinks: true}} {
		for _, off := range []time.Duration{10 * sec, 30 * sec} {
			atRest(t, fmt.Sprint(name, "/", off), l, func(t *testing.T, s *scene) {
				first, late := s.nodes[0], s.nodes[2]
				ports, noAPI := s.switchGoesOff(off), cutAPI(s.cluster, late, nil)
				s.change(noAPI.begin)
				for _, port := range ports {
					s.change(port.end)
					s.reportsNobody(t, first, 4*sec)
				}
				s.change(noAPI.end)
				s.reportsNobody(t, first, 20*sec)
				s.movesOnlyFrom(t)
				if strings.Contains(s.timeline.whole(), "it was cut off, and has rejoined") {
					t.Error("a node has called itself Stale")
				}
			})
		}
	}
}

func TestNodeThatDiesWithTheSwitchIsReportedAfterTenSeconds(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		watcher, dead := s.nodes[0], s.nodes[2]
		ports := s.switchGoesOff(5 * sec)
		s.change(powerOff(s.cluster, dead, nil).begin)
		for _, port := range ports {
			s.change(port.end)
		}
		due := time.Now().Add(10 * sec)
		s.reportsNobody(t, watcher, 9500*ms)
		var found nodereport.Finding
		until(t, func() bool {
			found = s.report(t, watcher)[dead.name]
			return !found.Since.IsZero()
		})
		if late := time.Since(due); late > 100*ms {
			t.Errorf("it is reported %s after the wait", late)
		}
		if found.Alone || found.Since.Sub(due).Abs() > 100*ms {
			t.Errorf("the report is %+v, want one that peers confirm as of %s", found, due)
		}
	})
}
