package informer

import (
	"context"
	"sync"

	"k8s.io/apimachinery/pkg/watch"
)

// A stream is an in-process watch. It is unbuffered, so the sender waits for the reader.
type stream struct {
	events chan watch.Event
	ended  context.Context // the informer's context
	stop   chan struct{}   // closed by the reader
	once   sync.Once
}

var _ watch.Interface = (*stream)(nil)

func newStream(ctx context.Context) *stream {
	return &stream{events: make(chan watch.Event), ended: ctx, stop: make(chan struct{})}
}

// ResultChan returns the channel of watch events.
func (s *stream) ResultChan() <-chan watch.Event { return s.events }

// Stop ends the watch. Later events are dropped.
func (s *stream) Stop() { s.once.Do(func() { close(s.stop) }) }

// send blocks until the reader receives e. It drops e if s is nil or stopped, which is safe because
// the next reader starts with a list.
func (s *stream) send(e watch.Event) {
	if s == nil {
		return
	}
	select {
	case s.events <- e:
	case <-s.stop:
	case <-s.ended.Done():
	}
}
