package service

import (
	"context"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// A write is a pending status patch, with the events to emit once it succeeds.
type write struct {
	svc    *v1.Service
	want   status
	patch  []byte
	events []event

	warning *event // repeated while the Service's problem persists; nil if there is none

	reassigned bool // caused by onMismatch: reassign, so it must wait for its turn
}

// decideAll processes queued keys one at a time and passes the resulting patches to the writers,
// until the queue shuts down. It is the only goroutine that allocates, so decisions are ordered.
//
// A batch consists of the keys that are queued when the previous batch ends. After each batch,
// decideAll queues the waiting Services whose decision has changed.
//
// A new configuration overtakes the queued keys, because it may undo the edit that queued them.
// Edited external IPs overtake only the next batch. That is early enough for every Service that was
// created after the edit, and a tenant who keeps editing cannot cause a resync for each key.
func (c *Controller) decideAll(ctx context.Context) {
	defer close(c.writes)
	left := 0 // keys left in this batch
	for {
		key, shutdown := c.queue.Get()
		if shutdown {
			return
		}
		select {
		case <-c.edited:
			c.resync(time.Now())
		default:
		}
		if left == 0 {
			left = 1 + c.queue.Len()
			if c.relisted.Load() && key != resyncKey {
				c.resync(time.Now())
			}
		}
		w := c.processKey(key, time.Now())
		left--
		if left == 0 {
			c.wake(time.Now())
		}
		if w == nil {
			c.queue.Done(key)
			continue
		}
		select {
		case c.writes <- *w: // the writer calls Done
			c.sent.add(*w)
		case <-c.edited:
			c.queue.Add(key)
			c.queue.Done(key)
			c.resync(time.Now())
		case <-ctx.Done():
			c.queue.Done(key)
		}
	}
}

// wake queues the waiting Services whose decision has changed, and schedules another batch for the
// time when a deleted Service's IP becomes available.
func (c *Controller) wake(now time.Time) {
	if next := c.balancer.EndHolds(now); next > 0 {
		c.queue.AddAfter(wakeKey, next)
	}
	for _, waiting := range c.balancer.Wake() {
		c.queue.Add(waiting)
	}
}

// processKey handles one queue key: a resync, a deleted Service or a Service to reconcile. It
// returns the write to send, or nil.
func (c *Controller) processKey(key ipam.Key, now time.Time) *write {
	switch key {
	case wakeKey:
		return nil
	case resyncKey:
		c.resync(now)
		return nil
	}
	svc := c.latest.get(key)
	if svc == nil {
		c.balancer.Forget(key, now)
		c.homes.Release(string(key))
		c.repairBackoff.forget(key)
		c.reassignLimiter.forget(key)
		c.waitingSince.take(key)
		c.writeWarnings.forget(key)
		c.serviceWarnings.forget(key)
		delete(c.assumptions, key)
		delete(c.sent, key)
		c.takeRefused(key)
		c.queue.Forget(key)
		return nil
	}
	c.waitingSince.start(svc, now) // a resync can find a Service before its event is handled
	if c.balancer.Observe(svc, now) {
		c.queue.Add(resyncKey) // a Service may be waiting for its turn to move to that IP
	}
	if c.takeRefused(key) {
		delete(c.sent, key)
		c.balancer.Revert(svc, now)
		c.queue.AddRateLimited(key)
		return nil
	}
	return c.reconcile(svc, now)
}

// reconcile computes the desired status of svc and returns the write to send. It returns nil if the
// status is up to date, which is the usual case, or if the write is delayed and svc has been
// requeued.
func (c *Controller) reconcile(svc *v1.Service, now time.Time) *write {
	key := balancer.KeyOf(svc)
	w, stays := c.decide(svc, now)
	var err error
	if w.patch, err = patch(svc, w.want); err != nil {
		c.log.Error("cannot build the status patch", "service", key, "err", err)
		return nil
	}
	// An IP is released only after the write that takes it out of the status. The condition alone
	// counts too: if the Service became ours again, it would claim the IP.
	removesIngress := w.patch != nil && balancer.Allocated(svc) != nil && len(balancer.IngressIPs(svc)) > 0
	stillListed := removesIngress || len(balancer.Given(svc)) > 0
	if !stays && !stillListed {
		c.balancer.Release(key, now)
	}
	if !w.reassigned {
		c.reassignLimiter.forget(key)
	}
	if w.patch == nil {
		delete(c.sent, key)
		c.queue.Forget(key)
		c.writeWarnings.forget(key)
		c.repairBackoff.accepted(key, w.want.String())
		c.repeatWarning(w, now)
		return nil
	}
	if pause := c.writeDelay(key, w, now); pause > 0 {
		c.queue.AddAfter(key, pause)
		return nil
	}
	// An external IP that appears from here on is reported on its own Service.
	w.events = append(w.events, externalConflicts(svc, w.newAddresses(), c.serviceInformer.GetIndexer())...)
	return &w
}

// repeatWarning emits the warning about a lasting problem again. Events expire
// after an hour, and kubectl describe would then show nothing.
func (c *Controller) repeatWarning(w write, now time.Time) {
	key := balancer.KeyOf(w.svc)
	if w.warning == nil {
		c.serviceWarnings.forget(key)
		return
	}
	due, next := c.serviceWarnings.repeatDue(key, w.warning.reason, w.want.condition.LastTransitionTime.Time, now)
	if due {
		c.emit(w.svc, []event{*w.warning})
	}
	c.queue.AddAfter(key, next)
}

// writeDelay returns how long to delay w. Writes are rate-limited if they reassign an IP because of
// onMismatch, or repeat a status that another writer has undone.
func (c *Controller) writeDelay(key ipam.Key, w write, now time.Time) time.Duration {
	pause := c.repairBackoff.delay(key, w.want.String(), now)
	if w.reassigned {
		c.mu.Lock()
		interval := c.config.Services.ReassignInterval
		c.mu.Unlock()
		pause = max(pause, c.reassignLimiter.delay(key, interval, now))
	}
	return pause
}

// decide returns the desired status and events for svc, as a write without its patch. stays is
// false if the Service's allocation should be released.
func (c *Controller) decide(svc *v1.Service, now time.Time) (w write, stays bool) {
	key := balancer.KeyOf(svc)
	managed, err := c.balancer.Manages(svc)
	if err != nil {
		panic(fmt.Sprintf("decide about %s before restore: %v", key, err))
	}
	leaving := svc.DeletionTimestamp != nil
	if leaving || !managed {
		c.homes.Release(string(key))
	}
	switch {
	case leaving && managed:
		// The Service may have been deleted before we first saw it, so its condition cannot decide
		// whose finalizer this is.
		if d, foreign := c.balancer.Foreign(svc); foreign && balancer.HasFinalizer(svc) {
			return write{svc: svc, want: grantedStatus(svc, d, now)}, false
		}
		return write{svc: svc, want: deletingStatus(svc)}, c.balancer.Assigned(key) != nil
	case leaving:
		return write{svc: svc, want: currentStatus(svc)}, true
	case !managed:
		c.waitingSince.take(key)
		want := unmanagedStatus(svc, append(balancer.Given(svc), c.balancer.Assigned(key)...))
		return write{svc: svc, want: want, events: releasedEvents(svc)}, false
	}
	answer, err := c.balancer.Decide(svc, now)
	if err != nil {
		panic(fmt.Sprintf("decide about %s before restore: %v", key, err))
	}
	c.counts.decided(answer.Reason)
	want := grantedStatus(svc, answer, now)
	want.condition.Message = condition.MarkUnannounced(want.condition.Message, c.unannounced(svc, now))
	want.placed = c.place(svc, answer.Decision, now)
	c.setAnnouncedByOthers(svc, answer, &want, now)
	if answer.PartsAt.After(now) {
		c.queue.AddAfter(key, answer.PartsAt.Sub(now))
	}
	return write{svc: svc, want: want, events: eventsFor(svc, want, answer), warning: warningOf(answer), reassigned: answer.Reassigned}, true
}

// takeRefused reports whether the API server rejected the last write for a Service, and clears that
// flag.
func (c *Controller) takeRefused(key ipam.Key) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, refused := c.refused[key]
	delete(c.refused, key)
	return refused
}
