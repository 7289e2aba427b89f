package main

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// restrict gives the Service a node port and source ranges. The announcers enforce the ranges.
func (s *stage) restrict(ranges ...string) {
	s.backend("web")
	s.service.Spec.Ports[0].NodePort = 30080
	s.service.Spec.LoadBalancerSourceRanges = ranges
	s.plan.Datapath = &debugapi.Datapath{AvoidsDeadNodes: true, RetriesSYNs: true}
	s.answer = func(l *debugapi.CheckedLink) { l.Ports[0].NodePort = 30080 }
}

func TestScreensOfSourceRanges(t *testing.T) {
	rulesOff := func(p *debugapi.Plan) { p.Datapath = nil }
	for name, screen := range map[string]screen{
		"ranges-open-node-port": {func(s *stage) {
			s.restrict("203.0.113.0/24")
			s.on(rulesOff, "n3")
		}, "explain shop/web"},
		"ranges-open-while-waiting": {func(s *stage) {
			s.restrict("203.0.113.0/24")
			s.service.Spec.ExternalIPs = []string{"192.0.2.101"}
			s.allocate()
			s.service.Status.Conditions = []metav1.Condition{{
				Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: "SourceRangesIgnored", Message: "address 192.0.2.101 is not given out",
			}}
			s.on(rulesOff, "n1", "n2", "n3")
		}, "explain shop/web"},
		"ranges-close-every-ip": {func(s *stage) {
			s.restrict("2001:db8:f::/48")
			s.service.Status.LoadBalancer.Ingress[0].IPMode = new(v1.LoadBalancerIPModeProxy)
		}, "status --exit-code; check shop/web"},
	} {
		t.Run(name, func(t *testing.T) { screen.check(t, name) })
	}
}
