// Package informer provides informers that catch up within two seconds after an API server outage.
// client-go's informers back off for up to a minute, which is not configurable. So here a separate
// reflector with a short backoff feeds each informer, which never sees an error.
//
// An outage may have been an etcd restore, which a resumed watch would not reveal, so the reflector
// relists after every outage. Read New first.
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

// A Kind is a typed client-go client for one kind of object.
type Kind[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// Options configures an informer.
type Options struct {
	Client any                         // the kind's clientset, checked for streaming list support
	Narrow func(o *metav1.ListOptions) // modifies each list and watch request; may be nil
	Resync time.Duration               // 0 disables resyncs
	Log    *slog.Logger                // logs when listing fails and when it recovers
}

// New returns an informer that lists and watches through kind, and recovers quickly from API server
// outages. example is an object of the watched type. The informer has the namespace index that
// listers need.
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
	var timeout time.Time // when the latest watch should time out; zero after a list
	source := cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, lo metav1.ListOptions) (runtime.Object, error) {
			timeout = time.Time{}
			return p.read(ctx, lo)
		},
		WatchFuncWithContext: func(ctx context.Context, lo metav1.ListOptions) (watch.Interface, error) {
			if lo.SendInitialEvents == nil && time.Now().Before(timeout) {
				// The watch broke early. The cause may be an etcd restore, which a resumed watch
				// would miss.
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

// plainListWatch is a ListWatch that does not support streaming lists.
type plainListWatch struct{ *cache.ListWatch }

// IsWatchListSemanticsUnSupported returns true, which makes client-go use a plain list instead of a
// streaming list.
func (plainListWatch) IsWatchListSemanticsUnSupported() bool { return true }

// A forwardingStore is the store of the inner reflector. It forwards the reflector's objects and
// changes to the informer, through list and watch.
type forwardingStore struct {
	source    cache.ListerWatcher
	example   runtime.Object
	startOnce sync.Once

	mu      sync.Mutex
	objects map[string]runtime.Object // by key
	version string
	known   bool
	listed  chan struct{} // closed after the reflector's first list
	next    *stream       // the changes since the informer's last list; nil before its first
}

// list returns all stored objects and opens a new stream for watch. The first call starts the
// reflector and waits for its initial list.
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

// watch returns the stream of changes since the last call to list. The stream never fails or times
// out.
func (s *forwardingStore) watch(context.Context, metav1.ListOptions) (watch.Interface, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next, nil
}

// Add stores a new object and forwards the event to the informer. Like the following methods, it
// implements cache.ReflectorStore.
func (s *forwardingStore) Add(obj any) error { return s.record(watch.Added, obj) }

// Update stores a changed object and forwards the event to the informer.
func (s *forwardingStore) Update(obj any) error { return s.record(watch.Modified, obj) }

// Delete removes an object and forwards the event to the informer.
func (s *forwardingStore) Delete(obj any) error { return s.record(watch.Deleted, obj) }

// Resync does nothing: informers do that themselves.
func (s *forwardingStore) Resync() error { return nil }

// Replace replaces the store's contents with list, and forwards the differences to the informer as
// watch events.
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
			now[key] = was // share the informer's copy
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

// difference returns the watch events that turn the objects in before into the objects in now.
func difference(before, now map[string]runtime.Object) []watch.Event {
	var out []watch.Event
	for key, o := range before {
		if now[key] == nil {
			// Copy o, because the informer's transform modifies it while others may be reading it.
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

// versionOf returns o's UID and resourceVersion, which together identify one version of an object.
func versionOf(o runtime.Object) string {
	m, err := meta.Accessor(o)
	if err != nil {
		return "" // it had a key, so it has metadata
	}
	return string(m.GetUID()) + " " + m.GetResourceVersion()
}
