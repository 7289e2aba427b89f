package status

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// reminderInterval is the interval at which a Warning event is repeated. The API server keeps
	// events for an hour.
	reminderInterval = 45 * time.Minute
	// inheritedReminderDelay is the delay before the first reminder if another process sent the
	// last Warning, which may already be reminderInterval old.
	inheritedReminderDelay = 10 * time.Minute
)

// firstWarned returns the assumed time of the last Warning for a Service whose failure is not
// tracked yet. That is now if this process wrote the observed condition. Otherwise the time is
// backdated, so that the first reminder follows after inheritedReminderDelay.
func (c *Conditions) firstWarned(key string, observed Condition, now time.Time) time.Time {
	if c.written[key].Condition == observed {
		return now
	}
	return now.Add(inheritedReminderDelay - reminderInterval)
}

// remind repeats the Warning event for Service key if its condition is still False and
// reminderInterval has passed since last. It skips Services without an allocated address, which the
// controller handles.
func (c *Conditions) remind(key string, observed Condition, last, now time.Time) {
	if observed.Status != metav1.ConditionFalse || observed.Reason == string(plan.NotAllocated) {
		return
	}
	if now.Sub(last) >= reminderInterval {
		c.o.Warn(key, observed.Reason, observed.Message)
		last = now
	}
	c.warned[key] = last
}

// warnAgain emits a Warning event on service, unless text is empty or the same text was emitted
// within reminderInterval. warned is c.warned from the previous pass.
func (c *Conditions) warnAgain(service, reason, text string, warned map[string]time.Time, now time.Time) {
	if text == "" {
		return
	}
	key := service + " " + text
	c.warned[key] = warned[key]
	if now.Sub(warned[key]) >= reminderInterval {
		c.o.Warn(service, reason, text)
		c.warned[key] = now
	}
}
