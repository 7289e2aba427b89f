package kube

import (
	"context"
	"fmt"
	"net/url"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/internal/rawapi"
)

// Raw is a client for resources whose Go types are not linked into the announcer. It exchanges
// objects as JSON, and returns standard API errors.
type Raw struct{ api *API }

// Raw returns an untyped JSON client that shares a's connection.
func (a *API) Raw() Raw { return Raw{a} }

func (r Raw) request(q *rest.Request, path string, query url.Values) *rest.Request {
	q = q.AbsPath(path).SetHeader("Accept", "application/json")
	for name, values := range query {
		for _, value := range values {
			q = q.Param(name, value)
		}
	}
	return q
}

// Get fetches the object or list at an API path, as JSON.
func (r Raw) Get(ctx context.Context, path string, query url.Values) ([]byte, error) {
	return rawapi.Do(ctx, r.request(r.api.core.Get(), path, query))
}

// Selection identifies the objects of one resource type to watch.
type Selection struct {
	Group, Version, Resource string
	Namespace                string // empty for the whole cluster
	Fields, Labels           string // selectors; empty matches everything
}

// JSONStore stores objects as JSON, by name. It may keep the slices and maps passed to it.
type JSONStore interface {
	Replace(map[string][]byte)
	Put(name string, text []byte)
	Delete(name string)
}

// Follow lists and watches the objects selected by s and keeps the store in sync with them, until
// ctx is cancelled. While they cannot be read, the store keeps its contents. onResult is called
// with the result of each request.
func (r Raw) Follow(ctx context.Context, s Selection, store JSONStore, onResult func(error)) {
	k := untypedKind{r.api.others.Resource(schema.GroupVersionResource{Group: s.Group, Version: s.Version, Resource: s.Resource}).Namespace(s.Namespace)}
	follow(ctx, k, &unstructured.Unstructured{}, jsonStoreAdapter{store}, followOptions{resource: s.Resource, fields: s.Fields, labels: s.Labels, onResult: onResult})
}

// untypedKind lists and watches a resource through the dynamic client.
type untypedKind struct{ dynamic.ResourceInterface }

func (k untypedKind) get(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	if o.ResourceVersion != "0" {
		o.ResourceVersion = "" // the latest, because this client's retries cannot be disabled; see kind.get
	}
	return k.List(ctx, o)
}

func (k untypedKind) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	return k.Watch(ctx, o)
}

// jsonStoreAdapter is a reflector store that encodes objects as JSON and passes them to a
// JSONStore.
type jsonStoreAdapter struct{ store JSONStore }

func (s jsonStoreAdapter) Add(o any) error {
	u := o.(*unstructured.Unstructured)
	text, err := u.MarshalJSON()
	if err != nil {
		return fmt.Errorf("encode %s: %w", u.GetName(), err)
	}
	s.store.Put(u.GetName(), text)
	return nil
}

func (s jsonStoreAdapter) Update(o any) error { return s.Add(o) }

func (s jsonStoreAdapter) Delete(o any) error {
	s.store.Delete(o.(*unstructured.Unstructured).GetName())
	return nil
}

func (s jsonStoreAdapter) Replace(all []any, _ string) error {
	store := make(map[string][]byte, len(all))
	for _, o := range all {
		u := o.(*unstructured.Unstructured)
		text, err := u.MarshalJSON()
		if err != nil {
			return fmt.Errorf("encode %s: %w", u.GetName(), err)
		}
		store[u.GetName()] = text
	}
	s.store.Replace(store)
	return nil
}

func (jsonStoreAdapter) Resync() error { return nil }

// Apply creates or updates the object at an API path by server-side apply, and returns the result
// as JSON. It forces conflicts in favour of the field manager named manager. Unknown fields are an
// error.
func (r Raw) Apply(ctx context.Context, path, manager string, object []byte) ([]byte, error) {
	query := url.Values{"fieldManager": {manager}, "force": {"true"}, "fieldValidation": {"Strict"}}
	return rawapi.Do(ctx, r.request(r.api.core.Patch(types.ApplyYAMLPatchType), path, query).Body(object))
}

// Delete deletes the object at an API path.
func (r Raw) Delete(ctx context.Context, path string) error {
	return r.request(r.api.core.Delete(), path, nil).Do(ctx).Error()
}
