package fakeapi

import (
	"maps"
	"slices"
	"strconv"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"
)

// Object is a Kubernetes object of a built-in kind.
type Object interface {
	runtime.Object
	metav1.Object
}

// Store contains a server's objects and the history of their changes.
type Store struct {
	// StreamLists enables streaming lists. By default the server rejects them, as older API servers
	// do, and clients fall back to ordinary lists. Set it before the first request.
	StreamLists bool

	mu        sync.Mutex
	objects   map[string]Object // by key
	history   []change          // its length is the current resourceVersion
	compacted int               // the oldest resourceVersion that can be watched
	changed   chan struct{}     // closed and replaced at each change
	cut       chan struct{}     // closed and replaced by CutWatches
}

// change is one write. before is nil for a creation, and after is nil for a deletion.
type change struct{ before, after Object }

func newStore() *Store {
	return &Store{
		objects: map[string]Object{},
		history: []change{{}}, // resourceVersion 0 would mean "any version"
		changed: make(chan struct{}),
		cut:     make(chan struct{}),
	}
}

// Put creates or replaces objects. It stores copies.
func (s *Store) Put(objects ...Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range objects {
		o = o.DeepCopyObject().(Object)
		o.GetObjectKind().SetGroupVersionKind(kindOf(o))
		o.SetResourceVersion(strconv.Itoa(len(s.history) + 1))
		s.record(change{before: s.objects[keyOf(o)], after: o})
		s.objects[keyOf(o)] = o
	}
}

// Delete deletes the object that has the kind, namespace and name of o.
func (s *Store) Delete(o Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record(change{before: s.objects[keyOf(o)]})
	delete(s.objects, keyOf(o))
}

// CutWatches closes all open watches.
func (s *Store) CutWatches() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.cut)
	s.cut = make(chan struct{})
}

// Compact makes new watches from any earlier resourceVersion fail with 410 Gone.
func (s *Store) Compact() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record(change{})
	s.compacted = len(s.history)
}

// record appends c to the history and wakes the watches. The caller holds s.mu.
func (s *Store) record(c change) {
	s.history = append(s.history, c)
	close(s.changed)
	s.changed = make(chan struct{})
}

// find returns the objects that q selects, sorted by key, and the current resourceVersion.
func (s *Store) find(q query) (found []runtime.Object, version int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := []string{key(q.kind, q.namespace, q.name)}
	if q.name == "" {
		keys = slices.Sorted(maps.Keys(s.objects))
	}
	for _, k := range keys {
		if q.selects(s.objects[k]) {
			found = append(found, s.objects[k])
		}
	}
	return found, len(s.history)
}

// changesSince returns the changes after version, and a channel that is closed at the next change.
func (s *Store) changesSince(version int) ([]change, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history[version:], s.changed
}

func key(kind schema.GroupVersionKind, namespace, name string) string {
	return kind.Kind + "/" + namespace + "/" + name
}

func keyOf(o Object) string { return key(kindOf(o), o.GetNamespace(), o.GetName()) }

func kindOf(o Object) schema.GroupVersionKind {
	kinds, _, err := scheme.Scheme.ObjectKinds(o)
	if err != nil {
		panic(err)
	}
	return kinds[0]
}
