package service

import (
	"slices"
	"testing"
	"testing/synctest"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cloud-provider/service/helpers"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

func withFinalizer(svc *v1.Service) {
	svc.Finalizers = []string{helpers.LoadBalancerCleanupFinalizer}
}

// hasFinalizer reports whether a Service still exists and has the upstream finalizer, once the
// controller is idle.
func (api *apiserver) hasFinalizer(key string) bool {
	synctest.Wait()
	svc, err := api.get(key)
	return err == nil && slices.Contains(svc.Finalizers, helpers.LoadBalancerCleanupFinalizer)
}

func TestFinalizerStaysOnlyWithForeignAddress(t *testing.T) {
	const nodeIP = "198.51.100.1"
	node := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.Addresses = []v1.NodeAddress{{Type: v1.NodeInternalIP, Address: nodeIP}}
	hostName := func(svc *v1.Service) {
		svc.Status.LoadBalancer.Ingress = []v1.LoadBalancerIngress{{Hostname: "lb.example.com"}}
	}
	statuses := map[string]struct {
		write func(*v1.Service)
		stays bool
	}{
		"another cloud's IP":        {showing("203.0.113.1"), true},
		"another cloud's host name": {hostName, true},
		"ServiceLB":                 {showing(nodeIP), false},
		"ServiceLB with an old IP":  {showing("203.0.113.1", nodeIP), false},
		"an IP of the pool":         {showing("192.0.2.11"), false},
		"our IP of a deleted pool":  {given(0, "203.0.113.1"), false},
		"no IP":                     {showing(), false},
	}
	const key = "web/s"
	// Each history starts the controller at some point.
	histories := map[string]func(t *testing.T, api *apiserver, start func() *leader){
		"at rest": func(_ *testing.T, _ *apiserver, start func() *leader) { start() },
		"deleted": func(t *testing.T, api *apiserver, start func() *leader) {
			start()
			api.remove(t, key)
		},
		"deleted before the start": func(t *testing.T, api *apiserver, start func() *leader) {
			api.remove(t, key)
			start()
		},
		"ignored": func(t *testing.T, api *apiserver, start func() *leader) {
			start()
			api.edit(t, key, ourAnnotation("ignore", "true"))
		},
		"changed to ClusterIP": func(t *testing.T, api *apiserver, start func() *leader) {
			start()
			api.edit(t, key, func(svc *v1.Service) { svc.Spec.Type = v1.ServiceTypeClusterIP })
		},
		"handleUnclassed turned off": func(t *testing.T, _ *apiserver, start func() *leader) {
			start().Apply(load(t, "services: {handleUnclassed: false}\n"+pool(3)))
		},
	}
	for status, c := range statuses {
		for history, play := range histories {
			t.Run(status+", "+history, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					api := newAPIServer(node)
					api.create(lb("s", withFinalizer, c.write))
					play(t, api, func() *leader {
						l := lead(t, api, pool(3))
						l.settle(t)
						return l
					})
					if got := api.hasFinalizer(key); got != c.stays {
						t.Errorf("the finalizer stays: %t, want %t\n%s", got, c.stays, api.picture())
					}
				})
			})
		}
	}
}

func TestFinalizerGoesWhenTheForeignAddressIsCleared(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			api := newAPIServer()
			api.create(lb("s", withFinalizer, showing("203.0.113.1")))
			if deleted {
				api.remove(t, "web/s")
			}
			lead(t, api, pool(3))
			api.awaitReason(t, "web/s", "ForeignAddress") // the plugin finds a stuck Service by this reason
			api.edit(t, "web/s", showing())
			if api.hasFinalizer("web/s") {
				t.Errorf("deleted %t: the finalizer is still there", deleted)
			}
		})
	}
}

func TestCleanupKeepsTheFinalizerOfAForeignAddress(t *testing.T) {
	for reason, want := range map[string]bool{"ForeignAddress": false, "NodeAddress": true, "Allocated": true} {
		svc := lb("s", withFinalizer, given(0, "203.0.113.1"))
		svc.Status.Conditions[0].Reason = reason
		if got := balancer.TracesOn(svc, load(t, pool(1)).Services).Finalizer; got != want {
			t.Errorf("%s: cleanup removes the finalizer: %t, want %t", reason, got, want)
		}
	}
}
