package service

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// maxWorkerWait is how long one write can occupy a worker. A slower write continues in the background,
// because a webhook may hang for only some Services.
const maxWorkerWait = 10 * time.Second

// An outcome classifies the result of a status write.
type outcome string

// The outcomes, as they appear in the metric. Changing one is an API change.
const (
	written     outcome = "ok"
	conflict    outcome = "conflict"    // the Service has changed meanwhile
	gone        outcome = "gone"        // the API server returned NotFound
	refused     outcome = "refused"     // RBAC forbids it, or the API server finds it invalid
	unreachable outcome = "unreachable" // the write may or may not have been applied
	blocked     outcome = "withheld"    // blocked by a dry run
)

func outcomes() []outcome {
	return []outcome{written, conflict, gone, refused, unreachable, blocked}
}

func outcomeOf(err error) outcome {
	switch {
	case err == nil:
		return written
	case errors.Is(err, dryrun.ErrBlocked):
		return blocked
	case apierrors.IsConflict(err):
		return conflict
	case apierrors.IsNotFound(err):
		return gone
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err),
		apierrors.IsMethodNotSupported(err), apierrors.IsRequestEntityTooLargeError(err):
		return refused
	}
	return unreachable
}

// writeAll is the worker loop that sends the patches from c.writes, until that channel is closed and
// the patches have finished.
func (c *Controller) writeAll(ctx context.Context) {
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	for w := range c.writes {
		finished := make(chan struct{})
		inFlight.Go(func() {
			defer close(finished)
			c.write(ctx, w)
			c.queue.Done(balancer.KeyOf(w.svc))
		})
		select {
		case <-finished:
		case <-time.After(maxWorkerWait):
		}
	}
}

// write sends one status patch, and requeues the Service if that fails.
func (c *Controller) write(ctx context.Context, w write) {
	ctx, cancel := context.WithTimeout(ctx, config.StatusWriteTimeout)
	defer cancel()
	key := balancer.KeyOf(w.svc)
	fresh, err := c.client.CoreV1().Services(w.svc.Namespace).Patch(ctx, w.svc.Name, types.StrategicMergePatchType,
		w.patch, metav1.PatchOptions{FieldManager: config.ControllerManager}, "status")
	o := outcomeOf(err)
	if o == gone && c.refresh(ctx, w.svc) {
		o = refused // the Service exists, so the 404 came from a webhook or proxy
	}
	c.counts.patch(o)
	switch o {
	case written:
		c.wrote(w, fresh)
		return
	case blocked:
		c.queue.Forget(key) // the allocation stays, as if it had been written
		return
	case conflict:
		c.refresh(ctx, w.svc)
		c.queue.AddRateLimited(key)
	case refused:
		c.refuse(key)
	case gone:
		// Only the informer decides that a Service is gone, so a wrong 404 never frees an IP.
		c.queue.AddRateLimited(key)
	case unreachable:
		c.queue.AddAfter(key, min(c.retry.When(key), maxOutageRetryDelay))
	}
	c.reportWriteError(w.svc, o, err)
}

// reportWriteError logs a failed status write, and emits an event if the write was rejected or
// keeps failing. It reports the same error at most once per warningRepeatInterval.
func (c *Controller) reportWriteError(svc *v1.Service, o outcome, err error) {
	key := balancer.KeyOf(svc)
	what, event := string(o), ""
	switch {
	case o == refused:
		what = err.Error()
		event = "the API server refuses the status of this Service: "
	case mayBeWebhook(err) && c.retry.NumRequeues(key) > 1:
		what = "failing" // the error may name another connection each time
		event = "the API server keeps failing to write the status of this Service: "
	}
	if !c.writeWarnings.allow(key, what, time.Now()) {
		return
	}
	c.log.Warn("service status write failed", "service", key, "outcome", string(o), "err", err)
	if event != "" {
		c.events.Event(svc, v1.EventTypeWarning, config.ReasonNotWritten, sanitize.Event(event+err.Error()))
	}
}

// mayBeWebhook reports whether err is an internal error or a timeout, as when an admission webhook
// is down or hangs.
func mayBeWebhook(err error) bool {
	return apierrors.IsInternalError(err) || apierrors.IsTimeout(err) || errors.Is(err, context.DeadlineExceeded)
}

// wrote handles a successful write: it caches fresh, the patched Service, emits the events, and
// updates the metrics and the repair backoff.
func (c *Controller) wrote(w write, fresh *v1.Service) {
	key := balancer.KeyOf(w.svc)
	fresh.SetManagedFields(nil)
	c.latest.put(fresh)
	c.queue.Forget(key)
	c.writeWarnings.forget(key)
	if w.want.condition == nil {
		c.queue.Add(key) // the next pass releases its IPs
	}
	for _, e := range w.events {
		if e.reason == reasonDuplicate {
			c.counts.duplicates.Add(1)
		}
	}
	c.emit(w.svc, w.events)
	c.warnEarlierHolders(w)
	if w.warning != nil && slices.Contains(w.events, *w.warning) {
		c.serviceWarnings.allow(key, w.warning.reason, time.Now()) // starts the repeat interval
	}
	c.observeAllocated(w)
	if n := c.repairBackoff.wrote(key, w.want.String(), time.Now()); n > 0 {
		c.counts.repairs.Add(1)
		if n == repairWarningThreshold {
			c.events.Event(w.svc, v1.EventTypeWarning, config.ReasonOverwritten,
				"another writer keeps changing the status of this Service; it is repaired at growing intervals")
		}
	}
	c.log.Info("service status written", "service", key, "status", w.want.String())
}

// warnEarlierHolders emits a warning on each Service in another namespace whose IP the Service in w
// has just started to share.
func (c *Controller) warnEarlierHolders(w write) {
	joiner := balancer.KeyOf(w.svc)
	for _, a := range w.newAddresses() {
		for _, key := range firstFew(c.balancer.EarlierHolders(joiner, a)) {
			if holder := c.latest.get(key); holder != nil {
				c.events.Eventf(holder, v1.EventTypeWarning, reasonJoined, "%s", joinedMessage(holder, joiner, a))
			}
		}
	}
}

// observeAllocated records the allocation latency if w gave a waiting Service its first IP.
func (c *Controller) observeAllocated(w write) {
	if w.want.condition == nil || w.want.condition.Status != metav1.ConditionTrue {
		return
	}
	if since, waited := c.waitingSince.take(balancer.KeyOf(w.svc)); waited && len(w.newAddresses()) > 0 {
		c.latency.Observe(time.Since(since).Seconds())
	}
}

// newAddresses returns the allocated IPs that w adds to the Service's ingress.
func (w write) newAddresses() []netip.Addr {
	before := balancer.IngressIPs(w.svc)
	return slices.DeleteFunc(balancer.ConfirmedBy(w.want.condition), func(a netip.Addr) bool { return slices.Contains(before, a) })
}

// refresh fetches svc from the API server and caches it, so that the next reconcile pass need not
// wait for the informer. It reports whether the Service definitely still exists with the same UID.
func (c *Controller) refresh(ctx context.Context, svc *v1.Service) bool {
	fresh, err := c.client.CoreV1().Services(svc.Namespace).Get(ctx, svc.Name, metav1.GetOptions{})
	switch {
	case err == nil:
		fresh.SetManagedFields(nil)
		c.latest.put(fresh)
		return fresh.UID == svc.UID
	case apierrors.IsForbidden(err):
		c.log.Warn("cannot get the changed service, waiting for the watch", "service", balancer.KeyOf(svc), "err", err)
	default:
		c.log.Debug("cannot get the changed service", "service", balancer.KeyOf(svc), "err", err)
	}
	return false
}

// refuse records that the API server rejected a Service's status, and requeues the Service so that
// the decideAll goroutine reverts its allocation.
func (c *Controller) refuse(key ipam.Key) {
	c.mu.Lock()
	c.refused[key] = struct{}{}
	c.mu.Unlock()
	c.queue.Add(key)
}
