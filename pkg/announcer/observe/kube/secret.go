package kube

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
)

// Secret watches one Secret. Its last data stays available if the Secret is deleted or the API
// server becomes unreachable. The data is never logged.
type Secret struct {
	watcher *Watcher
	name    string
	changed func()
	seen    atomic.Bool // a list request has succeeded

	mu   sync.Mutex
	data map[string][]byte // nil until the Secret has been found
}

// NewSecret returns a watcher for the named Secret in w's namespace; call its Run method to start
// it. changed is called whenever the Secret's data changes, and must not block or call Data.
func (w *Watcher) NewSecret(name string, changed func()) *Secret {
	return &Secret{watcher: w, name: name, changed: changed}
}

// Run watches the Secret until ctx is cancelled.
func (s *Secret) Run(ctx context.Context) error {
	o := s.watcher.followOptions(s.String())
	o.fields = "metadata.name=" + s.name // RBAC allows only this name
	store := namedStore[*corev1.Secret]{name: s.name, onObject: s.update, onList: func() { s.seen.Store(true) }}
	follow(ctx, s.watcher.o.API.secrets(s.watcher.o.Namespace), &corev1.Secret{}, store, o)
	return nil
}

// String returns "Secret namespace/name", for use in messages.
func (s *Secret) String() string { return "Secret " + s.watcher.o.Namespace + "/" + s.name }

// Data returns the Secret's last known data, or an error if the Secret has not been read or created
// yet. The caller must not modify the map.
func (s *Secret) Data() (map[string][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.data != nil:
		return s.data, nil
	case s.seen.Load():
		return nil, fmt.Errorf("there is no %s yet", s.String())
	}
	return nil, errors.New(s.watcher.readErrors.missing(s.String()))
}

// update caches o's data, and calls s.changed if the data is new or different.
func (s *Secret) update(o *corev1.Secret) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := s.data == nil || !maps.EqualFunc(s.data, o.Data, bytes.Equal)
	s.data = map[string][]byte{}
	maps.Copy(s.data, o.Data)
	if changed {
		s.changed()
	}
}
