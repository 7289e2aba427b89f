package simulator

import (
	"bytes"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// announced returns the Announced condition of svc.
func (s *scenario) announced(svc *service) (c metav1.Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.condition(svc, config.ConditionAnnounced)
	return metav1.Condition{Status: found.Status, Reason: found.Reason, Message: found.Message}
}

// The only pod of the Service with policy Local is on the first node.
func TestAnnouncedIsUnknownWhileTheOnlyServingAnnouncerOfTwoIsDown(t *testing.T) {
	runScenario(t, layout{workers: 2}, func(s *scenario) {
		s.change(s.endpointsOn(s.nodes[:1]).begin)
		time.Sleep(15 * sec)
		local := s.services[len(s.services)-1]
		want := func(when string, unknown *service) {
			for _, svc := range s.services {
				c := s.announced(svc)
				isUnknown := c.Status == metav1.ConditionUnknown && c.Reason == config.NoAnnouncer
				if isUnknown != (svc == unknown) || !isUnknown && c.Status != metav1.ConditionTrue {
					s.t.Errorf("%s, %s has %+v", when, svc.name, c)
				}
			}
		}
		for range 2 {
			f := crash(s.cluster, s.nodes[0], nil)
			s.change(f.begin)
			time.Sleep(s.config.Membership.StandIn + 15*sec)
			if got := s.unanswered(); len(got) != 1 || got[0] != local.address {
				s.t.Errorf("%v get no reply, want only %s", got, local.address)
			}
			want("after the stand-in", local)
			s.change(f.end)
			time.Sleep(10 * sec)
			want("after the restart", nil)
			time.Sleep(10 * time.Minute) // until the node may have a stand-in again
		}
	})
}

// The only pod of the Service with policy Local is on the first node.
func TestBlockedGossipKeepsNoWorkingServiceUnknown(t *testing.T) {
	for name, tt := range map[string]struct{ workers, from, to, writes int }{
		"TheServingOneOfTwo": {2, 0, 1, 1},
		"TheOtherOfTwo":      {2, 1, 2, 1},
		"AllOfSix":           {6, 0, 6, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, layout{workers: tt.workers}, func(s *scenario) {
				s.change(s.endpointsOn(s.nodes[:1]).begin)
				time.Sleep(15 * sec)
				for _, n := range s.nodes[tt.from:tt.to] {
					s.change(blockGossip(s.cluster, n, nil).begin)
				}
				const interval = 50 * time.Millisecond
				notTrue := map[*service]time.Duration{}
				for range 4 * time.Minute / interval {
					time.Sleep(interval)
					for _, svc := range s.services {
						if s.announced(svc).Status != metav1.ConditionTrue {
							notTrue[svc] += interval
						}
					}
				}
				for svc, d := range notTrue {
					if d > 2*sec {
						s.t.Errorf("%s was not True for %s", svc.name, d)
					}
				}
				if got := s.unanswered(); len(got) > 0 {
					s.t.Errorf("%v get no reply or two", got)
				}
				if got := s.writesOf(config.NoAnnouncer); got != tt.writes {
					s.t.Errorf("the reason NoAnnouncer was written %d times, want %d", got, tt.writes)
				}
			})
		})
	}
}

// writesOf returns how many versions of Services have had the given reason in a condition.
func (s *scenario) writesOf(reason string) (count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, version := range s.api.history["services"] {
		if bytes.Contains(version, []byte(`"reason":"`+reason+`"`)) {
			count++
		}
	}
	return count
}
