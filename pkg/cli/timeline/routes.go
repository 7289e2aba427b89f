package timeline

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Two sources show that an address had no route. Every announcer records NoRoute from its plan, but
// a node gossips a missing session only after 10 s. Each node also records its own sessions at
// once, so shorter outages and exact times come from those entries.

const (
	// lossWindow is how long the loss of a session is certain to be missing from the gossip, and so
	// from ServiceAddress.Advertisers.
	lossWindow = 8 * time.Second

	// gossipLag is how long the gossip may contradict a node's own entry about its session.
	gossipLag = 3 * time.Second

	// startupGrace is the longest time for which a new announcer counts as having a session
	// although it has none.
	startupGrace = 3 * time.Minute
)

// routeState tracks the route to one address while the journals are merged.
type routeState struct {
	last        int                    // the index in routeMerger.out of its latest NoRoute or NoRouteEnded; -1: none
	losses      map[string]observation // by node: the recent losses of sessions that are still down
	lastSession time.Time              // the time of the latest session entry that lists the IP
}

// routeMerger has the state of withRouteOutages.
type routeMerger struct {
	out       []observation
	retracted map[int]bool // by index in out
	states    map[netip.Addr]*routeState
	sessionUp time.Time // when any session last came up
}

// withRouteOutages normalizes the BGP outages in observations that are sorted by time. The result
// has one NoRoute and one NoRouteEnded entry for each period in which an IP had no route. Other
// entries are kept.
func withRouteOutages(events []observation) (out []observation) {
	m := routeMerger{retracted: map[int]bool{}, states: map[netip.Addr]*routeState{}}
	for _, o := range events {
		switch o.Kind {
		case debugapi.NoRoute, debugapi.NoRouteEnded:
			m.addRecorded(o)
		case debugapi.SessionDown, debugapi.SessionUp:
			m.addSession(o)
		default:
			m.out = append(m.out, o)
		}
	}
	for i, o := range m.out {
		if !m.retracted[i] {
			out = append(out, o)
		}
	}
	slices.SortStableFunc(out, byTime)
	return out
}

func (m *routeMerger) state(address netip.Addr) *routeState {
	if m.states[address] == nil {
		m.states[address] = &routeState{last: -1, losses: map[string]observation{}}
	}
	return m.states[address]
}

// latest returns the latest NoRoute or NoRouteEnded of an address, which is zero if there is none.
func (m *routeMerger) latest(s *routeState) observation {
	if s.last < 0 {
		return observation{}
	}
	return m.out[s.last]
}

// change appends o, a NoRoute or NoRouteEnded entry, to the output unless the latest such entry for
// the IP is of the same kind.
func (m *routeMerger) change(s *routeState, o observation) {
	if m.latest(s).Kind != o.Kind {
		s.last = len(m.out)
		m.out = append(m.out, o)
	}
}

// addRecorded adds a NoRoute or NoRouteEnded entry from an announcer's journal to the output,
// unless a recent BGP session entry supersedes it. It joins two outages that only an announcer's
// restart separates.
func (m *routeMerger) addRecorded(o observation) {
	s := m.state(o.ip.Address)
	if o.Cause == debugapi.CauseNoSession && o.Time.Sub(s.lastSession) < gossipLag {
		return
	}
	if m.onlyAnnouncersRestarted(m.latest(s), o) {
		m.retracted[s.last] = true
		s.last = len(m.out)
		m.retracted[s.last] = true // the outage is already in the history
		m.out = append(m.out, o)
		return
	}
	m.change(s, o)
}

// onlyAnnouncersRestarted reports whether an outage has ended and begun again although no session
// came up. That happens when an announcer is restarted while its router is down.
func (m *routeMerger) onlyAnnouncersRestarted(end, next observation) bool {
	endsAndBegins := end.Kind == debugapi.NoRouteEnded && next.Kind == debugapi.NoRoute
	lacksSessions := end.Cause == debugapi.CauseNoSession && next.Cause == debugapi.CauseNoSession
	noSessionCameUp := m.sessionUp.Before(end.Time.Add(-gossipLag))
	return endsAndBegins && lacksSessions && noSessionCameUp && next.Time.Sub(end.Time) < startupGrace
}

// addSession adds a SessionDown or SessionUp entry to the output. It also adds NoRoute if the IP
// has lost its last BGP session, or NoRouteEnded if the session ends an outage.
func (m *routeMerger) addSession(o observation) {
	m.out = append(m.out, o)
	if o.Kind == debugapi.SessionUp {
		m.sessionUp = o.Time
	}
	if !o.ip.Address.IsValid() {
		return
	}
	s := m.state(o.ip.Address)
	s.lastSession = o.Time
	if o.Kind == debugapi.SessionUp {
		delete(s.losses, o.Node)
		if outage := m.latest(s); outage.Kind == debugapi.NoRoute {
			m.change(s, derived(o, debugapi.NoRouteEnded, outage.Cause))
		}
		return
	}

	s.losses[o.Node] = o
	maps.DeleteFunc(s.losses, func(_ string, loss observation) bool { return o.Time.Sub(loss.Time) > lossWindow })
	advertisers := 0
	for _, loss := range s.losses {
		advertisers = max(advertisers, loss.ip.Advertisers)
	}
	if advertisers > 0 && len(s.losses) >= advertisers {
		m.change(s, derived(o, debugapi.NoRoute, debugapi.CauseNoSession))
	}
}

// derived returns a new observation with the given kind and cause, and with the time and IP of o.
func derived(o observation, kind debugapi.Kind, cause plan.Cause) observation {
	return observation{
		Entry: debugapi.Entry{Time: o.Time, Kind: kind, Cause: cause},
		ip:    debugapi.ServiceAddress{Address: o.ip.Address, Services: o.ip.Services},
	}
}
