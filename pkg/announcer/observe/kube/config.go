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
	// filePollInterval is how often a configuration file is reread. Changes are detected by
	// content, because a mounted ConfigMap is updated by swapping a symbolic link.
	filePollInterval = 2 * time.Second
)

var errNoKey = errors.New("no key " + config.ConfigMapKey)

// activeConfig stores the last valid configuration. It stays active if its source becomes invalid
// or is deleted.
type activeConfig struct {
	log      *slog.Logger
	changed  func() // called after the active configuration changes
	accepted bool   // the source is the accepted ConfigMap, not a file

	mu      sync.Mutex
	config  config.Config
	text    string // the YAML that config was parsed from
	known   bool
	lastSum [sha256.Size]byte // hash of the latest text, valid or not
	err     error             // why the latest text was unreadable or invalid
}

// current returns the active configuration, whether there is one, and the error from the latest
// attempt to load one. The error can be set while an older configuration is active, and is nil if
// nothing has been read yet.
func (a *activeConfig) current() (config.Config, bool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.config, a.known, a.err
}

// offer takes the result of reading the configuration, and activates text if it is new and valid.
// After a read error (err) or a validation error, it records the error and keeps the previous
// configuration.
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

// load parses and validates a configuration. Unknown keys are an error in a file. In the ConfigMap
// that the controller has accepted they are only logged, because the controller may be a newer
// release.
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

// refuse records why the configuration with the hash sum could not be loaded, and logs err unless
// it repeats the previous error. The active configuration is unchanged.
func (a *activeConfig) refuse(err error, sum [sha256.Size]byte) {
	active, known, previous := a.current()
	switch {
	case previous != nil && previous.Error() == err.Error():
	case known:
		a.log.Warn("configuration refused, keeping the last good one", "hash", active.Hash, "err", err)
	default:
		a.log.Warn("configuration refused, waiting for a good one", "err", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lastSum = sum
	a.err = err
}

// offerConfigMap activates the configuration in o if it is valid, and records an error otherwise.
func (a *activeConfig) offerConfigMap(o *corev1.ConfigMap) {
	text, ok := o.Data[config.ConfigMapKey]
	if !ok {
		a.offer(nil, fmt.Errorf("ConfigMap %s/%s: %w", o.Namespace, o.Name, errNoKey))
		return
	}
	a.offer([]byte(text), nil)
}
