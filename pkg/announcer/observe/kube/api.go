package kube

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
)

// API is a Kubernetes client with types for only the two API groups that an announcer needs, core
// and discovery. The standard clientset links in every group, which would double the memory of a
// process that runs on every node.
type API struct {
	core, discovery rest.Interface
	others          dynamic.Interface
	params          runtime.ParameterCodec
	activity        *apiActivity
}

// NewAPI returns a client for the API server described by c. It does not connect yet.
func NewAPI(c *rest.Config) (*API, error) {
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{corev1.AddToScheme, discoveryv1.AddToScheme} {
		if err := add(scheme); err != nil {
			return nil, fmt.Errorf("register the API types: %w", err)
		}
	}
	p := &apiActivity{started: time.Now()}
	c = rest.CopyConfig(c)
	c.Dial = p.dial
	c.Wrap(p.wrap)
	shared, err := rest.HTTPClientFor(c)
	if err != nil {
		return nil, fmt.Errorf("make a client: %w", err)
	}
	codecs := serializer.NewCodecFactory(scheme).WithoutConversion()
	group := func(path string, version schema.GroupVersion) (*rest.RESTClient, error) {
		own := rest.CopyConfig(c)
		own.APIPath, own.GroupVersion, own.NegotiatedSerializer = path, &version, codecs
		client, err := rest.RESTClientForConfigAndClient(own, shared)
		if err != nil {
			return nil, fmt.Errorf("make a client for %s: %w", version, err)
		}
		return client, nil
	}
	core, err := group("/api", corev1.SchemeGroupVersion)
	if err != nil {
		return nil, err
	}
	discovery, err := group("/apis", discoveryv1.SchemeGroupVersion)
	if err != nil {
		return nil, err
	}
	others, err := dynamic.NewForConfigAndClient(c, shared)
	if err != nil {
		return nil, fmt.Errorf("make a client for other groups: %w", err)
	}
	return &API{core: core, discovery: discovery, others: others, params: runtime.NewParameterCodec(scheme), activity: p}, nil
}

// Namespace fetches the named Namespace from the API server.
func (a *API) Namespace(ctx context.Context, name string) (*corev1.Namespace, error) {
	o := &corev1.Namespace{}
	return o, a.core.Get().Resource("namespaces").Name(name).Do(ctx).Into(o)
}

// Secret fetches the named Secret from the API server.
func (a *API) Secret(ctx context.Context, namespace, name string) (*corev1.Secret, error) {
	o := &corev1.Secret{}
	return o, a.core.Get().Namespace(namespace).Resource("secrets").Name(name).Do(ctx).Into(o)
}

// CreateEvent writes a new Event.
func (a *API) CreateEvent(ctx context.Context, e *corev1.Event) (*corev1.Event, error) {
	o := &corev1.Event{}
	return o, a.core.Post().Namespace(e.Namespace).Resource("events").Body(e).Do(ctx).Into(o)
}

// PatchEvent applies a strategic merge patch to e and returns the updated Event.
func (a *API) PatchEvent(ctx context.Context, e *corev1.Event, patch []byte) (*corev1.Event, error) {
	o := &corev1.Event{}
	return o, a.core.Patch(types.StrategicMergePatchType).Namespace(e.Namespace).Resource("events").Name(e.Name).Body(patch).Do(ctx).Into(o)
}

// PatchServiceStatus applies a strategic merge patch to a Service's status, with manager as the
// field manager. Fields that the patch omits are unchanged.
func (a *API) PatchServiceStatus(ctx context.Context, namespace, name, manager string, patch []byte) error {
	return a.core.Patch(types.StrategicMergePatchType).Namespace(namespace).Resource("services").Name(name).
		SubResource("status").Param("fieldManager", manager).Body(patch).Do(ctx).Error()
}

// kind lists and watches one resource type, in all namespaces unless namespace is set.
type kind struct {
	client    rest.Interface
	params    runtime.ParameterCodec
	resource  string
	namespace string
	list      func() runtime.Object // returns an empty list of this type
}

// get lists the objects, and retries only if the request was throttled. By default client-go would
// also retry ten times, for 40 s, when the resourceVersion no longer exists after an etcd restore.
func (k kind) get(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	list := k.list()
	err := k.request(o).MaxRetries(0).Do(ctx).Into(list)
	if !apierrors.IsTooManyRequests(err) {
		return list, err
	}
	seconds, _ := apierrors.SuggestsClientDelay(err)
	select {
	case <-ctx.Done():
		return list, err
	case <-time.After(time.Duration(max(seconds, 1)) * time.Second):
	}
	return list, k.request(o).Do(ctx).Into(list)
}

func (k kind) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	o.Watch = true
	return k.request(o).Watch(ctx)
}

func (k kind) request(o metav1.ListOptions) *rest.Request {
	var timeout time.Duration
	if o.TimeoutSeconds != nil {
		timeout = time.Duration(*o.TimeoutSeconds) * time.Second
	}
	return k.client.Get().NamespaceIfScoped(k.namespace, k.namespace != "").Resource(k.resource).
		VersionedParams(&o, k.params).Timeout(timeout)
}

func (a *API) services(namespace string) kind {
	return kind{a.core, a.params, "services", namespace, func() runtime.Object { return &corev1.ServiceList{} }}
}

func (a *API) nodes() kind {
	return kind{a.core, a.params, "nodes", "", func() runtime.Object { return &corev1.NodeList{} }}
}

func (a *API) configMaps(namespace string) kind {
	return kind{a.core, a.params, "configmaps", namespace, func() runtime.Object { return &corev1.ConfigMapList{} }}
}

func (a *API) endpointSlices() kind {
	return kind{a.discovery, a.params, "endpointslices", "", func() runtime.Object { return &discoveryv1.EndpointSliceList{} }}
}

func (a *API) secrets(namespace string) kind {
	return kind{a.core, a.params, "secrets", namespace, func() runtime.Object { return &corev1.SecretList{} }}
}
