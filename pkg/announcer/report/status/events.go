package status

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// Announcing is the reason of the event that names an address's new owner. Changing it is an API
// change.
const Announcing = "Announcing" // another node or interface announces an address

// Events are rate limited, so that a node that takes over thousands of addresses neither floods the
// API server nor crowds out more important requests.
const (
	eventsPerSecond = 2
	eventsBurst     = 20
)

// EventOptions contains the dependencies of Events. All fields are required.
type EventOptions struct {
	Node string
	Sink record.EventSink            // writes the events; may block
	UID  func(service string) string // returns the UID for namespace/name, or "" if it is unknown
	Log  *slog.Logger

	// Observed returns a Service's Announced condition. No event is written for an owner that the
	// condition already names, as after a restart.
	Observed func(service string) Condition
}

// Events writes an event on a Service when this node starts to announce its address, and Warnings
// on Services and on the local Node. It limits the rate, and queues only the newest event per
// address and the newest Warning per object.
type Events struct {
	o    EventOptions
	wake chan struct{}

	forwardingFault string // from the last call of NoteForwarding

	mu       sync.Mutex
	pending  map[netip.Addr]Note
	warnings map[string]warning // by Service, or ownNode
}

// warning is a queued Warning event.
type warning struct{ reason, message string }

// NewEvents returns an event writer. It writes nothing until Run is called.
func NewEvents(o EventOptions) *Events {
	return &Events{o: o, wake: make(chan struct{}, 1), pending: map[netip.Addr]Note{}, warnings: map[string]warning{}}
}

// Note queues an event if n makes this node the owner of an address. If this node has lost the
// address, it drops any queued event instead, because the new owner writes its own. It does not
// block.
func (e *Events) Note(n Note) {
	alreadyInCondition := func(service string) bool {
		return slices.Contains(condition.Parts(e.o.Observed(service).Message), n.place())
	}
	n.Services = slices.DeleteFunc(slices.Clone(n.Services), alreadyInCondition)
	e.mu.Lock()
	defer e.mu.Unlock()
	if n.To != e.o.Node || len(n.Services) == 0 {
		delete(e.pending, n.Address)
		return
	}
	e.pending[n.Address] = n
	signal(e.wake)
}

// Warn queues a Warning event for service (namespace/name), replacing any Warning that is still
// queued for it. It does not block.
func (e *Events) Warn(service, reason, message string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.warnings[service] = warning{reason, message}
	signal(e.wake)
}

// signal does a non-blocking send on c, which should have a capacity of 1.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run writes the queued events, Warnings first, until ctx is cancelled. Events that are still
// queued then are lost.
func (e *Events) Run(ctx context.Context) error {
	broadcaster := record.NewBroadcaster(record.WithContext(ctx))
	defer broadcaster.Shutdown()
	broadcaster.StartRecordingToSink(&loggingSink{EventSink: e.o.Sink, log: e.o.Log})
	recorder := broadcaster.NewRecorder(runtime.NewScheme(), corev1.EventSource{Component: "announcer", Host: e.o.Node})
	limiter := rate.NewLimiter(eventsPerSecond, eventsBurst)
	write := func(service, kind, reason, text string) bool {
		if limiter.Wait(ctx) != nil {
			return false
		}
		recorder.Event(e.reference(service), kind, reason, text)
		return true
	}
	for ctx.Err() == nil {
		if service, w, ok := e.nextWarning(); ok {
			write(service, corev1.EventTypeWarning, w.reason, w.message)
			continue
		}
		if note, ok := e.next(); ok {
			for _, service := range note.Services {
				if !write(service, corev1.EventTypeNormal, Announcing, note.text()) {
					break
				}
			}
			continue
		}
		select {
		case <-ctx.Done():
		case <-e.wake:
		}
	}
	return nil
}

// nextWarning removes and returns the queued Warning whose Service sorts first by name. ok is false
// if the queue is empty.
func (e *Events) nextWarning() (service string, w warning, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name := range e.warnings {
		if !ok || name < service {
			service, ok = name, true
		}
	}
	w = e.warnings[service]
	delete(e.warnings, service)
	return service, w, ok
}

// next removes and returns the queued ownership change with the lowest address, or false if the
// queue is empty.
func (e *Events) next() (Note, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var lowest netip.Addr
	for address := range e.pending {
		if !lowest.IsValid() || address.Less(lowest) {
			lowest = address
		}
	}
	note, ok := e.pending[lowest]
	delete(e.pending, lowest)
	return note, ok
}

func (e *Events) reference(service string) *corev1.ObjectReference {
	if service == ownNode {
		// The kubelet also uses the name as the UID, and kubectl describe searches for that.
		return &corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: e.o.Node, UID: types.UID(e.o.Node)}
	}
	namespace, name, _ := strings.Cut(service, "/")
	return &corev1.ObjectReference{
		APIVersion: "v1", Kind: "Service", Namespace: namespace, Name: name, UID: types.UID(e.o.UID(service)),
	}
}

// place formats the address with its new owner and interfaces, as in the message of the Announced
// condition.
func (n Note) place() string {
	return condition.Ownership{Address: n.Address, Owner: n.To, Links: n.Links}.String()
}

// text returns the event's message, which names the new owner, the former owner and the cause, like
// the log entry.
func (n Note) text() string {
	text := n.place()
	switch {
	case n.From != "":
		text += fmt.Sprintf(" (was %s: %s)", n.From, n.Cause)
	case n.Cause != "":
		text += fmt.Sprintf(" (was not announced: %s)", n.Cause)
	}
	if n.Why != "" {
		text += "; cause: " + string(n.Why)
	}
	return text
}

// loggingSink logs when event writes start to fail and when they recover. The recorder retries each
// event for a few minutes, and then drops it.
type loggingSink struct {
	record.EventSink
	log *slog.Logger

	down atomic.Bool
}

// Create writes a new event.
func (s *loggingSink) Create(event *corev1.Event) (*corev1.Event, error) {
	return s.note(s.EventSink.Create(event))
}

// Update replaces an event.
func (s *loggingSink) Update(event *corev1.Event) (*corev1.Event, error) {
	return s.note(s.EventSink.Update(event))
}

// Patch applies data to an existing event, which is how the recorder increments its count.
func (s *loggingSink) Patch(old *corev1.Event, data []byte) (*corev1.Event, error) {
	return s.note(s.EventSink.Patch(old, data))
}

func (s *loggingSink) note(event *corev1.Event, err error) (*corev1.Event, error) {
	if apierrors.IsNotFound(err) || apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		return event, err // the namespace is being deleted, or the event to patch has expired
	}
	switch was := s.down.Swap(err != nil); {
	case err != nil && !was:
		s.log.Warn("cannot write events", "err", err)
	case err == nil && was:
		s.log.Info("can write events again")
	}
	return event, err
}
