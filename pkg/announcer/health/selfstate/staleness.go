package selfstate

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A stale node has older API data than the other members. It would act on homes and endpoints that
// have since changed.

// staleGrace is how long this node may lack the API server while most members reach it. After a
// cluster-wide outage each node reconnects with its own backoff, and that must not move any IP.
const staleGrace = 30 * time.Second

// rejoinPeriod is how long members take to reconnect after a partition.
const rejoinPeriod = 10 * time.Second

// Reclaim describes what happened to a node's IPs while it had no carrier. After a switch reboot,
// for example, no other node has taken them, so the node has missed no decision.
type Reclaim uint8

// The values of Reclaim.
const (
	NoReclaim  Reclaim = iota // there was no recent carrier loss, or another node has taken over
	Reclaiming                // the outcome is not known yet, and the interface ranks as down
	Reclaimed                 // no other node had taken the IPs
)

// apiTimes records when this node and the other members gained or lost access to the API server.
type apiTimes struct {
	majoritySince time.Time // when a majority of members gained access; zero while no majority has it
	lackingSince  time.Time // when this node lost access; zero if it has access, or has only just lost it
	cutOffSince   time.Time // when this node was cut off from the members; zero: it is not

	// lastIsolated is the last time at which this node had been both cut off and without an API
	// server for a while. It is zero if the other members cannot have newer data.
	lastIsolated time.Time

	noUplink       bool      // this node has neither an API server nor a gateway
	uplinkReturned time.Time // when noUplink last ended; zero: it never has
}

// updateAPITimes updates the timestamps in State.api, which track the loss of the API server, the
// gateway and the other members.
func (s *step) updateAPITimes() {
	a := &s.api
	switch {
	case s.APILostAt.IsZero(), s.allLackAPI(), s.Reclaim == Reclaimed:
		a.lastIsolated = time.Time{}
	case s.lacksAPI() && s.lasted(a.cutOffSince, plan.NoAPIAfter):
		a.lastIsolated = s.now
	}
	a.cutOffSince = trueSince(a.cutOffSince, s.rejoin.connectedSince.IsZero(), s.now)
	a.majoritySince = trueSince(a.majoritySince, s.apiLead() > 0, s.now)
	// lacksAPI becomes true only after plan.NoAPIAfter, so the loss began that much earlier.
	a.lackingSince = trueSince(a.lackingSince, s.lacksAPI(), s.now.Add(-plan.NoAPIAfter))
	hadNoUplink := a.noUplink
	a.noUplink = !s.APILostAt.IsZero() && slices.ContainsFunc(s.Cluster.Links, func(l plan.Link) bool { return l.NoGateway })
	if hadNoUplink && !a.noUplink {
		a.uplinkReturned = s.now
	}
}

// staleAt returns when this node becomes stale: once it has lacked the API server for staleGrace
// while most members reached it. It returns zero if that is not the situation now.
func (a *apiTimes) staleAt() time.Time {
	switch {
	case a.majoritySince.IsZero() || a.lackingSince.IsZero():
		return time.Time{}
	case a.majoritySince.After(a.lackingSince):
		return a.majoritySince.Add(staleGrace)
	}
	return a.lackingSince.Add(staleGrace)
}

func (s *step) lacksAPI() bool   { return s.lasted(s.APILostAt, plan.NoAPIAfter) }
func (s *step) longStale() bool  { return s.lasted(s.api.staleAt(), 0) }
func (s *step) stillStale() bool { return s.foundBefore.has(isStale) && s.lacksAPI() }

// allLackAPI reports whether this node is connected to other members, none of which reaches the API
// server. The outage is then cluster-wide, so even a node that has just rejoined has missed
// nothing. Each node reconnects with its own backoff.
func (s *step) allLackAPI() bool {
	otherHasAPI := func(m plan.Member) bool {
		isOther := m.Name != s.Cluster.Node && !m.Away
		return isOther && !m.NoAPI
	}
	amongOthers := !s.rejoin.connectedSince.IsZero() && len(s.Cluster.Members) > 1
	return amongOthers && !slices.ContainsFunc(s.Cluster.Members, otherHasAPI)
}

// rejoinedStale reports whether this node has just rejoined after a partition, and still lacks the
// API server that the other members reach. It may have missed writes. That applies at once if a
// majority has access, because a majority gets IPs reassigned within seconds. With exactly half it
// applies after staleGrace, because Kubernetes must first give this node up.
func (s *step) rejoinedStale() bool {
	if s.Reclaim == Reclaiming {
		return false
	}
	justRejoined := s.now.Sub(s.api.lastIsolated) < rejoinPeriod && s.now.Sub(s.self.MergedAt) < rejoinPeriod
	if !s.lacksAPI() || !justRejoined {
		return false
	}
	lead := s.apiLead()
	halfForLong := lead == 0 && s.lasted(s.api.lackingSince, staleGrace)
	return lead > 0 || halfForLong
}

// stranded reports whether this node reaches neither its gateway nor the API server, or did not
// within the last rejoinPeriod. The API server may return before the members do, and until then the
// node must not report that their IPs need to be reassigned.
func (s *step) stranded() bool {
	return s.api.noUplink || s.now.Sub(s.api.uplinkReturned) < rejoinPeriod
}

// missesChanges reports whether this node is in hold-down (settling) and lacks the API server,
// while at least half of the members reach it. If the hold-down ended, it would take IPs that have
// since been reassigned.
func (s *step) missesChanges() bool {
	settlingWithoutAPI := s.foundBefore.has(isSettling) && s.lacksAPI()
	return settlingWithoutAPI && s.apiLead() >= 0
}

// apiLead returns the number of members that reach the API server minus the number that do not.
// Members whose announcer is down are not counted, because their state is outdated.
func (s *step) apiLead() int {
	lead := 0
	for i := range s.Cluster.Members {
		switch m := &s.Cluster.Members[i]; {
		case m.Away:
		case m.Name == s.Cluster.Node && s.lacksAPI(), m.Name != s.Cluster.Node && m.NoAPI:
			lead--
		default:
			lead++
		}
	}
	return lead
}
