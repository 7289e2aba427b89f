package status

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Rate limits and delays for writing conditions.
const (
	conditionsPerSecond = 2
	conditionsBurst     = 20

	// startupDelay is how long writes are delayed after the first pass. Many addresses briefly have
	// a different owner after a start.
	startupDelay = 5 * time.Second

	// failureDelay is how long an address must be unannounced before the condition shows it. The
	// announcement may just be late.
	failureDelay = 3 * time.Second

	// moveDelay is how long an address must be on a different node or interface before the
	// condition shows it. Without homes, most addresses have moved back by then.
	moveDelay = 10 * time.Second

	// conflictClearDelay is how long an owner must have seen no conflict before it removes one
	// from the condition. A new owner needs up to 10 s to find the conflict again.
	conflictClearDelay = 15 * time.Second

	// unansweredGrace is how long an owner may take to start announcing an address. It may have to
	// probe first, and passes are up to half a minute apart.
	unansweredGrace = 45 * time.Second

	// reminderInterval is the interval at which a Warning event is repeated. The API server keeps
	// events for an hour.
	reminderInterval = 45 * time.Minute
	// inheritedReminderDelay is the delay before the first reminder if another process sent the
	// last Warning, which may already be reminderInterval old.
	inheritedReminderDelay = 10 * time.Minute

	// minRewriteBackoff is the wait before a condition that another writer has changed is written
	// again. It doubles each time, up to maxRewriteBackoff. A change of the members resets it.
	minRewriteBackoff = 10 * time.Second
	maxRewriteBackoff = 10 * time.Minute

	// retryInterval is how long all writes pause after an API server failure. If the API server
	// rejects the write for one Service, only that Service waits, and the wait doubles up to
	// maxRefusalBackoff.
	retryInterval     = 5 * time.Second
	maxRefusalBackoff = 5 * time.Minute

	// patchTimeout bounds one write.
	patchTimeout = 10 * time.Second
)

// ConditionOptions contains the dependencies of Conditions. All fields but Datapath are required.
type ConditionOptions struct {
	// Observed returns the cached Announced condition of a Service (namespace/name), or the zero
	// Condition if it has none.
	Observed func(service string) Condition

	// Write changes the condition of a Service from was to want.
	Write func(ctx context.Context, service string, was, want Condition) error

	// Warn emits a Warning event about an address that is not announced correctly. It is called
	// after the condition is written, and then every reminderInterval. It must not block.
	Warn func(service, reason, message string)

	// Datapath reports whether the nftables rules are in place. It is nil if they are disabled.
	Datapath func() bool

	Log *slog.Logger
}

// Conditions maintains the Announced condition of the Services for which this node is the writer.
// It debounces changes, and writes only the newest state.
type Conditions struct {
	o    ConditionOptions
	wake chan struct{}

	mu        sync.Mutex
	startedAt time.Time // time of the first pass
	members   memberStability
	pending   map[string]pendingChange // by Service
	lapsed    map[string]lapsedChange  // by Service
	written   map[string]writtenChange // the last write, by Service
	refused   map[string]refusal       // by Service; only for pending changes
	warned    map[string]time.Time     // time of the last Warning for each ongoing problem
	outages   findings                 // see Unannounced

	wroteUnknown map[string]bool // the Services that this node has set to Unknown since it last had a majority
	lastUnknown  time.Time       // when it last did that
}

// writtenChange is the last write of a Service's condition.
type writtenChange struct {
	Condition
	at       time.Time
	rewrites int // how often the same condition had to be rewritten
}

// refusal is the backoff of a Service whose condition the API server has refused.
type refusal struct {
	until time.Time
	times int
}

// NewConditions returns a condition writer. It writes nothing until Run is called.
func NewConditions(o ConditionOptions) *Conditions {
	return &Conditions{
		o: o, wake: make(chan struct{}, 1), pending: map[string]pendingChange{}, written: map[string]writtenChange{},
		refused: map[string]refusal{}, lapsed: map[string]lapsedChange{}, wroteUnknown: map[string]bool{},
	}
}

// Observe computes the desired conditions from reconcile pass p and from the speakers' current
// announcements and conflicts. It queues the changes for Run, updates the result of Unannounced,
// and repeats Warnings that are due. It ignores a failed pass, and does not block.
func (c *Conditions) Observe(p Pass, answering []plan.Announcement, conflicts []Conflict) {
	if !p.known() || p.Err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.startedAt.IsZero() {
		c.startedAt = now
	}
	// Rebuilding these maps drops the Services that were deleted or have another writer.
	before := c.pending
	warned := c.warned
	outages := c.outages
	wroteUnknown := c.wroteUnknown
	c.wroteUnknown = map[string]bool{}
	c.pending = map[string]pendingChange{}
	c.warned = map[string]time.Time{}
	c.outages = findings{}
	ours := map[string]writtenChange{}
	in := newConditionInputs(p, answering, conflicts)
	in.egress = egressNotes(p, c.o.Datapath)
	c.members.note(now, p.Snapshot.Members, in.confidence.InMinority())
	for i := range p.Snapshot.Services {
		svc := &p.Snapshot.Services[i]
		key := svc.Namespace + "/" + svc.Name
		observed := c.o.Observed(key)
		want, known := in.condition(svc, observed)
		c.outages.add(in, svc, want.Status == metav1.ConditionTrue) // also if another node writes the condition
		if wroteUnknown[key] && in.confidence.InMinority() {
			c.wroteUnknown[key] = true
			known = known && want.Status != metav1.ConditionUnknown
		}
		if !known {
			continue
		}
		if w, ok := c.written[key]; ok {
			if w.at.Before(c.members.since) {
				w.rewrites = 0 // the other writer was most likely a member that was cut off
			}
			ours[key] = w
		}
		c.remind(key, observed, cmp.Or(warned[key], c.firstWarned(key, observed, now)), now)
		if observed == want.Condition {
			c.warnOfEgress(key, in.egress[key], warned, now)
			c.warnAgain(key, reasonSubnetBoundary, in.boundaryWarning(svc), warned, now)
			c.warnAgain(key, string(plan.NextHop), in.routeNote(svc), warned, now)
			continue
		}
		p := in.pendingChange(now, observed, want)
		if in.missesHome(svc) || condition.PassesOverHome(observed.Message) {
			p.notBefore = c.members.since.Add(membersStablePeriod)
		}
		c.resume(now, key, before[key], &p)
		c.pending[key] = p
	}
	c.outages.keepOutages(now, outages)
	c.noteLapsed(now, before)
	c.written = ours
	maps.DeleteFunc(c.refused, func(key string, _ refusal) bool {
		_, waits := c.pending[key]
		return !waits
	})
	signal(c.wake)
}

// resume carries over to p the time that an equivalent earlier change for Service key has already
// waited, so that its delay does not restart. was is the change that was pending before this pass,
// or zero.
func (c *Conditions) resume(now time.Time, key string, was pendingChange, p *pendingChange) {
	switch lapsed := c.lapsed[key]; {
	case was.continues(*p):
		p.since = was.since
		p.ownedSince = was.ownedSince
	case now.Sub(lapsed.at) < resumeGrace && lapsed.continues(*p):
		p.since = lapsed.since
		p.ownedSince = lapsed.ownedSince
	case was.sameOwners(*p):
		p.ownedSince = was.ownedSince
	}
}

// noteLapsed remembers, for resumeGrace, the moves that were pending in before and no longer are.
// If such a move becomes pending again, its delay does not restart.
func (c *Conditions) noteLapsed(now time.Time, before map[string]pendingChange) {
	maps.DeleteFunc(c.lapsed, func(_ string, l lapsedChange) bool { return now.Sub(l.at) >= resumeGrace })
	for key, was := range before {
		p, waits := c.pending[key]
		moveLapsed := was.moved && (!waits || !was.continues(p))
		if moveLapsed && c.lapsed[key].at.IsZero() {
			c.lapsed[key] = lapsedChange{was, now}
		}
	}
}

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

// next returns the Service whose pending condition should be written next, and when it is due.
// Among the changes that are due, corrections of NoAnnouncer come first, then failures and other
// status changes, then moves that change a home (assigned node), then plain moves, because losing one
// node can move thousands of addresses.
func (c *Conditions) next() (key string, due time.Time, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	var first pendingChange
	for k, p := range c.pending {
		at := c.due(k, p)
		order := cmp.Or(
			later(at, now).Compare(later(due, now)), // all overdue changes count as equal
			falseFirst(first.correctsNoAnnouncer(), p.correctsNoAnnouncer()),
			falseFirst(p.moved, first.moved),
			falseFirst(first.rehomes, p.rehomes),
			at.Compare(due),
			cmp.Compare(k, key),
		)
		if !found || order < 0 {
			key = k
			due = at
			found = true
			first = p
		}
	}
	return key, due, found
}

// falseFirst is a comparison that sorts false before true.
func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// due returns the earliest time at which the pending change p for Service key may be written, after
// all delays and backoffs.
func (c *Conditions) due(key string, p pendingChange) time.Time {
	at := later(later(c.startedAt.Add(startupDelay), p.notBefore), p.waitsSince().Add(p.delay))
	if w, ok := c.written[key]; ok && w.Condition == p.want && !p.correctsNoAnnouncer() {
		at = later(at, w.at.Add(backoff(minRewriteBackoff, maxRewriteBackoff, w.rewrites)))
	}
	if p.want.Status == metav1.ConditionUnknown {
		at = later(at, c.lastUnknown.Add(unknownInterval))
	}
	return later(at, c.refused[key].until)
}

// backoff returns first doubled the given number of times, capped at last.
func backoff(first, last time.Duration, times int) time.Duration {
	return min(first<<min(times, 10), last)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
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
	overwritesFailure := p.want.Status == metav1.ConditionUnknown && was.Status != metav1.ConditionTrue
	if overwritesRehome || overwritesFailure {
		c.forget(key, p)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patchTimeout)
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

// recordWrite remembers a write. If the same condition was written before, another writer has
// changed it since, and the backoff grows. NoAnnouncer does not count, because the controller
// and other announcers write it only once.
func (c *Conditions) recordWrite(key string, was Condition, p pendingChange) {
	c.forget(key, p)
	c.mu.Lock()
	if p.want.Status == metav1.ConditionUnknown {
		c.wroteUnknown[key] = true
		c.lastUnknown = time.Now()
		if c.pending[key].want.Status == metav1.ConditionUnknown { // a pass has queued it again meanwhile
			delete(c.pending, key)
		}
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
