package service

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/fake"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

var servicesResource = v1.Resource("services")

// An apiserver is client-go's fake with a more realistic implementation of Services. The plain fake
// has no resourceVersions or conflicts, does not clear the status when the type changes, and serves
// one request at a time.
type apiserver struct {
	*fake.Clientset

	mu       sync.Mutex
	version  int
	services map[string]*v1.Service // by key
	log      []watch.Event          // all Service events so far
	wake     chan struct{}          // closed and replaced when the log grows
	patches  []string               // keys of the Services that were patched
	refused  int                    // patches that failed

	onList  func()                 // called before Services are listed
	onGet   func(key string) error // called before the controller reads a Service
	onPatch func(key string) error // called before a Service is patched
	after   func(key string) error // called after a patch, to simulate a lost response

	webhook func(ctx context.Context, key string) error // like onPatch, with the request's context
}

func newAPIServer(objects ...runtime.Object) *apiserver {
	return &apiserver{Clientset: fake.NewClientset(objects...), version: 1, services: map[string]*v1.Service{}, wake: make(chan struct{})}
}

// CoreV1 returns the fake's client, with Services replaced by our implementation.
func (api *apiserver) CoreV1() coreclient.CoreV1Interface {
	return core{api.Clientset.CoreV1(), api}
}

type core struct {
	coreclient.CoreV1Interface
	s *apiserver
}

func (c core) Services(namespace string) coreclient.ServiceInterface {
	return serviceClient{s: c.s, namespace: namespace}
}

// A serviceClient implements the methods that the controller uses. All others panic.
type serviceClient struct {
	coreclient.ServiceInterface
	s         *apiserver
	namespace string
}

func (c serviceClient) List(context.Context, metav1.ListOptions) (*v1.ServiceList, error) {
	return c.s.list(), nil
}

func (c serviceClient) Watch(_ context.Context, o metav1.ListOptions) (watch.Interface, error) {
	return c.s.watch(o.ResourceVersion)
}

func (c serviceClient) Get(_ context.Context, name string, _ metav1.GetOptions) (*v1.Service, error) {
	key := c.namespace + "/" + name
	c.s.mu.Lock()
	first := c.s.onGet
	c.s.mu.Unlock()
	if first != nil {
		if err := first(key); err != nil {
			return nil, err
		}
	}
	return c.s.get(key)
}

func (c serviceClient) Patch(ctx context.Context, name string, kind types.PatchType, patch []byte, o metav1.PatchOptions, subresources ...string) (*v1.Service, error) {
	if !slices.Equal(subresources, []string{"status"}) || kind != types.StrategicMergePatchType || o.FieldManager != config.ControllerManager {
		return nil, apierrors.NewBadRequest("only strategic merge patches of the status are expected here")
	}
	key := c.namespace + "/" + name
	c.s.mu.Lock()
	admit := c.s.webhook
	c.s.mu.Unlock()
	if admit != nil {
		if err := admit(ctx, key); err != nil {
			return nil, err
		}
	}
	return c.s.patch(key, patch)
}

func (api *apiserver) list() *v1.ServiceList {
	api.mu.Lock()
	wait := api.onList
	api.mu.Unlock()
	if wait != nil {
		wait()
	}
	api.mu.Lock()
	defer api.mu.Unlock()
	list := &v1.ServiceList{ListMeta: metav1.ListMeta{ResourceVersion: strconv.Itoa(api.version)}}
	for key := range api.services { // in random order, so that no test relies on it
		list.Items = append(list.Items, *api.services[key].DeepCopy())
	}
	return list
}

func (api *apiserver) get(key string) (*v1.Service, error) {
	api.mu.Lock()
	defer api.mu.Unlock()
	svc, ok := api.services[key]
	if !ok {
		return nil, apierrors.NewNotFound(servicesResource, key)
	}
	return svc.DeepCopy(), nil
}

// patch applies a patch to a Service's status subresource as the real API server does.
func (api *apiserver) patch(key string, patch []byte) (*v1.Service, error) {
	api.mu.Lock()
	first := api.onPatch
	api.mu.Unlock()
	var err error
	if first != nil {
		err = first(key)
	}
	api.mu.Lock()
	defer api.mu.Unlock()
	api.patches = append(api.patches, key)
	var out *v1.Service
	if err == nil {
		out, err = api.merge(key, patch)
	}
	if err == nil && api.after != nil {
		err = api.after(key)
	}
	if err != nil {
		api.refused++
		return nil, err
	}
	return out, nil
}

func (api *apiserver) merge(key string, patch []byte) (*v1.Service, error) {
	was, ok := api.services[key]
	if !ok {
		return nil, apierrors.NewNotFound(servicesResource, key)
	}
	before, err := json.Marshal(was)
	if err != nil {
		return nil, err
	}
	merged, err := strategicpatch.StrategicMergePatch(before, patch, &v1.Service{})
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	is := &v1.Service{}
	if err := json.Unmarshal(merged, is); err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	if is.ResourceVersion != was.ResourceVersion {
		return nil, apierrors.NewConflict(servicesResource, key, fmt.Errorf("version %s, not %s", was.ResourceVersion, is.ResourceVersion))
	}
	is.Spec = was.Spec
	api.record(watch.Modified, is)
	return is.DeepCopy(), nil
}

// record stores svc with a new resourceVersion and notifies the watchers. A Service that is being
// deleted is removed once it has no finalizers.
func (api *apiserver) record(kind watch.EventType, svc *v1.Service) {
	api.version++
	svc.ResourceVersion = strconv.Itoa(api.version)
	key := svc.Namespace + "/" + svc.Name
	api.services[key] = svc
	if kind != watch.Deleted && svc.DeletionTimestamp != nil && len(svc.Finalizers) == 0 {
		kind = watch.Deleted
	}
	if kind == watch.Deleted {
		delete(api.services, key)
	}
	api.log = append(api.log, watch.Event{Type: kind, Object: svc.DeepCopy()})
	close(api.wake)
	api.wake = make(chan struct{})
}

// watch streams the Service events after version. It drops none, however slow the reader is.
func (api *apiserver) watch(version string) (watch.Interface, error) {
	from, err := strconv.Atoi(version)
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	events := make(chan watch.Event)
	w := watch.NewProxyWatcher(events)
	go func() {
		defer close(events)
		for next := 0; ; {
			api.mu.Lock()
			log, wake := api.log, api.wake
			api.mu.Unlock()
			for ; next < len(log); next++ {
				version, _ := strconv.Atoi(log[next].Object.(*v1.Service).ResourceVersion)
				if version <= from {
					continue
				}
				select {
				case events <- watch.Event{Type: log[next].Type, Object: log[next].Object.DeepCopyObject()}:
				case <-w.StopChan():
					return
				}
			}
			select {
			case <-wake:
			case <-w.StopChan():
				return
			}
		}
	}()
	return w, nil
}

// create adds a Service as a user would.
func (api *apiserver) create(svc *v1.Service) {
	api.mu.Lock()
	defer api.mu.Unlock()
	svc = svc.DeepCopy()
	if svc.UID == "" {
		svc.UID = types.UID(fmt.Sprintf("uid-%d", api.version+1))
	}
	if svc.CreationTimestamp.IsZero() {
		svc.CreationTimestamp = metav1.NewTime(time.Unix(1_700_000_000+int64(api.version), 0))
	}
	api.record(watch.Added, svc)
}

// edit changes a Service as a user would.
func (api *apiserver) edit(t *testing.T, key string, change func(*v1.Service)) {
	t.Helper()
	api.mu.Lock()
	defer api.mu.Unlock()
	was, ok := api.services[key]
	if !ok {
		t.Fatalf("edit %s: no such service", key)
	}
	is := was.DeepCopy()
	change(is)
	if was.Spec.Type == v1.ServiceTypeLoadBalancer && is.Spec.Type != v1.ServiceTypeLoadBalancer {
		is.Status.LoadBalancer = v1.LoadBalancerStatus{}
	}
	api.record(watch.Modified, is)
}

// remove deletes a Service as a user would.
func (api *apiserver) remove(t *testing.T, key string) {
	t.Helper()
	api.mu.Lock()
	defer api.mu.Unlock()
	was, ok := api.services[key]
	if !ok {
		t.Fatalf("delete %s: no such service", key)
	}
	is := was.DeepCopy()
	now := metav1.Now()
	is.DeletionTimestamp = &now
	api.record(watch.Modified, is)
}

// patched returns the number of patch requests for the given Services, or for all if keys is empty.
func (api *apiserver) patched(keys ...string) int {
	api.mu.Lock()
	defer api.mu.Unlock()
	n := 0
	for _, key := range api.patches {
		if len(keys) == 0 || slices.Contains(keys, key) {
			n++
		}
	}
	return n
}

// set calls change with the lock held, to replace the callbacks safely.
func (api *apiserver) set(change func(*apiserver)) {
	api.mu.Lock()
	defer api.mu.Unlock()
	change(api)
}
