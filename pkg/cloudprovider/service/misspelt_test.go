package service

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

func TestMisspeltRequestGetsNoIPUntilItIsCorrected(t *testing.T) {
	for name, meant := range map[string]string{
		"pools": "pool", "address-pool": "pool", "address": "addresses", "loadBalancerIPs": "addresses", "allow-shared-ip": "sharing-key",
	} {
		synctest.Test(t, func(t *testing.T) {
			api := newAPIServer()
			lead(t, api, pool(2))
			api.create(lb("s", withAnnotation(balancer.Prefix+name, "internal")))
			time.Sleep(time.Second)
			svc, err := api.get("web/s")
			if err != nil {
				t.Fatal(err)
			}
			c, want := balancer.Allocated(svc), "unknown annotation "+balancer.Prefix+name+" (did you mean "+balancer.Prefix+meant+"?)"
			if api.address(t, "web/s") != "" || c.Reason != "InvalidRequest" || !strings.Contains(c.Message, want) {
				t.Errorf("%s: %s: %s", name, c.Reason, c.Message)
			}
			api.edit(t, "web/s", func(svc *v1.Service) { svc.Annotations = nil })
			api.wantAddress(t, "web/s", "192.0.2.10")
		})
	}
}

func TestServiceGetsAnIPDespiteAnAnnotationThatIsNotUnderstood(t *testing.T) {
	unknown := withAnnotation(balancer.Prefix+"colour", "red")
	for name, svc := range map[string]*v1.Service{
		"invalid value":     lb("s", withAnnotation(balancer.Prefix+"egress", "yes")),
		"another prefix":    lb("s", withAnnotation("example.com/pools", "internal")),
		"MetalLB's pool":    lb("s", unknown, withAnnotation("metallb.io/address-pool", "public")),
		"loadBalancerIP":    lb("s", unknown, func(svc *v1.Service) { svc.Spec.LoadBalancerIP = "192.0.2.10" }),
		"externalIPs":       lb("s", unknown, withExternalIPs("192.0.2.10")),
		"an IP from before": lb("s", unknown, given(0, "192.0.2.10")),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				api.create(svc)
				lead(t, api, pool(2))
				api.awaitAddress(t, "web/s")
			})
		})
	}
}
