package announcer

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// staleAfter is how long most members must have had an API server that this node lacks.
// After an outage for all, each comes back by its own backoff, and that must move nothing.
const staleAfter = 30 * time.Second

// reuniteWithin is how long members take to meet each other after a partition.
const reuniteWithin = 10 * time.Second

// staleness decides when this node knows less of the cluster than the others do. It would
// act on homes and endpoints that have changed.
type staleness struct {
	stale   bool
	served  time.Time // since when most members have had an API server; zero: they have none
	lacking time.Time // since when this node has had none; zero: it has one
	apart   time.Time // since when it has been cut off; zero: it is not
	blind   time.Time // when it had last been both cut off and without an API server for a while
}

// step tells whether the node is stale. That lasts until it has an API server again,
// whatever becomes of the others. Merged is when a member last came back that had been
// active elsewhere.
func (st *staleness) step(now time.Time, s plan.Snapshot, merged time.Time) bool {
	if s.Self.NoAPI && !st.apart.IsZero() && now.Sub(st.apart) >= plan.NoAPIAfter {
		st.blind = now
	}
	lead := apiLead(s)
	st.apart = since(st.apart, cutOff(s), now)
	st.served = since(st.served, lead > 0, now)
	st.lacking = since(st.lacking, s.Self.NoAPI, now.Add(-plan.NoAPIAfter))
	switch due := st.due(); {
	case st.lacking.IsZero():
		st.stale = false
	case !due.IsZero() && !now.Before(due):
		st.stale = true
	case now.Sub(st.blind) < reuniteWithin && now.Sub(merged) < reuniteWithin:
		// It cannot know what was written while it was cut off. A majority changes homes
		// within seconds, a half only once Kubernetes has given this node up.
		st.stale = st.stale || lead > 0 || lead == 0 && now.Sub(st.lacking) >= staleAfter
	}
	return st.stale
}

// due returns when time alone makes the node stale. Zero means never.
func (st *staleness) due() time.Time {
	switch {
	case st.served.IsZero() || st.lacking.IsZero():
		return time.Time{}
	case st.served.After(st.lacking):
		return st.served.Add(staleAfter)
	}
	return st.lacking.Add(staleAfter)
}

// missesChanges tells whether this node lacks an API server that half of the members have. It
// must not end settling then: it would take addresses whose homes have changed.
func missesChanges(s plan.Snapshot) bool { return s.Self.NoAPI && apiLead(s) >= 0 }

// apiLead returns how many more members have an API server than lack one. Those that are
// away do not count: they have not said so since.
func apiLead(s plan.Snapshot) int {
	lead := 0
	for i := range s.Members {
		switch m := &s.Members[i]; {
		case m.Away:
		case m.NoAPI || m.Name == s.Node && s.Self.NoAPI:
			lead--
		default:
			lead++
		}
	}
	return lead
}

// since returns when something began: as before if it still holds, and zero if it does not.
func since(before time.Time, holds bool, now time.Time) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case before.IsZero():
		return now
	}
	return before
}
