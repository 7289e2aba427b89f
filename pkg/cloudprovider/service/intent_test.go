package service

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

func requesting(address string) func(*v1.Service) {
	return func(svc *v1.Service) { svc.Spec.LoadBalancerIP = address }
}

// As when a cluster is built from Git: both Services exist before the controller runs.
func TestOlderServiceLeavesARequestedAddressToTheYounger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("dashboard"))
		time.Sleep(time.Second)
		api.create(lb("dns", requesting("192.0.2.10")))
		lead(t, api, pool(90))
		time.Sleep(time.Second)
		api.wantAddress(t, "web/dns", "192.0.2.10")
		api.wantAddress(t, "web/dashboard", "192.0.2.11")
	})
}

func TestSnapshotPredictsThatARequestedAddressIsPassedOver(t *testing.T) {
	s, _ := surveyed(t, lb("dashboard", aged(2)), lb("dns", aged(1), requesting("192.0.2.12")))
	waiting := s.Allocations(load(t, pool(90)), time.Now()).Waiting
	if len(waiting) != 2 || !strings.HasSuffix(waiting[0].Message, allocatedMessage("192.0.2.13")) || !strings.HasSuffix(waiting[1].Message, allocatedMessage("192.0.2.12")) {
		t.Errorf("foretold: %+v", waiting)
	}
}

func TestReplacedServiceKeepsItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		lead(t, api, pool(90))
		api.create(lb("s"))
		for _, absent := range []time.Duration{0, time.Second, 29 * time.Second} {
			api.awaitAddress(t, "web/s")
			api.remove(t, "web/s")
			time.Sleep(absent)
			api.create(lb("s"))
			time.Sleep(time.Second)
			api.wantAddress(t, "web/s", "192.0.2.10")
		}
	})
}

// The report comes from an announcer that has no evidence that the address was served.
func TestServedAddressStaysWhenItIsReportedAsANextHop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		first := lead(t, api, pool(5))
		api.create(lb("vpn"))
		api.awaitAddress(t, "web/vpn")
		api.edit(t, "web/vpn", withAnnounced(metav1.ConditionTrue, "Layer2", "announcing 192.0.2.10 from n1, eth0"))
		time.Sleep(50 * time.Second)
		first.stop()
		second := lead(t, api, pool(5))
		time.Sleep(11 * time.Second)
		api.edit(t, "web/vpn", withAnnounced(metav1.ConditionFalse, "NextHop", condition.NextHopReport(netip.MustParseAddr("192.0.2.10"))))
		time.Sleep(time.Second)
		api.wantAddress(t, "web/vpn", "192.0.2.10")

		second.stop()
		writes := api.writes()
		lead(t, api, pool(5))
		time.Sleep(time.Hour)
		api.wantAddress(t, "web/vpn", "192.0.2.10")
		if n := api.writes() - writes; n != 0 {
			t.Errorf("the third leader wrote %d times", n)
		}
	})
}
