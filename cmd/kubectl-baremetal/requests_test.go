package main

import (
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestExplainShowsAnUnmetRequestOfAServedService(t *testing.T) {
	const unmet = "the request cannot be met: 192.0.2.102 is in use by shop/db"
	s := newStage(t)
	s.compares()
	allocated := &s.service.Status.Conditions[0]
	allocated.Message = condition.WithNote(allocated.Message, unmet)
	allocated.Message = condition.WithNote(allocated.Message, condition.NotUnderstood([]string{"ccm-baremetal.io/pol"}))
	flags := s.serve()
	says(t, flags, "explain shop/web", "note shop/web: "+unmet, "unknown or invalid: ccm-baremetal.io/pol", "!not understood: ", "error: <nil>")
	says(t, flags, "status --exit-code", "error: <nil>")
}

func TestAdviceForAMissingFamily(t *testing.T) {
	const (
		annotation = "lbipam.cilium.io/ips"
		addToPool  = "add unused addresses of that family"
	)
	for name, test := range map[string]struct {
		family  v1.IPFamily
		request string
		want    []string
	}{
		"the Service lacks it": {v1.IPv4Protocol, "192.0.2.101,2001:db8::1", []string{"-> remove 2001:db8::1 from the Service's " + annotation, "!" + addToPool}},
		"the pool lacks it":    {v1.IPv6Protocol, "", []string{"-> " + addToPool}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.plan.World.Services, s.service.Status = nil, v1.ServiceStatus{}
			s.service.Spec.IPFamilies = []v1.IPFamily{test.family}
			if test.request != "" {
				s.service.Annotations = map[string]string{annotation: test.request}
			}
			c, err := config.Load([]byte(s.plan.Document))
			if err != nil {
				t.Fatal(err)
			}
			b := balancer.New(func(string) map[string]string { return nil })
			b.Configure(c, ipam.Cluster{})
			b.Restore(nil)
			decision, err := b.Decide(s.service, time.Now())
			if err != nil || decision.Reason != ipam.FamilyUnavailable {
				t.Fatalf("got %+v, %v", decision, err)
			}
			s.service.Status.Conditions = []metav1.Condition{{Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: string(decision.Reason), Message: decision.Message}}
			says(t, s.serve(), "status", test.want...)
		})
	}
}
