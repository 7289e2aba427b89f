package service

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

func TestBroadcastAddressIsReplacedOnceAnotherIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(2))
		api.create(lb("first"))
		api.wantUnannounced(t, "web/first", "192.0.2.10")
		api.create(lb("s"))
		api.wantUnannounced(t, "web/s", "192.0.2.11")
		api.edit(t, "web/s", withAnnounced(metav1.ConditionFalse, "SubnetBoundary",
			"192.0.2.11 of n1: withheld: the subnet with this broadcast address, 192.0.2.8/30, claims it on n1"))
		time.Sleep(time.Hour)
		api.wantUnannounced(t, "web/s", "192.0.2.11")
		waiting, _ := api.get("web/s")

		api.edit(t, "web/first", func(svc *v1.Service) { svc.Spec.Type = v1.ServiceTypeClusterIP })
		api.wantIngress(t, "web/s", "192.0.2.10")
		all := strings.Join(append(l.events.With(""), balancer.Allocated(waiting).Message), "\n")
		for _, want := range []string{
			"kept though it is the first or last address of its subnet",
			"Warning AddressDeclined web/s: 192.0.2.10 replaces 192.0.2.11, because 192.0.2.11 is the broadcast address of 192.0.2.8/30",
		} {
			if !strings.Contains(all, want) || strings.Contains(all, "machine") {
				t.Errorf("want %q, and no machine, in\n%s", want, all)
			}
		}
	})
}
