package service

import (
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
)

func withClusterIPs(ips ...string) func(*v1.Service) {
	return func(svc *v1.Service) { svc.Spec.ClusterIP, svc.Spec.ClusterIPs = ips[0], ips }
}

func TestAllocationSkipsClusterIPsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("dns", toClusterIP, withClusterIPs("2001:db8::a", "192.0.2.10")))
		api.create(lb("headless", toClusterIP, withClusterIPs(v1.ClusterIPNone)))
		api.create(lb("first"))
		api.create(lb("second"))
		l := lead(t, api, pool(2))
		time.Sleep(time.Second)
		api.wantAddress(t, "web/first", "192.0.2.11")
		api.awaitReason(t, "web/second", "PoolExhausted")

		// A resync frees the deleted Service's cluster IP. The new cluster IP displaces no Service.
		api.remove(t, "web/dns")
		api.create(lb("later", toClusterIP, withClusterIPs("192.0.2.11")))
		time.Sleep(time.Second)
		l.Apply(load(t, pool(3)+"  onMismatch: reassign\n"))
		time.Sleep(time.Minute)
		api.wantAddress(t, "web/first", "192.0.2.11")
		api.wantAddress(t, "web/second", "192.0.2.10")
	})
}
