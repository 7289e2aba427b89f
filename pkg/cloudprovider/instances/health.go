package instances

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Reasons of events on the accepted ConfigMap. Changing one is an API change.
const (
	reasonSourceDown = "Metal3Unavailable" // the controller cannot read the BareMetalHosts
	reasonSourceUp   = "Metal3Available"   // the controller can read the BareMetalHosts again
)

const (
	healthSampleInterval = 5 * time.Second // how often the in-memory state is sampled
	healthVerifyInterval = time.Minute     // how often an unchanged state is compared with the stored one
)

// stateAfter classifies an error from reading the BareMetalHosts as a SourceState.
func stateAfter(err error) decide.SourceState {
	switch {
	case errors.Is(err, errKubeconfig):
		return decide.SourceNoKubeconfig
	case apierrors.IsUnauthorized(err):
		return decide.SourceUnauthorized
	case apierrors.IsForbidden(err):
		return decide.SourceForbidden
	}
	return decide.SourceUnreachable
}

// health returns the state of the connection to the management cluster. It returns "" if Metal3 is
// not configured, before the first read, and between a lost session and the result of the next
// attempt.
func (m *metal3) health() decide.SourceState {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.want == nil || time.Now().Before(m.firstReadDeadline):
		return ""
	case !m.trusted:
		return m.failure
	case m.hosts.len() == 0:
		return decide.SourceEmpty
	}
	return decide.SourceAvailable
}

// publishHealth keeps the state of the Metal3 connection in an annotation on the accepted
// ConfigMap, until ctx is cancelled. The status and doctor commands read it there, because events
// expire and metrics need a token.
func (i *Instances) publishHealth(ctx context.Context) {
	var last decide.SourceState
	var verified time.Time
	tick := time.NewTicker(healthSampleInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		state := i.hosts.health()
		if state == "" || state == last && time.Since(verified) < healthVerifyInterval {
			continue
		}
		if err := i.storeHealth(ctx, state); err != nil && state != last && ctx.Err() == nil {
			i.log.Warn("cannot store the Metal3 state, will retry", "err", err, "after", healthVerifyInterval)
		}
		last, verified = state, time.Now()
	}
}

// storeHealth writes state to the annotation on the accepted ConfigMap, and emits an event for a
// failure or a recovery. It does nothing if the annotation already has that value.
func (i *Instances) storeHealth(ctx context.Context, state decide.SourceState) error {
	client := i.client.CoreV1().ConfigMaps(i.namespace)
	m, err := client.Get(ctx, config.AcceptedConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil // the configuration comes from a file, or is about to be stored again
	}
	if err != nil {
		return fmt.Errorf("get configmap %s: %w", config.AcceptedConfigMap, err)
	}
	before := decide.SourceState(m.Annotations[decide.AnnotationSource])
	if before == state {
		return nil
	}
	metav1.SetMetaDataAnnotation(&m.ObjectMeta, decide.AnnotationSource, string(state))
	_, err = client.Update(ctx, m, metav1.UpdateOptions{FieldManager: config.ControllerManager})
	if errors.Is(err, dryrun.ErrBlocked) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("update configmap %s: %w", config.AcceptedConfigMap, err)
	}
	switch seen, advice := state.Explain(); {
	case state != decide.SourceAvailable:
		i.events.Event(m, v1.EventTypeWarning, reasonSourceDown, seen+": "+advice)
	case before != "":
		i.events.Event(m, v1.EventTypeNormal, reasonSourceUp, seen)
	}
	return nil
}
