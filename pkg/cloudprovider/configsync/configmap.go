package configsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/informer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Reasons of events on the user's ConfigMap. Changing one is an API change.
const (
	reasonAccepted = "ConfigurationAccepted" // the configuration is active
	reasonRefused  = "ConfigurationRefused"  // the message gives the reason
)

// Bounds of the exponential backoff after an error.
const (
	minRetryDelay = time.Second
	maxRetryDelay = 30 * time.Second
)

// validationTimeout limits how long checking the user's configuration may wait for the cluster's
// state. After that, the last good configuration is used until a retry succeeds.
const validationTimeout = 2 * time.Minute

// A ConfigMap is the Source used inside a cluster. It needs permission to get, list and watch the
// user's and the accepted ConfigMap by name, and to create and update the accepted ConfigMap.
type ConfigMap struct {
	Client    kubernetes.Interface
	Namespace string
	Events    record.EventRecorder
	Subnets   Surveyor // used only while a pool has host parts
}

var _ Source = (*ConfigMap)(nil)

// Missing returns the "no configuration" message, which names the ConfigMap to create.
func (m *ConfigMap) Missing() string {
	return fmt.Sprintf("no configuration: there is no valid one in ConfigMap %s/%s, key %s", m.Namespace, config.UserConfigMap, config.ConfigMapKey)
}

// Run passes each change of the user's ConfigMap to k, until ctx is cancelled. It also watches the
// accepted ConfigMap, and reverts edits to it.
func (m *ConfigMap) Run(ctx context.Context, k *Reconciler) {
	changed := make(chan struct{}, 1)
	user, accepted := m.follow(ctx, config.UserConfigMap, changed, k.log), m.follow(ctx, config.AcceptedConfigMap, changed, k.log)
	if !cache.WaitForCacheSync(ctx.Done(), user.HasSynced, accepted.HasSynced) {
		return
	}
	f := &follower{ConfigMap: m, reconciler: k, user: user.GetStore()}
	pause := minRetryDelay
	for {
		retry := (<-chan time.Time)(nil)
		if err := f.pass(ctx); err != nil {
			k.log.Warn("configuration reconcile failed, will retry", "err", err, "after", pause)
			retry = time.After(pause)
			pause = min(2*pause, maxRetryDelay)
		} else {
			pause = minRetryDelay
			if f.recheck {
				retry = time.After(recheckInterval)
			}
		}
		if !f.wait(ctx, changed, retry) {
			return
		}
	}
}

// wait blocks until either channel fires, and meanwhile polls the nodes' subnets if a pool depends
// on them. It returns false if ctx is cancelled.
func (f *follower) wait(ctx context.Context, changed <-chan struct{}, retry <-chan time.Time) bool {
	failing := false
	for {
		select {
		case <-ctx.Done():
			return false
		case <-changed:
			return true
		case <-retry:
			return true
		case <-f.surveyDue():
		}
		err := f.followSubnets(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			f.reconciler.log.Warn("cannot update pools from the nodes' subnets, will retry", "err", err)
		}
		failing = err != nil
	}
}

// follow starts and returns an informer for the named ConfigMap. Every change causes a non-blocking
// send on the channel.
func (m *ConfigMap) follow(ctx context.Context, name string, changed chan<- struct{}, log *slog.Logger) cache.SharedIndexInformer {
	informer := informer.New(m.Client.CoreV1().ConfigMaps(m.Namespace), &v1.ConfigMap{}, informer.Options{Client: m.Client, Log: log,
		Narrow: func(o *metav1.ListOptions) {
			o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, name).String()
		}})
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	// AddEventHandler fails only on a stopped informer.
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(any) { notify() },
		UpdateFunc: func(any, any) { notify() },
		DeleteFunc: func(any) { notify() },
	})
	go informer.RunWithContext(ctx)
	return informer
}

// A follower contains the state of one call to ConfigMap.Run.
type follower struct {
	*ConfigMap
	reconciler *Reconciler
	user       cache.Store // contains the user's ConfigMap, if it exists

	resumed        bool
	accepted       *v1.ConfigMap // as last returned by the API server; nil if it does not exist
	refused        *string       // the YAML last refused, so that it is reported only once
	massChangeHash string        // its hash, if it was refused as a mass change
	recheck        bool          // its refusal is temporary
	loggedMissing  bool          // the lack of a configuration has been logged

	subnetWarnings map[string]bool // the messages of the last survey, so that each is emitted once
}

// pass reconciles the active configuration and the accepted ConfigMap with the user's ConfigMap. It
// reads the accepted ConfigMap directly from the API server, because a stale cache would cause a
// second write.
func (f *follower) pass(ctx context.Context) error {
	var err error
	if f.accepted, err = f.getAccepted(ctx); err != nil {
		return err
	}
	if !f.resumed {
		f.resume()
	}
	if user := f.userConfigMap(); user != nil {
		checkCtx, cancel := context.WithTimeout(ctx, validationTimeout)
		err = f.consider(checkCtx, user)
		cancel()
	} else {
		f.forgetRefusal()
	}
	f.reconciler.applyResumed() // even after an error, use the last good configuration
	if err != nil {
		return err
	}
	if r := f.reconciler.active(); r.Accepted != nil {
		return f.store(ctx, r)
	}
	if !f.loggedMissing {
		f.reconciler.log.Warn("waiting for a configuration", "why", f.Missing())
	}
	f.loggedMissing = true
	return nil
}

// userConfigMap returns the user's ConfigMap from the informer cache, or nil if it does not exist.
func (f *follower) userConfigMap() *v1.ConfigMap {
	obj, _, _ := f.user.GetByKey(f.Namespace + "/" + config.UserConfigMap) // reads from memory
	user, _ := obj.(*v1.ConfigMap)
	return user
}

// getAccepted fetches the accepted ConfigMap (the last good configuration), or returns nil if it
// does not exist.
func (f *follower) getAccepted(ctx context.Context) (*v1.ConfigMap, error) {
	m, err := f.Client.CoreV1().ConfigMaps(f.Namespace).Get(ctx, config.AcceptedConfigMap, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("get configmap %s: %w", config.AcceptedConfigMap, err)
	}
	return m, nil
}

// resume loads the previously accepted configuration as the Reconciler's starting point, without
// repeating the mass-change check.
func (f *follower) resume() {
	f.resumed = true
	if f.accepted == nil {
		return
	}
	f.massChangeHash = f.accepted.Annotations[config.AnnotationRefused]
	document := []byte(f.accepted.Data[config.ConfigMapKey])
	c, ignored, err := config.LoadAccepted(document)
	if err != nil {
		f.reconciler.log.Warn("accepted configuration is invalid, waiting for a new one", "configmap", config.AcceptedConfigMap, "err", err)
		return
	}
	if len(ignored) > 0 {
		f.reconciler.log.Warn("accepted configuration has keys of a later release, ignoring them", "keys", ignored)
	}
	f.reconciler.resume(subnet.Restore(c, document, f.accepted.Data[config.SubnetsKey]))
}

// forgetRefusal clears any refusal after the user's ConfigMap was accepted or deleted, so that the
// active configuration no longer counts as stale.
func (f *follower) forgetRefusal() {
	f.refused, f.massChangeHash, f.recheck = nil, "", false
	f.reconciler.markCurrent()
}

// consider tries to activate the configuration in the user's ConfigMap, and reports the result as
// an event. A refused configuration is not retried until it is edited, unless the refusal is
// temporary. Only transient failures are returned as errors.
func (f *follower) consider(ctx context.Context, user *v1.ConfigMap) error {
	document, ok := user.Data[config.ConfigMapKey]
	wasRefused := f.refused != nil && *f.refused == document
	switch {
	case wasRefused && !f.recheck:
		return nil
	case f.refused == nil && f.massChangeHash != "" && f.massChangeHash == hash(document):
		f.refused = &document
		f.reconciler.markRefused(errors.New("it was refused as a mass change and has not been edited since"))
		return nil
	}
	before := f.reconciler.activeDocument()
	err := error(&Refusal{Err: fmt.Errorf("there is no key %s", config.ConfigMapKey)})
	if ok {
		err = f.reconciler.offer(ctx, []byte(document), f)
	}
	refusal := (*Refusal)(nil)
	switch {
	case err == nil:
		f.forgetRefusal()
		if before != nil && !bytes.Equal(before, f.reconciler.activeDocument()) {
			f.Events.Event(user, v1.EventTypeNormal, reasonAccepted, "this configuration is active now")
		}
		return nil
	case errors.As(err, &refusal):
		if wasRefused && !refusal.endsRechecks() {
			return nil // already reported
		}
		f.refused, f.massChangeHash, f.recheck = &document, refusal.Hash, refusal.Temporary
		f.reconciler.markRefused(refusal)
		f.Events.Event(user, v1.EventTypeWarning, reasonRefused, sanitize.EventLine(refusal.Error()))
		return nil
	}
	return err
}

// hash returns the hash of the configuration in document, or "" if it is invalid.
func hash(document string) string {
	c, err := config.Load([]byte(document))
	if err != nil {
		return ""
	}
	return c.Hash
}

// accept writes a configuration that is about to become active to the accepted ConfigMap, and
// clears any recorded refusal.
func (f *follower) accept(ctx context.Context, r subnet.Resolution) error {
	f.massChangeHash = ""
	return f.store(ctx, r)
}

// store writes r to the accepted ConfigMap, for the announcers and the next leader. It also records
// whether the user's configuration was refused as a mass change. It skips the write if nothing
// would change.
func (f *follower) store(ctx context.Context, r subnet.Resolution) error {
	client := f.Client.CoreV1().ConfigMaps(f.Namespace)
	before := f.accepted
	var err error
	switch {
	case f.accepted == nil:
		f.accepted, err = client.Create(ctx, f.fillAccepted(&v1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: config.AcceptedConfigMap, Namespace: f.Namespace, Labels: map[string]string{config.LabelManagedBy: config.ControllerManager}},
		}, r), metav1.CreateOptions{FieldManager: config.ControllerManager})
	case !f.isStored(r):
		f.accepted, err = client.Update(ctx, f.fillAccepted(f.accepted.DeepCopy(), r), metav1.UpdateOptions{FieldManager: config.ControllerManager})
	}
	if errors.Is(err, dryrun.ErrBlocked) {
		f.accepted = before
		return nil // a dry run continues as if the write had succeeded
	}
	if err != nil {
		return fmt.Errorf("store the accepted configuration in configmap %s: %w", config.AcceptedConfigMap, err)
	}
	return nil
}

// isStored reports whether the accepted ConfigMap already contains r and the current refusal hash.
func (f *follower) isStored(r subnet.Resolution) bool {
	data := f.accepted.Data
	sameData := data[config.ConfigMapKey] == string(r.Accepted) && data[config.SubnetsKey] == r.Stored()
	return sameData && f.accepted.Annotations[config.AnnotationRefused] == f.massChangeHash
}

// fillAccepted writes the configuration, its subnets and the refused hash into m.
func (f *follower) fillAccepted(m *v1.ConfigMap, r subnet.Resolution) *v1.ConfigMap {
	if m.Data == nil {
		m.Data = map[string]string{}
	}
	m.Data[config.ConfigMapKey] = string(r.Accepted)
	delete(m.Data, config.SubnetsKey)
	if states := r.Stored(); states != "" {
		m.Data[config.SubnetsKey] = states
	}
	delete(m.Annotations, config.AnnotationRefused)
	if f.massChangeHash != "" {
		if m.Annotations == nil {
			m.Annotations = map[string]string{}
		}
		m.Annotations[config.AnnotationRefused] = f.massChangeHash
	}
	return m
}
