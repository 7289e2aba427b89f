package service

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// sharingPair creates web/tcp and web/udp, which share 192.0.2.10.
func sharingPair(t *testing.T, api *apiserver) {
	t.Helper()
	for _, port := range []v1.ServicePort{{Name: "tcp", Protocol: v1.ProtocolTCP, Port: 53}, {Name: "udp", Protocol: v1.ProtocolUDP, Port: 53}} {
		api.create(lb(port.Name, func(svc *v1.Service) {
			svc.Annotations, svc.Spec.Ports = map[string]string{lbrequest.AnnotationSharingKey: "dns"}, []v1.ServicePort{port}
		}))
		api.awaitAddress(t, "web/"+port.Name)
	}
}

func toLocal(svc *v1.Service) { svc.Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal }

func (api *apiserver) wantAddress(t *testing.T, key, want string) {
	t.Helper()
	synctest.Wait()
	if got, reason := api.address(t, key), api.reason(t, key); got != want || reason != "Allocated" {
		t.Fatalf("%s has %q with reason %s, want %s", key, got, reason, want)
	}
}

func TestServicesEditedOneAfterTheOtherKeepTheirAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(3))
		sharingPair(t, api)
		api.edit(t, "web/tcp", toLocal)
		time.Sleep(30 * time.Second)
		api.wantAddress(t, "web/tcp", "192.0.2.10")
		api.edit(t, "web/udp", toLocal)
		api.edit(t, "web/tcp", withAnnounced("True", "Layer2", "announcing 192.0.2.10 from n1, eth0"))
		time.Sleep(time.Hour)
		for _, key := range []string{"web/tcp", "web/udp"} {
			api.wantAddress(t, key, "192.0.2.10")
			if svc, _ := api.get(key); balancer.Allocated(svc).Message != allocatedMessage("192.0.2.10") {
				t.Errorf("%s still says %s", key, balancer.Allocated(svc).Message)
			}
		}
		if got := l.events.With("Warning"); len(got) != 1 || len(l.events.With("Warning SharingRefused web/tcp")) != 1 {
			t.Errorf("warnings: %q", got)
		}
	})
}

func TestEditedServiceLeavesInTimeUnderANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		first := lead(t, api, pool(3))
		sharingPair(t, api)
		api.edit(t, "web/tcp", toLocal)
		time.Sleep(20 * time.Second)
		first.stop()
		writes := api.writes()
		l := lead(t, api, pool(3))
		time.Sleep(10 * time.Second)
		api.wantAddress(t, "web/tcp", "192.0.2.10")
		if n := api.writes() - writes; n != 0 {
			t.Errorf("the new leader wrote %d times before the time was up", n)
		}
		time.Sleep(time.Second)
		api.wantAddress(t, "web/tcp", "192.0.2.11")
		api.wantAddress(t, "web/udp", "192.0.2.10")
		const emitted = "Warning SharingEnded web/tcp: this Service has left its shared address: " +
			"192.0.2.10 is in use by web/udp (UDP 53), which has a different externalTrafficPolicy"
		if got := l.events.With("Warning"); len(got) != 1 || got[0] != emitted {
			t.Errorf("warnings: %q", got)
		}
	})
}

func TestRequestedAddressIsKeptAgainstAnotherNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		first := lead(t, api, pool(3))
		api.create(lb("shop", func(svc *v1.Service) {
			svc.Annotations = map[string]string{lbrequest.AnnotationSharingKey: "web", lbrequest.AnnotationAddresses: "192.0.2.12"}
			svc.Spec.Ports = []v1.ServicePort{{Port: 443}}
		}))
		api.awaitAddress(t, "web/shop")
		api.create(lb("blog", func(svc *v1.Service) {
			svc.Namespace = "blog"
			svc.Annotations = map[string]string{lbrequest.AnnotationSharingKey: "web"}
			svc.Spec.Ports = []v1.ServicePort{{Port: 80}}
		}))
		time.Sleep(time.Minute)
		api.wantAddress(t, "blog/blog", "192.0.2.12")
		if got := first.events.With("Warning"); len(got) != 1 || !strings.Contains(got[0], "OtherNamespaceJoined web/shop: blog/blog now shares 192.0.2.12") {
			t.Errorf("warnings: %q", got)
		}
		first.stop()

		second := lead(t, api, pool(3))
		time.Sleep(time.Minute)
		api.edit(t, "web/shop", func(svc *v1.Service) { svc.Spec.Ports = append(svc.Spec.Ports, v1.ServicePort{Port: 80}) })
		time.Sleep(time.Second)
		api.wantAddress(t, "web/shop", "192.0.2.12")
		api.wantAddress(t, "blog/blog", "192.0.2.10")
		if got := second.events.With("Warning"); len(got) != 1 || !strings.Contains(got[0], "SharingEnded blog/blog") {
			t.Errorf("warnings: %q", got)
		}
	})
}

func TestJoinEventNamesTheRiskOfTheLocalPolicy(t *testing.T) {
	for _, policy := range []v1.ServiceExternalTrafficPolicy{v1.ServiceExternalTrafficPolicyCluster, v1.ServiceExternalTrafficPolicyLocal} {
		synctest.Test(t, func(t *testing.T) {
			api := newAPIServer()
			l := lead(t, api, pool(3))
			for i, namespace := range []string{"shop", "blog"} {
				api.create(lb("game", func(svc *v1.Service) {
					svc.Namespace = namespace
					svc.Annotations = map[string]string{lbrequest.AnnotationSharingKey: "game", lbrequest.AnnotationAddresses: "192.0.2.12"}
					svc.Spec.ExternalTrafficPolicy = policy
					svc.Spec.Selector = map[string]string{"app": "game"}
					svc.Spec.Ports = []v1.ServicePort{{Port: int32(80 + i)}}
				}))
				time.Sleep(time.Minute)
				api.wantAddress(t, namespace+"/game", "192.0.2.12")
			}
			got := l.events.With("Warning OtherNamespaceJoined shop/game")
			if len(got) != 1 || strings.Contains(got[0], "unreachable") != (policy == v1.ServiceExternalTrafficPolicyLocal) {
				t.Errorf("%s: warnings: %q", policy, got)
			}
		})
	}
}

func TestAnnotationPastItsLimitCostsNoAddress(t *testing.T) {
	for _, name := range lbrequest.AnnotationNames(nil) {
		synctest.Test(t, func(t *testing.T) {
			api := newAPIServer()
			l := lead(t, api, pool(3))
			sharingPair(t, api)
			api.edit(t, "web/udp", func(svc *v1.Service) { svc.Annotations[name] = strings.Repeat("p,", 50_000) })
			time.Sleep(time.Minute)
			api.wantAddress(t, "web/tcp", "192.0.2.10")
			api.wantAddress(t, "web/udp", "192.0.2.10")
			if got := l.events.With("Warning InvalidRequest web/udp"); len(got) != 1 || !strings.Contains(got[0], name+": the value has 100000 bytes") {
				t.Errorf("%s: warnings: %.300q", name, l.events.With("Warning"))
			}
		})
	}
}
