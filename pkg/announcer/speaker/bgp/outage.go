package bgp

import (
	"cmp"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// outageThreshold is how long a node must have had no session before it reports that. A
	// session that is reset is usually back sooner.
	outageThreshold = 10 * time.Second

	// frrK8sLag is how far the session state reported by frr-k8s may lag behind.
	frrK8sLag = 2 * time.Minute
)

// Outage decides when a node gossips that it has lost BGP sessions. A session in an unknown state
// counts as up. Outage reads no clock, and its zero value is ready to use.
//
// Step returns the flag NoSession, which means that no router has the node's routes. The flag can
// make a drained node keep a route, and never withdraws one. Lost applies the same timers to each peer
// and family, also counts a stuck session that runs no wanted route, and affects only reports.
type Outage struct {
	from time.Time // when an outage is reported unless a session comes up first; zero if no session is desired

	lostFrom map[plan.PeerFamily]time.Time // likewise, for each family of each desired session
}

// Step updates o from the desired peerings and the current session states. It reports whether there
// is an outage: the node should have sessions, but no router has had its routes for
// outageThreshold.
func (o *Outage) Step(now time.Time, want []plan.Peering, sessions []Session) bool {
	first, wanted := o.from.IsZero(), false
	lostFrom := map[plan.PeerFamily]time.Time{}
	for _, w := range want {
		if w.Leaving != "" {
			continue
		}
		wanted = true
		var s Session
		if i := slices.IndexFunc(sessions, func(s Session) bool { return s.Peer == w.Peer.Name }); i >= 0 {
			s = sessions[i]
		}
		o.from = later(o.from, reportTime(now, w, s, carries(s, w), first))
		for _, family := range w.Peer.Families {
			key := plan.PeerFamily{Peer: w.Peer.Name, Family: family}
			from, known := o.lostFrom[key]
			lostFrom[key] = later(from, reportTime(now, w, s, delivers(s, family), !known))
		}
	}
	o.lostFrom = lostFrom
	if !wanted {
		o.from = time.Time{}
	}
	return wanted && !now.Before(o.from)
}

// Lost returns the families of the desired sessions whose routes the router has not had for
// outageThreshold, sorted by peer and family. now must be the time of the last Step.
func (o *Outage) Lost(now time.Time) (lost []plan.PeerFamily) {
	for key, from := range o.lostFrom {
		if !now.Before(from) {
			lost = append(lost, key)
		}
	}
	slices.SortFunc(lost, func(a, b plan.PeerFamily) int {
		return cmp.Or(cmp.Compare(a.Peer, b.Peer), cmp.Compare(a.Family, b.Family))
	})
	return lost
}

// carries reports whether the established session s supports the address family of at least one
// route in w. If w has no routes, any of the peer's families is enough.
func carries(s Session, w plan.Peering) bool {
	carried := func(f config.Family) bool { return s.OmittedFamilies[f] == "" }
	if len(w.Routes) == 0 {
		return slices.ContainsFunc(w.Peer.Families, carried)
	}
	return slices.ContainsFunc(w.Routes, func(r plan.Route) bool { return carried(config.FamilyOf(r.Prefix.Addr())) })
}

// delivers reports whether the established session s can bring routes of family to the router. A
// stuck session still can while FRR runs one of the wanted routes.
func delivers(s Session, family config.Family) bool {
	stuckWithoutRoutes := s.Stuck != "" && slices.Contains(s.NotRunning, family)
	return s.OmittedFamilies[family] == "" && !stuckWithoutRoutes
}

// reportTime returns the earliest time at which the loss of s, the session of w, may be reported, or
// zero if s is down now. carried is true if s, once established, carries the routes in question. isNew
// is true if they were not desired before.
//
// The result includes the time for which the router retains routes under an explicitly configured
// graceful restart. The implied graceful restart adds nothing: when a running announcer loses its
// session, the router itself has usually failed.
func reportTime(now time.Time, w plan.Peering, s Session, carried, isNew bool) time.Time {
	up := (s.State == Established || s.State == Leaving) && carried
	mayBeUp := s.Unknown || isNew // the router may keep the routes of an earlier announcer
	if !up && !mayBeUp {
		return time.Time{}
	}
	if !up || s.Restarting {
		now = keptUntil(now, w.Peer.GracefulRestart, w.Peer.HoldTime)
	}
	if w.Backend == config.FRRK8s {
		now = now.Add(frrK8sLag)
	}
	return now.Add(outageThreshold)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
