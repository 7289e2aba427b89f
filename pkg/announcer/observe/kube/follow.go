package kube

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
)

// lister lists and watches objects.
type lister interface {
	get(context.Context, metav1.ListOptions) (runtime.Object, error)
	watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// follow runs a reflector that keeps store in sync with the objects of k that match o's selectors,
// until ctx is cancelled. example is an empty object of the expected type. While the API server is
// unreachable, the store keeps its contents.
func follow(ctx context.Context, k lister, example runtime.Object, store cache.ReflectorStore, o followOptions) {
	var relist relister
	lw := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, lo metav1.ListOptions) (runtime.Object, error) {
			relist.noteList()
			list, err := withSelectors(ctx, &o, lo, k.get)
			o.note(ctx, err)
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, lo metav1.ListOptions) (watch.Interface, error) {
			began := time.Now()
			w, err := withSelectors(ctx, &o, lo, k.watch)
			relist.noteWatch(lo, began, err)
			if lo.SendInitialEvents == nil || !apierrors.IsInvalid(err) { // Invalid only means that streaming lists are unsupported
				o.note(ctx, err)
			}
			return w, err
		},
	}
	// The default backoff grows to a minute, which would delay new Services for too long when the
	// API server returns from a long outage.
	backoff := wait.Backoff{Duration: 500 * time.Millisecond, Factor: 2, Jitter: 1, Steps: 10, Cap: 8 * time.Second}
	reflector := cache.NewReflectorWithOptions(lw, example, store, cache.ReflectorOptions{Name: o.resource, Backoff: &backoff})
	for delay := backoff.DelayWithReset(clock.RealClock{}, 2*time.Minute); ctx.Err() == nil; {
		watching, endWatch := context.WithCancel(ctx)
		relist = relister{endWatch: endWatch}
		err := reflector.ListAndWatchWithContext(watching)
		ended := watching.Err() != nil
		relist.stop()
		endWatch()
		if ended { // cancelled by the relister or by ctx
			continue
		}
		if err != nil {
			cache.DefaultWatchErrorHandler(ctx, reflector, err)
		}
		var reconnected <-chan struct{}
		// Retry a connection error as soon as another reflector gets through. After an error
		// response from the API server, wait for the whole backoff.
		var refusal apierrors.APIStatus
		if o.reconnected != nil && !errors.As(err, &refusal) {
			reconnected = o.reconnected()
		}
		select {
		case <-ctx.Done():
		case <-reconnected:
		case <-time.After(delay()):
		}
	}
}

// withSelectors calls request with o's field and label selectors. If the server rejects an optional
// field selector, it removes that selector from o for good and retries without it.
func withSelectors[T any](ctx context.Context, o *followOptions, lo metav1.ListOptions, request func(context.Context, metav1.ListOptions) (T, error)) (T, error) {
	lo.FieldSelector, lo.LabelSelector = o.fields, o.labels
	answer, err := request(ctx, lo)
	if !o.fieldsOptional || !apierrors.IsBadRequest(err) {
		return answer, err
	}
	o.fields = ""
	o.fieldsOptional = false
	lo.FieldSelector = ""
	return request(ctx, lo)
}

type followOptions struct {
	resource       string      // resource name for messages, such as "EndpointSlices"
	fields, labels string      // selectors
	fieldsOptional bool        // fields only saves traffic, because the store filters too
	onResult       func(error) // called with the result of each list or watch request

	// reconnected returns a channel that is closed to cut the backoff short. The field may be nil.
	reconnected func() <-chan struct{}
}

// note passes the result of a list or watch request to o.onResult. It skips cancellations and
// expired resourceVersions, which do not reflect the API server's health.
func (o followOptions) note(ctx context.Context, err error) {
	if ctx.Err() != nil || apierrors.IsResourceExpired(err) || apierrors.IsGone(err) {
		return
	}
	o.onResult(err)
}

// namedStore is a reflector store for a single named object. It ignores deletions, so the object's
// last contents stay in use.
type namedStore[O metav1.Object] struct {
	name     string
	onObject func(O)
	onList   func() // called for each list, even an empty one; may be nil
}

func (s namedStore[O]) Add(in any) error {
	o, ok := in.(O)
	if !ok {
		return fmt.Errorf("unexpected %T", in)
	}
	if o.GetName() == s.name { // in case the field selector was ignored
		s.onObject(o)
	}
	return nil
}

func (s namedStore[O]) Replace(list []any, _ string) error {
	if s.onList != nil {
		s.onList()
	}
	for _, in := range list {
		if err := s.Add(in); err != nil {
			return err
		}
	}
	return nil
}

func (s namedStore[O]) Update(in any) error { return s.Add(in) }
func (namedStore[O]) Delete(any) error      { return nil }
func (namedStore[O]) Resync() error         { return nil }

// readErrors tracks which resources cannot be read from the API server. It logs each failure and
// each recovery once, regardless of the number of retries.
type readErrors struct {
	log *slog.Logger

	mu    sync.Mutex
	down  map[string]error
	since time.Time     // when down became non-empty; zero while it is empty
	again chan struct{} // closed by retry; nil while no reflector waits
}

// reconnected returns a channel that is closed when the API server is likely to be reachable again,
// that is, by the next call to retry.
func (r *readErrors) reconnected() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.again == nil {
		r.again = make(chan struct{})
	}
	return r.again
}

// retry wakes all reflectors that are backing off after a connection error.
func (r *readErrors) retry() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.again != nil {
		close(r.again)
		r.again = nil
	}
}

// note records the result of a list or watch request for the named resource. It logs when the
// resource starts to fail and when it recovers. A recovery also makes the other reflectors retry
// immediately.
func (r *readErrors) note(resource string, err error) {
	r.mu.Lock()
	was := r.down[resource]
	r.down[resource] = err
	if err == nil {
		delete(r.down, resource)
	}
	r.since = updateSince(r.since, len(r.down) > 0, time.Now())
	r.mu.Unlock()
	switch {
	case err != nil && was == nil:
		r.log.Warn("cannot read from the API server, using cached data", "what", resource, "err", err)
	case err == nil && was != nil:
		r.log.Info("can read again from the API server", "what", resource)
		r.retry() // the other resources are probably readable too
	}
}

// downSince returns the time since which at least one resource has been unreadable, or the zero
// time if all are readable.
func (r *readErrors) downSince() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.since
}

// unreadable returns the sorted names of the resources whose last list or watch request failed.
func (r *readErrors) unreadable() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.down))
}

// missing formats the name of a resource that has not been read yet, for a "waiting for" message.
// It appends the last error if that was an RBAC or authentication error, which waiting will not
// fix.
func (r *readErrors) missing(resource string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.down[resource]; apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
		return fmt.Sprintf("%s (%v)", resource, err)
	}
	return resource
}

// updateSince returns the time at which a condition became true, given the previous such time and
// the condition's current value. The result is since if the condition was already true, now if it
// has just become true, and zero if it is false.
func updateSince(since time.Time, isTrueNow bool, now time.Time) time.Time {
	switch {
	case !isTrueNow:
		return time.Time{}
	case since.IsZero():
		return now
	}
	return since
}
