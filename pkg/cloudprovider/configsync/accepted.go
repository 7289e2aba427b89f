package configsync

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Accepted tracks the accepted configuration, as announcers do, for a replica that may not be the
// leader. It is read-only, and does not apply the mass-change guard.
type Accepted struct {
	Client    kubernetes.Interface
	Namespace string
	File      string // if set, read instead of the accepted ConfigMap
	Log       *slog.Logger

	document []byte // the last YAML read; used only by Run
	config   atomic.Pointer[config.Config]
}

// Config returns the last valid configuration, or nil if there was none.
func (a *Accepted) Config() *config.Config { return a.config.Load() }

// Run keeps the result of Config up to date until ctx is cancelled.
func (a *Accepted) Run(ctx context.Context) {
	if a.File != "" {
		a.followFile(ctx)
		return
	}
	changed := make(chan struct{}, 1)
	informer := (&ConfigMap{Client: a.Client, Namespace: a.Namespace}).follow(ctx, config.AcceptedConfigMap, changed, a.Log)
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
		for _, m := range informer.GetStore().List() {
			a.load([]byte(m.(*v1.ConfigMap).Data[config.ConfigMapKey]))
		}
	}
}

func (a *Accepted) followFile(ctx context.Context) {
	for {
		if document, err := os.ReadFile(a.File); err == nil {
			a.load(document)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pollInterval):
		}
	}
}

// load parses document and makes it the current configuration. It silently ignores an invalid
// configuration, which the leader's Reconciler reports.
func (a *Accepted) load(document []byte) {
	if bytes.Equal(document, a.document) {
		return
	}
	a.document = document
	if c, ignored, err := config.LoadAccepted(document); err == nil && (a.File == "" || ignored == nil) {
		a.config.Store(&c)
	}
}
