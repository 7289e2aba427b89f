package status

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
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

	// rehomeDelay replaces moveDelay when an address's home starts or stops being reported as
	// unsuitable. It is short, because the controller must make the new owner the home before the
	// old home returns.
	rehomeDelay = 250 * time.Millisecond

	// membersStablePeriod is how long the membership must be unchanged before the condition reports
	// a home as absent, or before such a condition is overwritten. A partitioned node loses the
	// other members one by one, and meanwhile still counts a majority. It would otherwise take the
	// homes of nodes that still serve. When a partition heals, the nodes start settling one by one,
	// and the last node would get all homes.
	membersStablePeriod = 2 * time.Second

	// resumeGrace is how long a pending move may be interrupted without restarting its delay. While
	// the membership changes, the election briefly picks other owners.
	resumeGrace = time.Second
)

// pendingChange is a condition update that has not been written yet.
type pendingChange struct {
	from, want Condition
	delay      time.Duration // how long the change must be pending before it is written
	since      time.Time     // when want.Status became pending; for a move, when exactly want did
	ownedSince time.Time     // when a move to the same owners first became pending
	moved      bool          // the condition stays True, and only its message changes
	rehomes    bool          // the move makes the controller change a home, or follows such a change

	notBefore time.Time // see membersStablePeriod
}

// lapsedChange is a move that was pending until a moment ago.
type lapsedChange struct {
	pendingChange
	at time.Time
}

// pendingChange returns the update from a Service's observed condition to want, with the delay that
// applies to this kind of change.
func (in conditionInputs) pendingChange(now time.Time, observed Condition, want proposal) pendingChange {
	p := pendingChange{from: observed, want: want.Condition, delay: want.delay, since: now, ownedSince: now}
	p.moved = observed.Status == metav1.ConditionTrue && observed.Reason == want.Reason
	if p.moved {
		p.delay = moveDelay
		// A minority gives the controller time to read the majority's report.
		retracts := condition.PassesOverHome(observed.Message) && !in.confidence.InMinority()
		p.rehomes = condition.PassesOverHome(want.Message) || retracts
		if p.rehomes {
			p.delay = rehomeDelay
		}
	}
	return p
}

// correctsNoAnnouncer reports whether p replaces the reason NoAnnouncer, which another writer has only
// guessed.
func (p pendingChange) correctsNoAnnouncer() bool { return p.from.Reason == config.NoAnnouncer }

// continues reports whether next is essentially the same condition update as p, so that its delay
// need not restart.
func (p pendingChange) continues(next pendingChange) bool {
	return p.want.Status == next.want.Status && p.moved == next.moved && (!p.moved || p.want == next.want)
}

// sameOwners reports whether p and next both move the addresses to the same nodes, even if their
// messages differ otherwise.
func (p pendingChange) sameOwners(next pendingChange) bool {
	if !p.moved || !next.moved {
		return false
	}
	was, is := condition.OwnersIn(p.want.Message), condition.OwnersIn(next.want.Message)
	return len(is) > 0 && maps.EqualFunc(was, is, func(a, b condition.OwnerReport) bool { return a.Owner == b.Owner })
}

// waitsSince returns the time from which p.delay is measured.
func (p pendingChange) waitsSince() time.Time {
	if p.moved && !p.rehomes && p.ownedSince.Before(p.since) {
		return p.ownedSince
	}
	return p.since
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

// missesHome reports whether an address of svc is not on its home (assigned node) because that
// node's announcer is down, is partitioned or has only just returned.
func (in conditionInputs) missesHome(svc *plan.Service) bool {
	return slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool {
		why := in.verdict(a).HomeUnsuitable
		return why == plan.NoAnnouncer || why == plan.Passive || why == plan.Settling || why == plan.NoQuorum
	})
}

// memberStability records when the membership last changed in size, in the number of members whose
// announcer is down, or in being a minority.
type memberStability struct {
	all, away int
	minority  bool
	since     time.Time
}

func (s *memberStability) note(now time.Time, members []plan.Member, minority bool) {
	away := 0
	for i := range members {
		if members[i].Away {
			away++
		}
	}
	if s.all != len(members) || s.away != away || s.minority != minority {
		*s = memberStability{len(members), away, minority, now}
	}
}
