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

// follow keeps store equal to the objects of a kind that the selectors choose,
// until ctx ends. While the API server is away the store keeps what it has.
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
			if lo.SendInitialEvents == nil || !apierrors.IsInvalid(err) { // else: a server that knows no streaming lists
				o.note(ctx, err)
			}
			return w, err
		},
	}
	// The default waits up to a minute. New Services wait as long when the
	// API server comes back, which is too long for an outage of an hour.
	backoff := wait.Backoff{Duration: 500 * time.Millisecond, Factor: 2, Jitter: 1, Steps: 10, Cap: 8 * time.Second}
	reflector := cache.NewReflectorWithOptions(lw, example, store, cache.ReflectorOptions{Name: o.what, Backoff: &backoff})
	for delay := backoff.DelayWithReset(clock.RealClock{}, 2*time.Minute); ctx.Err() == nil; {
		watching, endWatch := context.WithCancel(ctx)
		relist = relister{endWatch: endWatch}
		err := reflector.ListAndWatchWithContext(watching)
		ended := watching.Err() != nil
		relist.stop()
		endWatch()
		if ended { // by the relister, or because ctx has ended
			continue
		}
		if err != nil {
			cache.DefaultWatchErrorHandler(ctx, reflector, err)
		}
		var reconnected <-chan struct{}
		// A lost connection is retried as soon as another reader gets through. An error that the API
		// server itself returned waits for the whole backoff.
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

// withSelectors asks for the objects that the selectors choose. A server that does not
// know a field that merely saves traffic is asked for all from then on.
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
	what           string      // the plural that the API uses, in CamelCase
	fields, labels string      // selectors
	fieldsOptional bool        // the store itself drops what fields would keep away
	onResult       func(error) // called with the result of each list or watch request

	// reconnected returns a channel that is closed when another attempt need not wait. It may be nil.
	reconnected func() <-chan struct{}
}

// note passes on the result of a request, unless it says nothing about the API server's health.
func (o followOptions) note(ctx context.Context, err error) {
	if ctx.Err() != nil || apierrors.IsResourceExpired(err) || apierrors.IsGone(err) {
		return
	}
	o.onResult(err)
}

// namedStore is the store of a reflector that follows one object. It ignores a
// deletion: what the object held stays in use.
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
	if o.GetName() == s.name { // a client may know no field selectors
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

// readErrors logs when something cannot be read any more and when it can again,
// once each, however often that is tried meanwhile.
type readErrors struct {
	log *slog.Logger

	mu    sync.Mutex
	down  map[string]error
	since time.Time     // when the first of what is down now went down; zero: nothing is
	again chan struct{} // see reconnected; nil while nobody waits
}

// reconnected returns a channel that the next retry closes.
func (r *readErrors) reconnected() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.again == nil {
		r.again = make(chan struct{})
	}
	return r.again
}

// retry ends the backoff of all readers.
func (r *readErrors) retry() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.again != nil {
		close(r.again)
		r.again = nil
	}
}

// note records the result of a request for what, and logs if that begins or ends a failure.
func (r *readErrors) note(what string, err error) {
	r.mu.Lock()
	was := r.down[what]
	r.down[what] = err
	if err == nil {
		delete(r.down, what)
	}
	r.since = updateSince(r.since, len(r.down) > 0, time.Now())
	r.mu.Unlock()
	switch {
	case err != nil && was == nil:
		r.log.Warn("cannot read from the API server, using cached data", "what", what, "err", err)
	case err == nil && was != nil:
		r.log.Info("can read again", "what", what)
		r.retry() // so can the others, most likely
	}
}

// downSince returns since when something cannot be read, zero if all can.
func (r *readErrors) downSince() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.since
}

// unreachable returns what cannot be read at the moment, sorted.
func (r *readErrors) unreachable() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.down))
}

// missing describes something that has not been read yet. It adds an RBAC or authentication error,
// because waiting will not fix that.
func (r *readErrors) missing(what string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.down[what]; apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
		return fmt.Sprintf("%s (%v)", what, err)
	}
	return what
}

// updateSince returns since when a condition has held: since if it held before, now if it has just
// begun, and zero if it does not hold.
func updateSince(since time.Time, is bool, now time.Time) time.Time {
	switch {
	case !is:
		return time.Time{}
	case since.IsZero():
		return now
	}
	return since
}
