// Package watchdog sets the Announced condition of Services to Unknown when no announcer has been
// ready for a minute, because no announcer is left to update it.
//
// It reads the status of the announcers' DaemonSet. A missing DaemonSet or an unreachable API
// server is not an outage, and causes no write. It marks each Service only once per outage, because
// any later write comes from a live announcer and is more accurate.
//
// The reason NoAnnouncer is only a guess. So it is written at most ten times a second and with the
// resourceVersion, and a live but unready announcer can override it. Read outage.go first.
package watchdog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	listTimeout  = 10 * time.Second
	watchTimeout = 10 * time.Minute // after which the DaemonSet is listed again

	// Bounds of the delay before each relist, which doubles after each failure.
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute

	// During an outage, writeInterval is the time between writes, and scanInterval the time between
	// scans for Services that have since got an IP. Neither timer runs at other times.
	writeInterval = 100 * time.Millisecond
	scanInterval  = 2 * time.Second
)

// Options configures a Watchdog. All fields are required.
type Options struct {
	Client    kubernetes.Interface
	Namespace string // the DaemonSet's namespace

	// Services returns the Services that should be announced, in the order in which to mark them.
	// It must not block. The Watchdog does not modify the result.
	Services func() []*v1.Service

	Log *slog.Logger
}

// A Watchdog marks Services when no announcer is ready. Only Run may access its state.
type Watchdog struct {
	o Options

	outage  outage
	marked  map[types.UID]bool // Services already marked during this outage
	pending []*v1.Service      // Services to mark next

	loggedOutage  bool   // the outage has been logged
	loggedMissing bool   // the missing DaemonSet has been logged
	loggedError   string // the error that was logged last
}

// New returns a Watchdog. Call Run to start it.
func New(o Options) *Watchdog {
	return &Watchdog{o: o, marked: map[types.UID]bool{}}
}

// Run watches the announcers' DaemonSet and marks Services while no announcer is ready, until ctx
// is cancelled.
func (w *Watchdog) Run(ctx context.Context) {
	pause := minRetryDelay
	for ctx.Err() == nil {
		if err := w.observe(ctx); err == nil {
			pause = minRetryDelay
		} else {
			w.onReadError(err)
			pause = min(2*pause, maxRetryDelay)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// observe lists and then watches the DaemonSet. It returns nil when the watch ends, which keeps the
// outage timer running. It returns an error if a request fails, and the caller then resets the
// timer.
func (w *Watchdog) observe(ctx context.Context) error {
	list, err := w.list(ctx)
	if err != nil {
		return err
	}
	o := w.listOptions()
	seconds := int64(watchTimeout.Seconds())
	o.ResourceVersion, o.TimeoutSeconds = list.ResourceVersion, &seconds
	events, err := w.o.Client.AppsV1().DaemonSets(w.o.Namespace).Watch(ctx, o)
	if err != nil {
		return fmt.Errorf("watch %s: %w", w.name(), err)
	}
	defer events.Stop()
	w.loggedError = ""
	if len(list.Items) == 0 {
		w.onMissing()
	}
	for i := range list.Items {
		w.onDaemonSet(&list.Items[i], time.Now())
	}
	return w.follow(ctx, events.ResultChan())
}

func (w *Watchdog) list(ctx context.Context) (*appsv1.DaemonSetList, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	list, err := w.o.Client.AppsV1().DaemonSets(w.o.Namespace).List(ctx, w.listOptions())
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", w.name(), err)
	}
	return list, nil
}

// listOptions selects the one DaemonSet that RBAC lets the controller read.
func (w *Watchdog) listOptions() metav1.ListOptions {
	return metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, config.AnnouncerName).String()}
}

func (w *Watchdog) name() string { return "daemonset " + w.o.Namespace + "/" + config.AnnouncerName }

// follow processes DaemonSet events and, during an outage, marks Services, until the watch ends or
// ctx is cancelled.
func (w *Watchdog) follow(ctx context.Context, events <-chan watch.Event) error {
	var rest time.Duration // the delay that markNext returned; events are handled meanwhile
	for {
		timer := time.NewTimer(max(rest, w.timeUntilDue(time.Now())))
		select {
		case <-ctx.Done():
			timer.Stop()
			return nil
		case e, ok := <-events:
			timer.Stop()
			if !ok || e.Type == watch.Error {
				return nil
			}
			w.handleEvent(e)
		case <-timer.C:
			var err error
			if rest, err = w.markNext(ctx); err != nil {
				return err
			}
		}
	}
}

// timeUntilDue returns the time left until the current outage must be reported, or watchTimeout if
// there is no outage.
func (w *Watchdog) timeUntilDue(now time.Time) time.Duration {
	at, inOutage := w.outage.due()
	if !inOutage {
		return watchTimeout
	}
	return at.Sub(now)
}

func (w *Watchdog) handleEvent(e watch.Event) {
	set, ok := e.Object.(*appsv1.DaemonSet)
	switch {
	case e.Type == watch.Deleted:
		w.onMissing()
	case ok:
		w.onDaemonSet(set, time.Now())
	}
}

// onDaemonSet starts, continues or ends the outage according to the DaemonSet's pod counts.
func (w *Watchdog) onDaemonSet(set *appsv1.DaemonSet, now time.Time) {
	w.loggedMissing = false
	w.outage = w.outage.next(podCounts{wanted: set.Status.DesiredNumberScheduled, ready: set.Status.NumberReady}, now)
	if _, inOutage := w.outage.due(); inOutage {
		return
	}
	if w.loggedOutage {
		w.o.Log.Info("an announcer is ready again", "daemonset", config.AnnouncerName, "ready", set.Status.NumberReady)
	}
	w.loggedOutage = false
	w.pending = nil
	clear(w.marked)
}

// onMissing logs a missing DaemonSet once and resets the outage timer, because announcers may be
// deployed in another way.
func (w *Watchdog) onMissing() {
	if !w.loggedMissing {
		w.o.Log.Info("daemonset not found, announcer readiness is unknown", "namespace", w.o.Namespace, "daemonset", config.AnnouncerName)
	}
	w.loggedMissing = true
	w.resetOutage()
}

// onReadError resets the outage timer after an API error, and logs err unless it repeats the last
// error.
func (w *Watchdog) onReadError(err error) {
	w.resetOutage()
	if errors.Is(err, context.Canceled) || err.Error() == w.loggedError {
		return
	}
	w.loggedError = err.Error()
	w.o.Log.Warn("cannot watch the announcers, will retry", "err", err)
}

// resetOutage stops timing the outage, because the announcers' state is unknown. It keeps the set
// of marked Services, since the same outage may still be going on.
func (w *Watchdog) resetOutage() {
	w.outage = outage{}
	w.pending = nil
}
