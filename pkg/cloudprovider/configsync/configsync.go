// Package configsync decides which configuration is active. It reads the user's ConfigMap or a
// file, validates the configuration, checks its effect on allocated IPs, and applies it to a
// Target. If it refuses a configuration, it reports why, and the last good configuration stays
// active. Read configsync.go first, then configmap.go.
//
// The last good configuration is stored in a second ConfigMap, the accepted ConfigMap. Announcers
// read only that copy, and a restarted controller starts from it, so neither depends on unchecked
// input. A new leader checks the user's ConfigMap before it allocates, because a Service would keep
// an IP allocated under outdated rules.
//
// A valid configuration is refused as a mass change if it would disrupt too many IPs. Only that
// refusal is recorded: the accepted ConfigMap gets the hash of the refused text. It persists across
// restarts and leaders until the user edits the configuration, because the same change might look
// harmless at another moment.
//
// A valid configuration is also refused if it would send an IP that is in no pool to a new BGP
// router. That refusal is stored nowhere: the remedy is to edit or delete a Service, so the
// configuration is checked again until the IP is free. No Node's absence ends the refusal, because a
// new route counts without a Node, and an existing route only with one (see package routegain).
// v0.15.0 recorded such a refusal as a mass change. The record does not show the difference, so it
// still lasts until the next edit.
//
// Host parts (address suffixes that follow the nodes' subnet) are stored as resolved addresses.
// subnets.go keeps these addresses up to date.
package configsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"k8s.io/controller-manager/pkg/healthz"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ControllerName is the name of a Reconciler among the framework's controllers
// and health checks. Changing it is an API change.
const ControllerName = "configuration-controller"

// recheckInterval is how often a configuration is checked again after a temporary refusal.
const recheckInterval = 10 * time.Second

// A Target is the component that configurations are applied to.
type Target interface {
	// Resume supplies the previous leader's configuration, before the first Apply. It is only the
	// baseline for Impact: nothing may be allocated under it, because the user may have changed the
	// configuration since. Resume must not block.
	Resume(c config.Config)
	// Apply activates a configuration. It must not block.
	Apply(c config.Config)
	// Impact predicts how c would affect the IPs in use. It may block until the allocations are
	// known. Without an active configuration, the baseline is the Services' Allocated conditions.
	Impact(ctx context.Context, c config.Config) (balancer.Impact, error)
}

// A Source supplies configurations to a Reconciler.
type Source interface {
	// Run passes each new configuration to k until ctx is cancelled.
	Run(ctx context.Context, k *Reconciler)
	// Missing returns the message to show while there is no valid configuration.
	Missing() string
}

// A Refusal is the error for a configuration that is invalid or would do harm.
type Refusal struct {
	Err error

	// Hash identifies a valid configuration that was refused as a mass change. It is empty for
	// every other refusal.
	Hash string

	// Temporary is set if the only obstacle is an IP in use, which may become free.
	Temporary bool
}

// endsRechecks reports whether r, the result of checking a temporarily refused configuration again,
// replaces that refusal. An invalid result does not: it comes from the nodes' current subnets.
func (r *Refusal) endsRechecks() bool { return r.Hash != "" }

// Error lists all problems with the configuration.
func (r *Refusal) Error() string { return r.Err.Error() }

// Unwrap returns r.Err.
func (r *Refusal) Unwrap() error { return r.Err }

// A Reconciler validates configurations from a Source and applies them to a Target. It is safe for
// concurrent use.
type Reconciler struct {
	source Source
	target Target
	log    *slog.Logger

	mu      sync.Mutex
	current subnet.Resolution // the active or resumed configuration; zero if there is none
	resumed bool              // current is from the last leader, and has not been applied yet
	stale   bool              // the user's latest configuration was refused
}

// NewReconciler returns a Reconciler without a configuration. Call Run to start it.
func NewReconciler(source Source, target Target, log *slog.Logger) *Reconciler {
	return &Reconciler{source: source, target: target, log: log}
}

// Name returns the controller's name for --controllers.
func (rec *Reconciler) Name() string { return ControllerName }

// Run validates and applies configurations from the source until ctx is cancelled.
func (rec *Reconciler) Run(ctx context.Context) { rec.source.Run(ctx, rec) }

// HealthChecker returns a check that fails while there is no configuration. It is meant for
// readiness. A restart would not help, so a liveness probe should use
// /healthz?exclude=configuration-controller.
func (rec *Reconciler) HealthChecker() healthz.UnnamedHealthChecker { return (*healthCheck)(rec) }

type healthCheck Reconciler

// Check implements healthz.UnnamedHealthChecker.
func (c *healthCheck) Check(*http.Request) error {
	if k := (*Reconciler)(c); k.activeDocument() == nil {
		return errors.New(k.source.Missing())
	}
	return nil
}

// active returns the active configuration or, before one is applied, the previous leader's. It
// returns the zero value if there is neither.
func (rec *Reconciler) active() subnet.Resolution {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.current
}

// activeDocument returns the user's YAML for the active configuration, or nil if there is none.
func (rec *Reconciler) activeDocument() []byte {
	r := rec.active()
	if r.Config.Origin != nil {
		return []byte(r.Config.Origin.Document)
	}
	return r.Accepted
}

// A store persists accepted configurations and looks up the nodes' subnets. Pools with host parts
// require a store.
type store interface {
	completeSurvey(ctx context.Context) (subnet.Survey, error)
	accept(ctx context.Context, r subnet.Resolution) error
}

// offer validates the configuration in document, persists it if store is not nil, and then
// activates it. It returns a *Refusal if the configuration is at fault. Any other error is
// transient, and the caller should retry.
func (rec *Reconciler) offer(ctx context.Context, document []byte, store store) error {
	document = config.UnquoteNumbers(document) // as in the stored copy
	if current := rec.activeDocument(); current != nil && bytes.Equal(document, current) {
		rec.markCurrent()
		return nil
	}
	r, err := rec.resolve(ctx, document, store)
	if err != nil {
		return err
	}
	if err := rec.checkImpact(ctx, r.Config); err != nil {
		return err
	}
	if store != nil {
		if err := store.accept(ctx, r); err != nil {
			return err
		}
	}
	rec.apply(r)
	return nil
}

// resolve parses the configuration in document, and turns its host parts (address suffixes) into
// full addresses in the nodes' subnets. It returns a *Refusal if the configuration is invalid.
func (rec *Reconciler) resolve(ctx context.Context, document []byte, store store) (subnet.Resolution, error) {
	c, err := config.Load(document)
	if err != nil {
		return subnet.Resolution{}, &Refusal{Err: err}
	}
	var survey subnet.Survey
	if c.HasHostParts() {
		if store == nil {
			return subnet.Resolution{}, &Refusal{Err: config.ErrHostPartsInFile}
		}
		survey, err = store.completeSurvey(ctx)
		if err != nil {
			return subnet.Resolution{}, fmt.Errorf("query the announcers for their subnets: %w", err)
		}
	}
	r, err := rec.active().Edit(c, document, survey)
	if err != nil {
		return subnet.Resolution{}, &Refusal{Err: err}
	}
	return r, nil
}

// checkImpact returns a *Refusal if c would harm the IPs in use, and another error if the effect of
// c cannot be determined.
func (rec *Reconciler) checkImpact(ctx context.Context, c config.Config) error {
	impact, err := rec.target.Impact(ctx, c)
	if err != nil {
		return fmt.Errorf("check the configuration: %w", err)
	}
	err = impact.Refusal(c)
	switch {
	case err == nil:
		return nil
	case impact.MassChangeError() != nil:
		return &Refusal{Err: err, Hash: c.WrittenHash()}
	}
	return &Refusal{Err: err, Temporary: true}
}

// resume records r, the previous leader's configuration, without activating it. applyResumed
// activates it later, unless a newer configuration is accepted first.
func (rec *Reconciler) resume(r subnet.Resolution) {
	rec.target.Resume(r.Config)
	rec.mu.Lock()
	rec.current = r
	rec.resumed = true
	rec.mu.Unlock()
}

// applyResumed activates the previous leader's configuration, unless a configuration has been
// activated since resume.
func (rec *Reconciler) applyResumed() {
	rec.mu.Lock()
	c, resumed := rec.current.Config, rec.resumed
	rec.resumed = false
	rec.mu.Unlock()
	if resumed {
		rec.target.Apply(c)
		rec.log.Info("configuration active", "hash", c.Hash, "was", c.Hash)
	}
}

// apply activates a newly accepted configuration and clears the stale flag.
func (rec *Reconciler) apply(r subnet.Resolution) {
	rec.target.Apply(r.Config)
	rec.mu.Lock()
	was := rec.current.Config.Hash
	rec.current = r
	rec.resumed = false
	rec.stale = false
	rec.mu.Unlock()
	rec.log.Info("configuration active", "hash", r.Config.Hash, "was", was)
}

// update activates r, in which only the pools' subnet states have changed and the user's
// configuration has not. Unlike apply, it keeps the stale flag.
func (rec *Reconciler) update(r subnet.Resolution) {
	rec.target.Apply(r.Config)
	rec.mu.Lock()
	rec.current = r
	rec.mu.Unlock()
}

// markCurrent clears the stale flag, because the user no longer wants a configuration other than
// the active one.
func (rec *Reconciler) markCurrent() {
	rec.mu.Lock()
	was := rec.stale
	rec.stale = false
	rec.mu.Unlock()
	if was {
		rec.log.Info("configuration restored to the active one")
	}
}

// markRefused logs why the user's configuration was refused, and marks the active configuration as
// stale. A new leader first activates the last good configuration, because the log and the metrics
// report it as active.
func (rec *Reconciler) markRefused(err error) {
	rec.applyResumed()
	rec.mu.Lock()
	rec.stale = true
	hash := rec.current.Config.Hash
	rec.mu.Unlock()
	rec.log.Warn("configuration refused, the last good one stays active", "in force", hash, "err", err)
}
