package watchdog

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// fieldManager identifies this package's writes in a Service's managedFields.
const fieldManager = "ccm-baremetal-watchdog"

// markNext sets the NoAnnouncer condition on the next Service, if the outage has lasted long
// enough. It returns how long to wait before the next call.
func (w *Watchdog) markNext(ctx context.Context) (time.Duration, error) {
	if w.timeUntilDue(time.Now()) > 0 {
		return 0, nil
	}
	if len(w.pending) == 0 {
		w.pending = w.unmarked()
	}
	if len(w.pending) == 0 {
		return scanInterval, nil
	}
	if !w.loggedOutage {
		w.loggedOutage = true
		w.o.Log.Warn("no announcer has been ready for a minute, marking services NoAnnouncer", "daemonset", config.AnnouncerName, "services", len(w.pending))
	}
	svc := w.pending[0]
	w.pending = w.pending[1:]
	rest := writeInterval
	if len(w.pending) == 0 {
		rest = scanInterval // give the informer time to see the write
	}
	return rest, w.writeCondition(ctx, svc)
}

// unmarked returns the Services that lack the NoAnnouncer condition and have not been given it
// during this outage.
func (w *Watchdog) unmarked() []*v1.Service {
	var out []*v1.Service
	for _, svc := range w.o.Services() {
		if !w.marked[svc.UID] && !hasCondition(svc, w.condition()) {
			out = append(out, svc)
		}
	}
	return out
}

// condition returns the Announced condition, with reason NoAnnouncer, that Services get during an
// outage.
func (w *Watchdog) condition() metav1.Condition {
	return metav1.Condition{
		Type:   config.ConditionAnnounced,
		Status: metav1.ConditionUnknown,
		Reason: config.NoAnnouncer,
		Message: fmt.Sprintf("no announcer has been ready for a minute, so the addresses are probably unreachable; to see why, run kubectl --namespace %s describe daemonset %s, and describe its pods",
			w.o.Namespace, config.AnnouncerName),
	}
}

func hasCondition(svc *v1.Service, want metav1.Condition) bool {
	c := announced(svc)
	return c != nil && c.Status == want.Status && c.Reason == want.Reason && c.Message == want.Message
}

func announced(svc *v1.Service) *metav1.Condition {
	return meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAnnounced)
}

// writeCondition sets the NoAnnouncer condition on svc. After a conflict, the next scan retries the
// Service. A rejected write is logged and not retried. Any other error is returned, because it
// suggests that the DaemonSet watch is broken too.
func (w *Watchdog) writeCondition(ctx context.Context, svc *v1.Service) error {
	body, err := patch(svc, w.condition(), time.Now())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, config.StatusWriteTimeout)
	defer cancel()
	_, err = w.o.Client.CoreV1().Services(svc.Namespace).Patch(ctx, svc.Name, types.StrategicMergePatchType, body,
		metav1.PatchOptions{FieldManager: fieldManager}, "status")
	switch {
	case err == nil:
		w.marked[svc.UID] = true
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		w.marked[svc.UID] = true
		w.o.Log.Warn("cannot mark the service NoAnnouncer", "service", svc.Namespace+"/"+svc.Name, "err", err)
	default:
		return fmt.Errorf("write the condition of service %s/%s: %w", svc.Namespace, svc.Name, err)
	}
	return nil
}

// patch returns a strategic merge patch for the status subresource that sets only the condition
// want. It carries the resourceVersion, so it never overwrites a newer write by an announcer.
func patch(svc *v1.Service, want metav1.Condition, now time.Time) ([]byte, error) {
	want.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	if was := announced(svc); was != nil && was.Status == want.Status {
		want.LastTransitionTime = was.LastTransitionTime
	}
	out, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": svc.UID, "resourceVersion": svc.ResourceVersion},
		"status":   map[string]any{"conditions": []any{want}},
	})
	if err != nil {
		return nil, fmt.Errorf("build the patch of service %s/%s: %w", svc.Namespace, svc.Name, err)
	}
	return out, nil
}
