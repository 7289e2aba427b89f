package service

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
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
	wantEvent(`web/early: external IP 192.0.2.11 lies in pool "public", which skips it, unless another Service requests it or had it before`)
	api.edit(t, "web/early", func(svc *v1.Service) { svc.Labels = map[string]string{"a": "b"} })

	api.create(lb("late", func(svc *v1.Service) {
		svc.Annotations = map[string]string{lbrequest.AnnotationAddresses: "192.0.2.11"}
	}))
	wantEvent("web/late: 192.0.2.11 is an external IP of web/early, which may get all traffic to a port that both Services have")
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

func TestExternalIPThatAPoolMayGiveIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(3)+"- {name: single, addresses: [198.51.100.1]}\n")
		api.create(lb("balanced"))
		time.Sleep(time.Second)
		api.edit(t, "web/balanced", withExternalIPs("192.0.2.11"))
		api.create(lb("plain", external("198.51.100.1")))
		time.Sleep(time.Second)
		for _, want := range []string{`web/balanced: external IP 192.0.2.11 lies in pool "public"`, `web/plain: external IP 198.51.100.1 lies in pool "single"`} {
			if len(l.events.With("Warning ExternalIPConflict "+want+" and may be given to another Service")) != 1 {
				t.Errorf("%q lacks: %s", l.events.With("Warning"), want)
			}
		}
		api.create(lb("next"))
		api.wantAddress(t, "web/next", "192.0.2.11")
	})
}

func TestAllocationSkipsListedIPs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("first"))
		api.create(lb("before-start", external("192.0.2.10")))
		lead(t, api, pool(6))
		time.Sleep(time.Second)
		api.wantAddress(t, "web/first", "192.0.2.11")

		api.create(lb("created", external("192.0.2.12"), func(svc *v1.Service) { svc.Spec.Type = v1.ServiceTypeNodePort }))
		api.create(lb("second"))
		api.wantAddress(t, "web/second", "192.0.2.13")

		api.edit(t, "web/created", withExternalIPs("192.0.2.12", "192.0.2.14"))
		api.create(lb("third"))
		api.wantAddress(t, "web/third", "192.0.2.15")
	})
}

// A resync that is in progress cannot be queued again until it is done, so later keys overtake it.
func TestAllocationSkipsAnIPThatIsListedDuringAResync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(3))
		time.Sleep(time.Second)
		synctest.Wait() // unlike the sleep, this orders the controller's reads before the write below
		proceed := make(chan struct{})
		l.certificateIPs = func() []netip.Addr { <-proceed; return nil } // a resync calls it after its list
		l.enqueueResync()
		synctest.Wait()
		api.create(lb("lists", external("192.0.2.10")))
		api.create(lb("new"))
		synctest.Wait()
		close(proceed)
		api.wantAddress(t, "web/new", "192.0.2.11")
	})
}

func TestListedIPExhaustsAPoolUntilNoServiceListsIt(t *testing.T) {
	for name, free := range map[string]func(*testing.T, *apiserver, string){
		"deleted": func(t *testing.T, api *apiserver, key string) { api.remove(t, key) },
		"edited":  func(t *testing.T, api *apiserver, key string) { api.edit(t, key, withExternalIPs("203.0.113.1")) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				api.create(lb("b", external("192.0.2.10")))
				api.create(lb("a", external("192.0.2.10")))
				api.create(lb("fills", given(time.Hour, "192.0.2.11")))
				api.create(lb("waits"))
				lead(t, api, pool(2))
				for _, key := range []string{"web/a", "web/b"} {
					time.Sleep(time.Second)
					svc, _ := api.get("web/waits")
					if c := balancer.Allocated(svc); c.Reason != "PoolExhausted" || !strings.Contains(c.Message, "192.0.2.10 is an external IP of "+key) {
						t.Fatalf("%s: %s", c.Reason, c.Message)
					}
					free(t, api, key)
				}
				api.wantAddress(t, "web/waits", "192.0.2.10")
			})
		})
	}
}

func TestListingServicesKeepTheirIPsOnBecomingLoadBalancers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("waits", createdAgo(time.Hour)))
		api.create(lb("field", createdAgo(time.Minute), external("192.0.2.10")))
		api.create(lb("annotation", createdAgo(time.Minute), external("192.0.2.11")))
		lead(t, api, pool(2))
		time.Sleep(time.Second)
		api.edit(t, "web/field", func(svc *v1.Service) { svc.Spec.Type = v1.ServiceTypeLoadBalancer })
		api.edit(t, "web/annotation", func(svc *v1.Service) {
			svc.Spec.Type, svc.Spec.ExternalIPs = v1.ServiceTypeLoadBalancer, nil
			requesting("192.0.2.11")(svc)
		})
		api.wantAddress(t, "web/field", "192.0.2.10")
		api.wantAddress(t, "web/annotation", "192.0.2.11")
	})
}

func TestRecreatedServiceGetsABorrowedIPBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("lends", given(time.Hour, "192.0.2.12")))
		api.create(lb("borrows", external("192.0.2.12")))
		lead(t, api, pool(3))
		for _, pause := range []time.Duration{0, time.Hour} {
			time.Sleep(time.Second)
			api.remove(t, "web/lends")
			time.Sleep(pause)
			api.create(lb("lends"))
			api.wantAddress(t, "web/lends", "192.0.2.12")
		}
	})
}

// No event follows the cool-down, so only a timer can serve the Service.
func TestWaitingServiceGetsItsListedFormerIPAfterTheCoolDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("lends", given(time.Hour, "192.0.2.10")))
		api.create(lb("fills", given(time.Hour, "192.0.2.11")))
		api.create(lb("borrows", external("192.0.2.10")))
		lead(t, api, pool(2))
		time.Sleep(time.Second)
		api.remove(t, "web/lends")
		time.Sleep(time.Hour)
		api.create(lb("requests", requesting("192.0.2.10")))
		api.wantAddress(t, "web/requests", "192.0.2.10")
		api.remove(t, "web/requests")
		time.Sleep(time.Second)

		api.create(lb("lends"))
		time.Sleep(20 * time.Second)
		if got := api.reason(t, "web/lends"); got != "PoolExhausted" {
			t.Fatalf("during the cool-down, the reason is %s", got)
		}
		time.Sleep(10 * time.Second)
		if got := api.address(t, "web/lends"); got != "192.0.2.10" {
			t.Errorf("after the cool-down, the Service has %q", got)
		}
	})
}
