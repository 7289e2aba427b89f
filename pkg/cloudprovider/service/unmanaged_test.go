package service

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sideBySide leaves the Services without a class to another load balancer.
const sideBySide = "services: {handleUnclassed: false}\n"

func ofOurClass(svc *v1.Service)   { svc.Spec.LoadBalancerClass = new("ccm-baremetal.io/announcer") }
func ofOtherClass(svc *v1.Service) { svc.Spec.LoadBalancerClass = new("example.com/other") }
func toClusterIP(svc *v1.Service)  { svc.Spec.Type = v1.ServiceTypeClusterIP }

func ignoring(svc *v1.Service) { svc.Annotations = map[string]string{config.AnnotationIgnore: "true"} }

// sharingBy returns an edit that sets a sharing key with the given annotation, and the port.
func sharingBy(annotation, key string, port int) func(*v1.Service) {
	return func(svc *v1.Service) {
		svc.Annotations = map[string]string{annotation: key}
		svc.Spec.Ports[0].Port = int32(port)
	}
}

func TestAllocationSkipsUnmanagedIPs(t *testing.T) {
	for name, unmanaged := range map[string]func(*v1.Service){
		"class":    ofOtherClass,
		"ignored":  ignoring,
		"hostname": func(svc *v1.Service) { svc.Status.LoadBalancer.Ingress[0].Hostname = "lb.example.com" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				api.create(lb("first"))
				api.create(lb("listed", showing("192.0.2.10"), unmanaged))
				lead(t, api, pool(4))
				time.Sleep(time.Second)
				api.wantAddress(t, "web/first", "192.0.2.11")
				api.create(lb("watched", showing("192.0.2.12"), unmanaged))
				api.create(lb("second"))
				api.wantAddress(t, "web/second", "192.0.2.13")
			})
		})
	}
}

func TestUnmanagedIPExhaustsAPoolUntilNoServiceListsIt(t *testing.T) {
	for name, free := range map[string]func(*testing.T, *apiserver, string){
		"deleted":   func(t *testing.T, api *apiserver, key string) { api.remove(t, key) },
		"ClusterIP": func(t *testing.T, api *apiserver, key string) { api.edit(t, key, toClusterIP) },
		"moved":     func(t *testing.T, api *apiserver, key string) { api.edit(t, key, showing("203.0.113.1")) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				api.create(lb("a", showing("192.0.2.10")))
				api.create(lb("b", showing("192.0.2.10")))
				api.create(lb("ours", ofOurClass))
				l := lead(t, api, sideBySide+pool(1))
				time.Sleep(time.Second)
				free(t, api, "web/a")
				l.enqueueResync()
				time.Sleep(time.Minute)
				svc, _ := api.get("web/ours")
				if c := balancer.Allocated(svc); c.Reason != "PoolExhausted" || !strings.Contains(c.Message, "1 in use by Services that ccm-baremetal does not manage") {
					t.Fatalf("%s: %s", c.Reason, c.Message)
				}
				if usage := l.balancer.State(time.Now()).Usage[0]; usage.Size != 0 || api.writes() != 1 {
					t.Errorf("%+v after %d writes, want nothing free and one write", usage, api.writes())
				}
				free(t, api, "web/b")
				api.wantAddress(t, "web/ours", "192.0.2.10")
			})
		})
	}
}

func TestUnmanagedIPsAffectOnlyAutomaticAllocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		lead(t, api, pool(4)+"  reservations: [{service: web/reserved, addresses: [192.0.2.12]}]\n")
		api.create(lb("holder", sharingBy(lbrequest.AnnotationSharingKey, "k", 80)))
		time.Sleep(time.Second)
		api.create(lb("theirs", ofOtherClass, showing("192.0.2.10", "192.0.2.11", "192.0.2.12")))
		api.create(lb("joiner", sharingBy(lbrequest.AnnotationSharingKey, "k", 81)))
		api.create(lb("requester", requesting("192.0.2.11")))
		api.create(lb("reserved"))
		api.wantAddress(t, "web/holder", "192.0.2.10")
		api.wantAddress(t, "web/joiner", "192.0.2.10")
		api.wantAddress(t, "web/requester", "192.0.2.11")
		api.wantAddress(t, "web/reserved", "192.0.2.12")

		api.remove(t, "web/requester")
		api.create(lb("requester"))
		api.wantAddress(t, "web/requester", "192.0.2.13")
		time.Sleep(time.Minute)
		api.create(lb("late"))
		api.awaitReason(t, "web/late", "PoolExhausted")
	})
}

func TestAdoptionMovesNoIP(t *testing.T) {
	for name, adopt := range map[string]func(*testing.T, *leader){
		"edit": func(t *testing.T, l *leader) { l.Apply(load(t, pool(11))) },
		"start": func(t *testing.T, l *leader) {
			l.stop()
			lead(t, l.api, pool(11))
		},
		"edit between leaders": func(t *testing.T, l *leader) {
			l.stop()
			l = lead(t, l.api, "")
			l.Resume(load(t, sideBySide+pool(10)))
			time.Sleep(time.Second)
			l.Apply(load(t, pool(11)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				api.create(lb("oldest"))
				for i := 10; i < 20; i++ {
					api.create(lb(fmt.Sprint("s", i), showing(fmt.Sprint("192.0.2.", i))))
				}
				api.create(lb("youngest", ofOurClass))
				l := lead(t, api, sideBySide+pool(10))
				time.Sleep(time.Minute)
				adopt(t, l)
				time.Sleep(time.Minute)
				for i := 10; i < 20; i++ {
					api.wantAddress(t, fmt.Sprint("web/s", i), fmt.Sprint("192.0.2.", i))
				}
				api.wantAddress(t, "web/oldest", "192.0.2.20")
			})
		})
	}
}

func TestServiceThatIsNoLongerIgnoredKeepsItsIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("waiting"))
		api.create(lb("s", showing("192.0.2.10"), ignoring))
		lead(t, api, pool(1))
		time.Sleep(time.Minute)
		api.edit(t, "web/s", func(svc *v1.Service) { svc.Annotations = nil })
		api.wantAddress(t, "web/s", "192.0.2.10")
		api.remove(t, "web/s")
		time.Sleep(3 * time.Second)
		api.wantAddress(t, "web/waiting", "192.0.2.10")
	})
}
