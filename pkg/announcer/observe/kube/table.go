package kube

import (
	"fmt"
	"reflect"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
)

// table is a reflector store that caches only the converted form of each object, so that a large
// cluster needs little memory. Updates that leave the converted form unchanged, such as heartbeats
// and unrelated annotations, are ignored.
type table[O metav1.Object, T any] struct {
	convert func(O) (T, bool)                       // returns false if the object should not be cached
	changed func(key string, before, after *T) bool // reports whether a reconcile pass is needed
	notify  func()

	mu     *sync.Mutex // the Watcher's mutex; held while changed runs
	rows   map[string]T
	synced bool
}

// object wraps a converted row for the reflector's internal stores, which require object metadata.
type object[T any] struct {
	metav1.ObjectMeta
	row  T
	keep bool
}

var _ cache.TransformingStore = (*table[metav1.Object, int])(nil)

// Transformer returns a function that converts objects as they arrive, so that the reflector does
// not buffer full objects during a streaming list.
func (t *table[O, T]) Transformer() cache.TransformFunc {
	return func(in any) (any, error) { return t.trim(in) }
}

func (t *table[O, T]) trim(in any) (*object[T], error) {
	switch o := in.(type) {
	case *object[T]:
		return o, nil
	case O:
		row, keep := t.convert(o)
		return &object[T]{ObjectMeta: metav1.ObjectMeta{
			Namespace: o.GetNamespace(), Name: o.GetName(), ResourceVersion: o.GetResourceVersion(),
		}, row: row, keep: keep}, nil
	default:
		return nil, fmt.Errorf("unexpected %T", in)
	}
}

// Add caches the converted form of an object, and triggers a reconcile pass if the change is
// relevant.
func (t *table[O, T]) Add(in any) error {
	o, err := t.trim(in)
	if err != nil {
		return err
	}
	t.mu.Lock()
	notify := t.set(o)
	t.mu.Unlock()
	if notify {
		t.notify()
	}
	return nil
}

// Update replaces the cached form of an object, and triggers a reconcile pass if the change is
// relevant.
func (t *table[O, T]) Update(in any) error { return t.Add(in) }

// Delete removes an object from the cache, and triggers a reconcile pass if the object was
// relevant.
func (t *table[O, T]) Delete(in any) error {
	o, err := t.trim(in)
	if err != nil {
		return err
	}
	o.keep = false
	return t.Add(o)
}

// Replace replaces the cache's contents with list, and triggers a reconcile pass if anything
// relevant changed. The first call always triggers a pass, even with an empty list, because it
// marks the cache as synced.
func (t *table[O, T]) Replace(list []any, _ string) error {
	objects := make(map[string]*object[T], len(list))
	for _, in := range list {
		o, err := t.trim(in)
		if err != nil {
			return err
		}
		objects[key(o)] = o
	}
	t.mu.Lock()
	notify := !t.synced
	t.synced = true
	for k, row := range t.rows {
		if _, ok := objects[k]; !ok {
			delete(t.rows, k)
			notify = t.changed(k, &row, nil) || notify
		}
	}
	for _, o := range objects {
		notify = t.set(o) || notify
	}
	t.mu.Unlock()
	if notify {
		t.notify()
	}
	return nil
}

// Resync does nothing: a table has no consumers that could have missed a change.
func (t *table[O, T]) Resync() error { return nil }

// set stores o's row in the cache, or deletes the row if o.keep is false. It reports whether the
// change needs a reconcile pass. The caller must hold t.mu.
func (t *table[O, T]) set(o *object[T]) bool {
	k := key(o)
	before, had := t.rows[k]
	switch {
	case !o.keep && !had:
		return false
	case !o.keep:
		delete(t.rows, k)
		return t.changed(k, &before, nil)
	case !had:
		t.rows[k] = o.row
		return t.changed(k, nil, &o.row)
	case reflect.DeepEqual(before, o.row):
		return false
	default:
		t.rows[k] = o.row
		return t.changed(k, &before, &o.row)
	}
}

func key(o metav1.Object) string { return cache.MetaObjectToName(o).String() }
