// Package informer makes informers that catch up within two seconds after an outage of
// the API server. Those of client-go back off for up to a minute, which cannot be
// configured. So a reflector with a short backoff feeds them, and they never see an
// error.
//
// A typed client goes in, and a cache.SharedIndexInformer comes out. An outage may have been a
// restore of etcd, which a resumed watch would never show, so the reflector lists again after
// each one. Read New in informer.go first.
package informer

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// timeoutTolerance is how early a watch may end, and still count as timed out. The API server
// measures the timeout by its own clock.
const timeoutTolerance = time.Second

// A Kind is a client for one kind of object, as client-go has it.
type Kind[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// Options are what an informer may be given besides its kind.
type Options struct {
	Client any                         // that the kind is from; it tells whether it can stream lists
	Narrow func(o *metav1.ListOptions) // which objects, and how they are read; nil: all
	Resync time.Duration               // 0: never
	Log    *slog.Logger                // is told when the kind cannot be read, and when it can again
}

// New returns an informer of the objects of a kind, of which example is one. It
// has the index by namespace that listers need.
func New[L runtime.Object](kind Kind[L], example runtime.Object, o Options) cache.SharedIndexInformer {
	narrow := func(lo metav1.ListOptions) metav1.ListOptions {
		if o.Narrow != nil {
			o.Narrow(&lo)
		}
		return lo
	}
	p := &retryingLister{
		log: o.Log,
		list: func(ctx context.Context, lo metav1.ListOptions) (runtime.Object, error) {
			if lo.ResourceVersion != "0" {
				// After a restore of etcd the last version lies in the future, and client-go
				// would wait 40 s for it.
				lo.ResourceVersion = ""
			}
			return kind.List(ctx, narrow(lo))
		},
	}
	var timeout time.Time // of the last watch since the list
	source := cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, lo metav1.ListOptions) (runtime.Object, error) {
			timeout = time.Time{}
			return p.read(ctx, lo)
		},
		WatchFuncWithContext: func(ctx context.Context, lo metav1.ListOptions) (watch.Interface, error) {
			if lo.SendInitialEvents == nil && time.Now().Before(timeout) {
				// That outage may have been a restore of etcd, which a resumed watch would miss.
				return nil, forceRelist(lo, errors.New("the watch has ended before its timeout"))
			}
			began := time.Now()
			w, err := kind.Watch(ctx, narrow(lo))
			if err == nil {
				timeout = began.Add(time.Duration(*lo.TimeoutSeconds)*time.Second - timeoutTolerance)
			}
			return w, forceRelist(lo, err)
		},
	}, o.Client)
	r := &forwardingStore{source: source, example: example, objects: map[string]runtime.Object{}, listed: make(chan struct{})}
	return cache.NewSharedIndexInformer(plainListWatch{&cache.ListWatch{ListWithContextFunc: r.list, WatchFuncWithContext: r.watch}},
		example, o.Resync, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
}

// plainListWatch is what an informer reads from. It has no use for streamed lists.
type plainListWatch struct{ *cache.ListWatch }

// IsWatchListSemanticsUnSupported is how client-go asks for that.
func (plainListWatch) IsWatchListSemanticsUnSupported() bool { return true }

// A forwardingStore is the store of a reflector, and passes on what that finds out.
type forwardingStore struct {
	source    cache.ListerWatcher
	example   runtime.Object
	startOnce sync.Once

	mu      sync.Mutex
	objects map[string]runtime.Object // by key
	version string
	known   bool
	listed  chan struct{} // closed when objects are known
	next    *stream       // of what has changed since the last list; nil: nobody has asked yet
}

// list returns all objects. It waits until they are known.
func (s *forwardingStore) list(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
	s.startOnce.Do(func() {
		go cache.NewReflectorWithOptions(s.source, s.example, s, cache.ReflectorOptions{
			Backoff: &wait.Backoff{Duration: minRetryDelay, Factor: 2, Jitter: 0.5, Steps: 10, Cap: maxRetryDelay},
		}).RunWithContext(ctx)
	})
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.listed:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &metav1.List{ListMeta: metav1.ListMeta{ResourceVersion: s.version}}
	for _, o := range s.objects {
		out.Items = append(out.Items, runtime.RawExtension{Object: o})
	}
	s.next = newStream(ctx)
	return out, nil
}

// watch returns what has changed since the last list. It ends with ctx only.
func (s *forwardingStore) watch(context.Context, metav1.ListOptions) (watch.Interface, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next, nil
}

// Add implements cache.ReflectorStore, as do the following methods.
func (s *forwardingStore) Add(obj any) error { return s.record(watch.Added, obj) }

// Update notes a changed object.
func (s *forwardingStore) Update(obj any) error { return s.record(watch.Modified, obj) }

// Delete notes that an object is gone.
func (s *forwardingStore) Delete(obj any) error { return s.record(watch.Deleted, obj) }

// Resync does nothing: informers do that themselves.
func (s *forwardingStore) Resync() error { return nil }

// Replace notes all objects that there are, and passes on what is new.
func (s *forwardingStore) Replace(list []any, version string) error {
	now := make(map[string]runtime.Object, len(list))
	for _, obj := range list {
		key, err := cache.MetaNamespaceKeyFunc(obj)
		if err != nil {
			return err
		}
		now[key] = obj.(runtime.Object)
	}
	s.mu.Lock()
	before, first := s.objects, !s.known
	for key, o := range now {
		if was := before[key]; was != nil && versionOf(was) == versionOf(o) {
			now[key] = was // the informer keeps this one
		}
	}
	s.objects = now
	s.version = version
	s.known = true
	next := s.next
	s.mu.Unlock()
	if first {
		close(s.listed)
		return nil
	}
	for _, e := range difference(before, now) {
		next.send(e)
	}
	return nil
}

// record applies one watch event to the store, and forwards it to the informer.
func (s *forwardingStore) record(change watch.EventType, obj any) error {
	key, err := cache.MetaNamespaceKeyFunc(obj)
	if err != nil {
		return err
	}
	object := obj.(runtime.Object)
	s.mu.Lock()
	s.objects[key] = object
	if change == watch.Deleted {
		delete(s.objects, key)
	}
	next := s.next
	s.mu.Unlock()
	next.send(watch.Event{Type: change, Object: object})
	return nil
}

// difference returns how one state of the objects becomes another one.
func difference(before, now map[string]runtime.Object) []watch.Event {
	var out []watch.Event
	for key, o := range before {
		if now[key] == nil {
			// Others read o from the informer, whose transform writes to what it gets.
			out = append(out, watch.Event{Type: watch.Deleted, Object: o.DeepCopyObject()})
		}
	}
	for key, o := range now {
		switch was := before[key]; {
		case was == nil:
			out = append(out, watch.Event{Type: watch.Added, Object: o})
		case versionOf(was) != versionOf(o):
			out = append(out, watch.Event{Type: watch.Modified, Object: o})
		}
	}
	return out
}

// versionOf returns what differs between two states of an object.
func versionOf(o runtime.Object) string {
	m, err := meta.Accessor(o)
	if err != nil {
		return "" // it had a key, so it has metadata
	}
	return string(m.GetUID()) + " " + m.GetResourceVersion()
}
