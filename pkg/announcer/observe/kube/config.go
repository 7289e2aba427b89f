package kube

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// filePollInterval is how often a configuration file is read again. Its content
	// decides: a mounted ConfigMap changes behind a symbolic link.
	filePollInterval = 2 * time.Second
)

var errNoKey = errors.New("no key " + config.ConfigMapKey)

// activeConfig holds the active configuration. Only another valid one replaces it: neither an error nor
// a deletion takes it away.
type activeConfig struct {
	log      *slog.Logger
	changed  func() // called after another configuration has become active
	accepted bool   // it comes from the accepted ConfigMap, not from a file

	mu      sync.Mutex
	config  config.Config
	text    string // that config was read from
	known   bool
	lastSum [sha256.Size]byte // of the last document looked at, good or bad
	err     error             // what is wrong with that one
}

// current returns the active configuration. If it is not known the error
// says why, or is nil if there is no document at all.
func (a *activeConfig) current() (config.Config, bool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.config, a.known, a.err
}

// offer takes a document, or the error that came instead of one.
func (a *activeConfig) offer(text []byte, err error) {
	if err != nil {
		a.refuse(err, [sha256.Size]byte{})
		return
	}
	sum := sha256.Sum256(text)
	a.mu.Lock()
	same := a.lastSum == sum
	a.mu.Unlock()
	if same {
		return
	}
	c, err := a.load(text)
	if err != nil {
		a.refuse(err, sum)
		return
	}
	a.accept(c, text, sum)
}

// load reads a document. Only one that a controller has accepted may have unknown keys.
func (a *activeConfig) load(text []byte) (config.Config, error) {
	if !a.accepted {
		return config.Load(text)
	}
	c, ignored, err := config.LoadAccepted(text)
	if err == nil && len(ignored) > 0 {
		a.log.Warn("configuration has keys of a later release, ignoring them", "keys", ignored)
	}
	return c, err
}

func (a *activeConfig) accept(c config.Config, text []byte, sum [sha256.Size]byte) {
	a.mu.Lock()
	changed := !a.known || a.config.Hash != c.Hash
	a.config = c
	a.text = string(text)
	a.known = true
	a.lastSum = sum
	a.err = nil
	a.mu.Unlock()
	if changed {
		a.log.Info("configuration active", "hash", c.Hash)
		a.changed()
	}
}

// refuse records why a configuration is invalid, and logs each error once.
func (a *activeConfig) refuse(err error, sum [sha256.Size]byte) {
	a.mu.Lock()
	again := a.err != nil && a.err.Error() == err.Error()
	a.lastSum = sum
	a.err = err
	known, hash := a.known, a.config.Hash
	a.mu.Unlock()
	switch {
	case again:
	case known:
		a.log.Warn("configuration refused, keeping the last good one", "hash", hash, "err", err)
	default:
		a.log.Warn("configuration refused, waiting for a good one", "err", err)
	}
}

// offerConfigMap offers what the accepted ConfigMap holds.
func (a *activeConfig) offerConfigMap(o *corev1.ConfigMap) {
	text, ok := o.Data[config.ConfigMapKey]
	if !ok {
		a.offer(nil, fmt.Errorf("ConfigMap %s/%s: %w", o.Namespace, o.Name, errNoKey))
		return
	}
	a.offer([]byte(text), nil)
}
