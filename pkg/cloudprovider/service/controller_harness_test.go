package service

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/util/workqueue"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/events"
)

// patience is the timeout for every expected result. It is generous, because the machine may be
// slow and busy.
const patience = time.Minute

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("still not: %s", what)
		}
	}
}

// A leader is a running Controller.
type leader struct {
	*Controller
	api    *apiserver
	events *events.Recorder
	stop   func() // to the API server, this looks like kill -9

	unfinished atomic.Int64 // keys that are queued, being processed or being written
}

// countedStore counts a key from when it enters the work queue.
type countedStore struct {
	workqueue.Queue[ipam.Key]
	unfinished *atomic.Int64
}

func (s countedStore) Push(key ipam.Key) {
	s.unfinished.Add(1)
	s.Queue.Push(key)
}

// countedQueue stops counting a key when it is done. Len would omit keys that a worker has taken.
type countedQueue struct {
	workqueue.TypedInterface[ipam.Key]
	unfinished *atomic.Int64
}

func (q countedQueue) Done(key ipam.Key) {
	q.TypedInterface.Done(key)
	q.unfinished.Add(-1)
}

// countKeys replaces the Controller's queue with a queue that maintains l.unfinished.
func (l *leader) countKeys() {
	l.queue.ShutDown()
	store := countedStore{workqueue.DefaultQueue[ipam.Key](), &l.unfinished}
	counted := countedQueue{workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[ipam.Key]{Queue: store}), &l.unfinished}
	l.queue = workqueue.NewTypedRateLimitingQueueWithConfig(l.retry, workqueue.TypedRateLimitingQueueConfig[ipam.Key]{
		DelayingQueue: workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[ipam.Key]{Queue: counted}),
	})
}

// lead starts a Controller with the configuration in document, or without one if document is empty.
func lead(t *testing.T, api *apiserver, document string) *leader {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &leader{api: api, events: &events.Recorder{}}
	shared := informers.NewSharedInformerFactory(api, 0)
	l.Controller = New(Options{Client: api, Shared: shared, Events: l.events, Log: slog.New(slog.DiscardHandler), Workers: 8})
	l.countKeys()
	if err := l.Watch(); err != nil {
		t.Fatal(err)
	}
	shared.Start(ctx.Done())
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.Run(ctx)
	}()
	l.stop = sync.OnceFunc(func() {
		cancel()
		<-done
	})
	t.Cleanup(l.stop)
	if document != "" {
		l.Apply(load(t, document))
	}
	return l
}

// load parses a configuration whose YAML omits apiVersion and kind.
func load(t *testing.T, document string) config.Config {
	t.Helper()
	c, err := config.Load([]byte("apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\n" + document))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// pool returns the YAML for one pool of size addresses, starting at 192.0.2.10.
func pool(size int) string {
	return fmt.Sprintf("pools:\n- name: public\n  addresses: [192.0.2.10-192.0.2.%d]\n", 9+size)
}

// lb returns a Service of type LoadBalancer in the namespace web, modified by change.
func lb(name string, change ...func(*v1.Service)) *v1.Service {
	svc := &v1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: "web", Name: name},
		Spec: v1.ServiceSpec{
			Type:       v1.ServiceTypeLoadBalancer,
			IPFamilies: []v1.IPFamily{v1.IPv4Protocol},
			Ports:      []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: 80}},
		},
	}
	for _, c := range change {
		c(svc)
	}
	return svc
}

// showing returns an edit that sets a Service's ingress to addresses, as another writer would.
func showing(addresses ...string) func(*v1.Service) {
	return func(svc *v1.Service) {
		svc.Status.LoadBalancer.Ingress = nil
		for _, a := range addresses {
			svc.Status.LoadBalancer.Ingress = append(svc.Status.LoadBalancer.Ingress, v1.LoadBalancerIngress{IP: a})
		}
	}
}

// given returns an edit that sets the ingress and Allocated condition as if we had allocated
// addresses age ago.
func given(age time.Duration, addresses ...string) func(*v1.Service) {
	return func(svc *v1.Service) {
		vip := v1.LoadBalancerIPModeVIP
		for _, a := range addresses {
			svc.Status.LoadBalancer.Ingress = append(svc.Status.LoadBalancer.Ingress, v1.LoadBalancerIngress{IP: a, IPMode: &vip})
		}
		svc.Status.Conditions = []metav1.Condition{{
			Type: ConditionAllocated, Status: metav1.ConditionTrue, Reason: "Allocated",
			Message:            allocatedMessage(addresses...),
			LastTransitionTime: metav1.NewTime(time.Now().Add(-age).Truncate(time.Second)),
		}}
	}
}

// allocatedMessage returns an Allocated message that confirms addresses from the pool "public".
func allocatedMessage(addresses ...string) string {
	var confirmed []condition.Confirmation
	for _, a := range addresses {
		confirmed = append(confirmed, condition.Confirmation{Address: netip.MustParseAddr(a), Pool: "public"})
	}
	return condition.Allocated(confirmed)
}

// address returns the addresses in a Service's status, joined by commas.
func (api *apiserver) address(t *testing.T, key string) string {
	t.Helper()
	svc, err := api.get(key)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, a := range balancer.IngressIPs(svc) {
		out = append(out, a.String())
	}
	return strings.Join(out, ",")
}

// reason returns the reason of a Service's Allocated condition, or "" if it has none.
func (api *apiserver) reason(t *testing.T, key string) string {
	t.Helper()
	svc, err := api.get(key)
	if err != nil {
		t.Fatal(err)
	}
	if c := balancer.Allocated(svc); c != nil {
		return c.Reason
	}
	return ""
}

// awaitAddress waits until a Service has an address, and returns it.
func (api *apiserver) awaitAddress(t *testing.T, key string) string {
	t.Helper()
	eventually(t, key+" has an address", func() bool { return api.address(t, key) != "" && api.reason(t, key) == "Allocated" })
	return api.address(t, key)
}

func (api *apiserver) awaitReason(t *testing.T, key, reason string) {
	t.Helper()
	eventually(t, key+": "+reason, func() bool { return api.reason(t, key) == reason })
}

// settle waits until the controller has processed all earlier events and finished its writes.
// Events arrive in order, so it creates a marker Service and waits for that.
func (l *leader) settle(t *testing.T) {
	t.Helper()
	marker := fmt.Sprintf("marker-%d", time.Now().UnixNano())
	l.api.create(lb(marker, func(svc *v1.Service) {
		class := "ccm-baremetal.io/announcer" // managed even without handleUnclassed
		svc.Spec.LoadBalancerClass = &class
		svc.Annotations = map[string]string{lbrequest.AnnotationPool: "no-such-pool"}
	}))
	eventually(t, "all work is done", func() bool {
		return l.api.reason(t, "web/"+marker) != "" && l.unfinished.Load() == 0
	})
	l.api.remove(t, "web/"+marker)
}

// writes returns the number of patch requests, excluding the marker Services that settle creates.
func (api *apiserver) writes() int {
	api.mu.Lock()
	defer api.mu.Unlock()
	n := 0
	for _, key := range api.patches {
		if !strings.HasPrefix(key, "web/marker-") {
			n++
		}
	}
	return n
}
