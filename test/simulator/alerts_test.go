package simulator

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The only pod of the Service with policy Local is on the first node.
func TestUnannouncedMetricAgreesWithTheConditions(t *testing.T) {
	for _, tt := range []struct {
		name  string
		fault nodeFault
		nodes []int
		lasts time.Duration
		want  int
	}{
		{"SwitchOff", serviceLinkDown, []int{0, 1, 2}, 90 * sec, 6},
		{"OnlyNodeLosesItsCable", serviceLinkDown, []int{0}, 90 * sec, 1},
		{"OnlyNodeLosesItsVLAN", serviceLinkDeaf, []int{0}, 90 * sec, 1},
		{"OtherNodeLosesItsCable", serviceLinkDown, []int{1}, 90 * sec, 0},
		{"GossipBlocked", blockGossip, []int{1}, 90 * sec, 0},
		{"CutOff", blockIP, []int{1}, 90 * sec, 0},
		{"Unplugged", unplug, []int{1}, 90 * sec, 0},
		{"Rollout", restart, []int{0}, 20 * sec, 0},
		{"OnlyAnnouncerOutlastsItsStandIn", restart, []int{0}, 90 * sec, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runScenario(t, layout{workers: 3, secondLink: true}, func(s *scenario) {
				s.change(s.endpointsOn(s.nodes[:1]).begin)
				time.Sleep(15 * sec)
				var faults []fault
				for _, i := range tt.nodes {
					f := tt.fault(s.cluster, s.nodes[i], nil)
					s.change(f.begin)
					faults = append(faults, f)
				}
				time.Sleep(tt.lasts)
				s.reportsUnannounced("during the fault", tt.want)
				for _, f := range faults {
					s.change(f.end)
				}
				time.Sleep(time.Minute)
				s.reportsUnannounced("after the fault", 0)
			})
		})
	}
}

// reportsUnannounced checks the number of unannounced addresses in the metrics, in the conditions
// and at a client.
func (s *scenario) reportsUnannounced(when string, want int) {
	s.t.Helper()
	var running []*announcer
	var inMetrics, inConditions int
	s.change(func() {
		for _, n := range s.nodes {
			if n.announcer != nil {
				running = append(running, n.announcer)
			}
		}
		for _, svc := range s.api.services {
			if meta.IsStatusConditionFalse(svc.Status.Conditions, config.ConditionAnnounced) {
				inConditions++
			}
		}
	})
	for _, a := range running {
		inMetrics += s.metric(a, "announcer_unannounced_addresses")
	}
	if unanswered := s.unanswered(); len(unanswered) != want {
		s.t.Errorf("%s, %v get no reply or two, want %d such addresses", when, unanswered, want)
	}
	if inMetrics != want || inConditions != want {
		s.t.Errorf("%s, the metrics report %d unannounced addresses and the conditions %d, want %d", when, inMetrics, inConditions, want)
	}
}
