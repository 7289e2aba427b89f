package status

import (
	"context"
	"errors"
	"net/http"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Rate limits and timeouts for writing conditions.
const (
	conditionsPerSecond = 2
	conditionsBurst     = 20

	// retryInterval is how long all writes pause after an API server failure. If the API server
	// rejects the write for one Service, only that Service waits, and the wait doubles up to
	// maxRefusalBackoff.
	retryInterval     = 5 * time.Second
	maxRefusalBackoff = 5 * time.Minute
)

// refusal is the backoff of a Service whose condition the API server has refused, or failed to write.
type refusal struct {
	until time.Time
	times int
}

// Run writes the queued conditions as they become due, with a rate limit and retries, until ctx is
// cancelled.
func (c *Conditions) Run(ctx context.Context) error {
	limiter := rate.NewLimiter(conditionsPerSecond, conditionsBurst)
	apiDown := false
	for {
		key, due, found := c.next()
		wait := time.Until(due)
		failed := false
		switch {
		case !found:
			wait = time.Hour
		case wait <= 0:
			if limiter.Wait(ctx) != nil {
				return nil
			}
			err := c.write(ctx, key)
			if isRefusal(err) {
				c.backOff(key, err)
				err = nil
			}
			if apierrors.IsInternalError(err) || apierrors.IsTimeout(err) {
				c.letOthersGoFirst(key)
			}
			c.logOutage(err, apiDown)
			apiDown = err != nil
			if !apiDown {
				continue
			}
			wait = retryInterval
			failed = true
		}
		if !c.sleep(ctx, wait, failed) {
			return nil
		}
	}
}

// sleep waits for the given duration, and returns false if ctx is cancelled. A new reconcile pass
// ends the wait early, unless ignoreWake is set.
func (c *Conditions) sleep(ctx context.Context, wait time.Duration, ignoreWake bool) bool {
	wake := c.wake
	if ignoreWake {
		wake = nil
	}
	select {
	case <-ctx.Done():
		return false
	case <-wake:
	case <-time.After(wait):
	}
	return true
}

// write writes the pending condition of Service key, unless it has become obsolete. It emits a
// Warning event if the condition shows a new failure.
func (c *Conditions) write(ctx context.Context, key string) error {
	c.mu.Lock()
	p, ok := c.pending[key]
	c.mu.Unlock()
	was := c.o.Observed(key)
	if !ok || was == p.want {
		c.forget(key, p)
		return nil
	}
	// If another node has just reported the home as unsuitable, the controller must read that
	// first.
	overwritesRehome := was != p.from && !p.rehomes && condition.PassesOverHome(was.Message)
	if overwritesRehome || hidesFailure(was, p.want) {
		c.forget(key, p)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, config.StatusWriteTimeout)
	defer cancel()
	switch err := c.o.Write(ctx, key, was, p.want); {
	case apierrors.IsNotFound(err): // the Service was deleted
		c.forget(key, p)
		return nil
	case err != nil:
		return err
	}
	c.recordWrite(key, was, p)
	changed := was.Status != p.want.Status || was.Reason != p.want.Reason
	if p.want.Status == metav1.ConditionFalse && changed {
		c.o.Warn(key, p.want.Reason, p.want.Message)
	}
	return nil
}

// forget removes the pending change p for Service key, unless a different change has replaced it.
func (c *Conditions) forget(key string, p pendingChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending[key].want == p.want {
		delete(c.pending, key)
		delete(c.refused, key)
	}
}

// isRefusal reports whether err is a 4xx response that concerns only this write. Authentication
// failures, throttling and timeouts affect all writes, and do not count.
func isRefusal(err error) bool {
	var apiStatus apierrors.APIStatus
	if !errors.As(err, &apiStatus) {
		return false
	}
	switch code := apiStatus.Status().Code; code {
	case http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusTooManyRequests:
		return false
	default:
		return code >= 400 && code < 500
	}
}

// backOff delays the next write for Service key exponentially after the API server has rejected its
// condition. Other Services are not affected.
func (c *Conditions) backOff(key string, err error) {
	c.mu.Lock()
	times := c.refused[key].times
	c.refused[key] = refusal{time.Now().Add(backoff(retryInterval, maxRefusalBackoff, times)), times + 1}
	c.mu.Unlock()
	if times == 0 {
		c.o.Log.Warn("API server refused the condition Announced, will retry with backoff", "service", key, "err", err)
	}
}

// letOthersGoFirst delays the next write for Service key beyond the pause of all writes, because the
// error may come from a webhook that selects only some Services. The delay does not grow, because the
// error may also come from an outage of etcd.
func (c *Conditions) letOthersGoFirst(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refused[key] = refusal{time.Now().Add(2 * retryInterval), c.refused[key].times}
}

// recordWrite remembers a write. If the same condition was written before, another writer has
// changed it since, and the backoff grows. NoAnnouncer does not count, because the controller
// and other announcers write it only once.
func (c *Conditions) recordWrite(key string, was Condition, p pendingChange) {
	c.forget(key, p)
	c.mu.Lock()
	c.unknown.record(key, p.want, time.Now())
	if c.unknown.repeats(key, c.pending[key].want) { // a pass has queued it again meanwhile
		delete(c.pending, key)
	}
	w := c.written[key]
	again := 0
	if w.Condition == p.want && was.Reason != config.NoAnnouncer {
		again = w.rewrites + 1
	}
	c.written[key] = writtenChange{p.want, time.Now(), again}
	c.mu.Unlock()
	if again == 1 {
		c.o.Log.Warn("another writer changes the condition Announced, will rewrite it with backoff", "service", key)
	}
}

// logOutage logs when condition writes start to fail and when they recover. wasDown indicates
// whether the previous write failed.
func (c *Conditions) logOutage(err error, wasDown bool) {
	switch {
	case errors.Is(err, context.Canceled):
	case err != nil && !wasDown:
		c.o.Log.Warn("cannot write conditions, will retry", "err", err)
	case err == nil && wasDown:
		c.o.Log.Info("can write conditions again")
	}
}
