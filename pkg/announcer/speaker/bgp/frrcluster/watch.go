package frrcluster

import (
	"errors"
	"fmt"
	"maps"
	"sync"
)

// Selection selects objects of one of frr-k8s's resources.
type Selection struct {
	Resource       string
	Namespace      string // empty for a cluster-scoped resource
	Fields, Labels string // selectors
}

// ObjectStore keeps objects as JSON, by name. It owns the bytes that it is given.
type ObjectStore interface {
	Replace(map[string][]byte)
	Put(name string, text []byte)
	Delete(name string)
}

// watcher caches the objects of a selection. It keeps them while the API server cannot be read.
type watcher struct {
	selection Selection
	notify    func()

	mu sync.Mutex
	watcherState
}

// watcherState is a watcher's cache at one moment. The caller must not change the bytes.
type watcherState struct {
	items  map[string][]byte // by name
	synced bool              // a full list has been received
	events uint64            // how many lists and watch events have arrived
	lists  uint64            // how many of those were full lists
	err    error             // error of the last list or watch attempt
}

func (w *watcher) state() watcherState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return watcherState{maps.Clone(w.items), w.synced, w.events, w.lists, w.err}
}

// reset empties the cache. The watch must not be running.
func (w *watcher) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.items = nil
	w.synced = false
	w.err = nil
}

// setError records the result of an attempt to read, and wakes the reconciler if that has changed.
func (w *watcher) setError(err error) {
	w.mu.Lock()
	changed := fmt.Sprint(err) != fmt.Sprint(w.err)
	w.err = err
	if errors.Is(err, ErrAbsent) {
		w.items, w.synced = nil, false // deleting a CRD deletes all its objects
	}
	w.mu.Unlock()
	if changed {
		w.notify()
	}
}

// Replace replaces the cache with the result of a full list.
func (w *watcher) Replace(items map[string][]byte) {
	w.update(func() {
		w.items = items
		w.synced = true
		w.lists++
	})
}

// Put adds or updates a cached object. It has no effect on the cache before the first full list.
func (w *watcher) Put(name string, text []byte) {
	w.update(func() {
		if w.items != nil {
			w.items[name] = text
		}
	})
}

// Delete removes an object from the cache.
func (w *watcher) Delete(name string) {
	w.update(func() { delete(w.items, name) })
}

// update changes the cache, counts the event and wakes the reconciler.
func (w *watcher) update(change func()) {
	w.mu.Lock()
	change()
	w.events++
	w.mu.Unlock()
	w.notify()
}
