package simulator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// rollOut restarts one announcer after the other. Each is away for a time.
func (s *scenario) rollOut(away time.Duration) {
	for _, n := range s.nodes {
		f := restart(s.cluster, n, nil)
		s.change(f.begin)
		time.Sleep(away)
		s.change(f.end)
		time.Sleep(agreeTimeout + sec)
	}
}

// warnings calls do, and returns the warnings that the announcers log meanwhile.
func (s *scenario) warnings(do func()) (lines []string) {
	before := len(s.timeline.whole())
	do()
	for line := range strings.Lines(s.timeline.whole()[before:]) {
		if strings.Contains(line, warningMark) {
			lines = append(lines, line)
		}
	}
	return lines
}

func TestRolloutOfAHealthyClusterLogsNoWarning(t *testing.T) {
	for name, l := range map[string]layout{
		"two nodes":         {workers: 2},
		"control planes":    {workers: 3, controlPlanes: 3, secondLink: true, gateway: true},
		"without stand-ins": {workers: 3, noStandIns: true},
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, l, func(s *scenario) {
				for _, away := range []time.Duration{sec, 8 * sec} {
					if lines := s.warnings(func() { s.rollOut(away) }); len(lines) > 0 {
						t.Errorf("with announcers away for %s:\n%s", away, strings.Join(lines, ""))
					}
				}
			})
		})
	}
}

// The probe round that finds a paused node unreachable may finish just after the node has rejoined.
func TestNodeThatHasRejoinedIsNotReportedSilent(t *testing.T) {
	for length := 500 * time.Millisecond; length <= 600*time.Millisecond; length += 50 * time.Millisecond {
		runScenario(t, layout{workers: 3}, func(s *scenario) {
			f := pause(s.cluster, s.nodes[0], nil)
			lines := s.warnings(func() {
				s.change(f.begin)
				time.Sleep(length)
				s.change(f.end)
				time.Sleep(agreeTimeout)
			})
			_, later, rejoined := strings.Cut(strings.Join(lines, ""), "rejoined")
			if !rejoined || strings.Contains(later, "kubelet") {
				t.Errorf("after a pause of %s the warnings are:\n%s", length, strings.Join(lines, ""))
			}
		})
	}
}

// replaceGossipSecret deletes the Secret, calls meanwhile, and creates a new Secret as the
// controller would.
func (s *scenario) replaceGossipSecret(meanwhile func()) {
	s.change(func() { delete(s.api.objects["secrets"], config.GossipSecret) })
	meanwhile()
	s.change(func() {
		s.api.put("secrets", &corev1.Secret{
			TypeMeta: kinds["secrets"], ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: config.GossipSecret},
			Data: map[string][]byte{config.GossipSecretKey: []byte("another")},
		})
	})
}

func TestDeletedGossipSecretMovesNoAddress(t *testing.T) {
	for _, workers := range []int{2, 4} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d nodes, one restarts meanwhile: %t", workers, restarts), func(t *testing.T) {
				runScenario(t, layout{workers: workers}, func(s *scenario) {
					s.movesOnce(func() {
						s.replaceGossipSecret(func() {
							if restarts {
								s.change(func() { s.kill(s.nodes[0]) })
							}
							time.Sleep(30 * sec)
						})
						if restarts {
							time.Sleep(agreeTimeout) // a rollout waits until the pod is Ready
						}
						s.rollOut(2 * sec)
						time.Sleep(s.config.Membership.Settle + leaveTimeout)
					})
				})
			})
		}
	}
}
