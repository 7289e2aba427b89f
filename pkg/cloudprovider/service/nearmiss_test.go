package service

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

func TestNearMissOfARequestIsAnUnknownAnnotation(t *testing.T) {
	const typo = "metallb.universe.io/address-pool"
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("old", withAnnotation(typo, "internal"), given(0, "192.0.2.10")))
		l := lead(t, api, pool(2))
		api.create(lb("new", withAnnotation(typo, "internal")))
		time.Sleep(time.Second)
		for key, want := range map[string]struct{ address, reason string }{"web/old": {"192.0.2.10", "Allocated"}, "web/new": {"", "InvalidRequest"}} {
			svc, err := api.get(key)
			if err != nil {
				t.Fatal(err)
			}
			c := balancer.Allocated(svc)
			isNamed := condition.NotUnderstoodIn(c.Message) == typo+" (did you mean metallb.universe.tf/address-pool?)"
			if got := api.address(t, key); got != want.address || c.Reason != want.reason || !isNamed {
				t.Errorf("%s has %q: %s: %s", key, got, c.Reason, c.Message)
			}
			if events := l.events.With("Warning UnknownAnnotation " + key); len(events) != 1 || !strings.Contains(events[0], typo) {
				t.Errorf("%s has the events %q", key, events)
			}
		}
		api.edit(t, "web/new", func(svc *v1.Service) { svc.Annotations = nil })
		api.wantAddress(t, "web/new", "192.0.2.11")
	})
}

func TestNearMissOfADisabledDialectIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(2)+"services: {compatibility: [cilium]}\n")
		api.create(lb("s", withAnnotation("metallb.universe.io/address-pool", "internal")))
		api.awaitAddress(t, "web/s")
		if events := l.events.With("Warning UnknownAnnotation"); len(events) > 0 {
			t.Errorf("got the events %q", events)
		}
	})
}
