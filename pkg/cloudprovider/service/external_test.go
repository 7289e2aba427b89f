package service

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
)

func external(addresses ...string) func(*v1.Service) {
	return func(svc *v1.Service) {
		svc.Spec.Type, svc.Spec.ExternalIPs = v1.ServiceTypeClusterIP, addresses
	}
}

func TestExternalIPConflictsAreReported(t *testing.T) {
	api := newAPIServer()
	l := lead(t, api, pool(3))
	wantEvent := func(message string) {
		t.Helper()
		eventually(t, "it is told: "+message, func() bool { return len(l.events.With("Warning ExternalIPConflict "+message)) == 1 })
	}
	api.create(lb("balanced"))
	api.awaitAddress(t, "web/balanced") // .10
	l.settle(t)
	api.create(lb("thief", external("192.0.2.10", "203.0.113.1", "nonsense")))
	wantEvent("web/thief: external IP 192.0.2.10 is the address of web/balanced")
	api.create(lb("early", external("192.0.2.11")))
	wantEvent(`web/early: external IP 192.0.2.11 lies in pool "public" and may be given to another Service`)
	api.edit(t, "web/early", func(svc *v1.Service) { svc.Labels = map[string]string{"a": "b"} })

	api.create(lb("late", func(svc *v1.Service) {
		svc.Annotations = map[string]string{lbrequest.AnnotationAddresses: "192.0.2.11"}
	}))
	wantEvent("web/late: 192.0.2.11 is an external IP of web/early, which receives the traffic to its own ports")
	// Listing the Service's own IP is not a conflict.
	api.edit(t, "web/balanced", func(svc *v1.Service) { svc.Spec.ExternalIPs = []string{"192.0.2.10"} })
	l.settle(t)
	if got := l.events.With("Warning ExternalIPConflict"); len(got) != 3 {
		t.Errorf("events: %q", got)
	}
}

func TestExternalIPOfALoadBalancerIsARequest(t *testing.T) {
	api := newAPIServer()
	l := lead(t, api, pool(5))
	ips := func(addresses ...string) func(*v1.Service) {
		return func(svc *v1.Service) { svc.Spec.ExternalIPs = addresses }
	}
	api.create(lb("gateway", ips("203.0.113.1", "2001:db8::1", "192.0.2.12", "192.0.2.13")))
	if got := api.awaitAddress(t, "web/gateway"); got != "192.0.2.12,192.0.2.13" {
		t.Errorf("the gateway has %s", got)
	}
	api.create(lb("other", ips("203.0.113.1")))
	if got := api.awaitAddress(t, "web/other"); got != "192.0.2.10" {
		t.Errorf("without one of ours: %s", got)
	}
	// A Service that already has an IP keeps it.
	api.edit(t, "web/other", func(svc *v1.Service) { svc.Spec.ExternalIPs = []string{"192.0.2.14"} })
	l.settle(t)
	if got := api.address(t, "web/other"); got != "192.0.2.10" {
		t.Errorf("moved to %s", got)
	}
	if emitted := l.events.With("Warning ExternalIPConflict web/gateway"); len(emitted) > 0 {
		t.Error(emitted)
	}
}

// Requesting an IP overrides its pool's selector, even after the Service has got the IP.
func TestExternalIPStaysARequestOnceItIsGranted(t *testing.T) {
	api := newAPIServer()
	l := lead(t, api, pool(5)+"- {name: edge, addresses: [198.51.100.1], serviceSelector: tier=edge, onMismatch: reassign}\n")
	api.create(lb("gateway", func(svc *v1.Service) { svc.Spec.ExternalIPs = []string{"198.51.100.1"} }))
	api.awaitAddress(t, "web/gateway")
	l.settle(t)
	if got := api.address(t, "web/gateway"); got != "198.51.100.1" {
		t.Errorf("the gateway has %s", got)
	}
}

func TestThousandsOfExternalIPsAreRefusedWithFewEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(1)+"- {name: large, addresses: [10.0.0.0/16]}\n")
		time.Sleep(time.Second)
		api.create(lb("many", func(svc *v1.Service) {
			for i := range 20_000 {
				svc.Spec.ExternalIPs = append(svc.Spec.ExternalIPs, fmt.Sprintf("10.0.%d.%d", i/256, i%256))
			}
		}))
		time.Sleep(time.Second)
		if got := l.events.With("Warning InvalidRequest web/many: spec.externalIPs: too many"); len(got) != 1 {
			t.Errorf("the Service has the reason %s, and the events %q", api.reason(t, "web/many"), got)
		}
		if got := l.events.With("Warning ExternalIPConflict"); len(got) != 20 {
			t.Errorf("%d events", len(got))
		}
	})
}
