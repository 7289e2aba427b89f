package journal

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// connectTimeout is how long a session that has not been up may fail to connect before it is
// recorded as down. Routers briefly refuse connections after the announcer restarts.
const connectTimeout = 10 * time.Second

// SessionState is the state of a Session.
type SessionState int

// The states of a Session.
const (
	SessionUnknown SessionState = iota // the backend does not report the state
	SessionUp
	SessionDown
)

// Session is a BGP session that this node should have.
type Session struct {
	Peer   string
	State  SessionState
	Since  time.Time    // when it entered State
	Why    string       // why it is down
	Routes []plan.Route // the routes that it should advertise

	// LostAt and LostBecause describe the session's latest unplanned loss. It may be up again.
	LostAt      time.Time
	LostBecause string

	// RouterKeepsRoutes is true if the routes may outlive the session by a configured restart time.
	RouterKeepsRoutes bool
}

// sessionDiffer turns the states of this node's BGP sessions into entries.
type sessionDiffer struct {
	node string

	// State observed by this process.
	observed map[string]observedSession // by peer
	verdicts []plan.Verdict             // from the last pass in which this node was in contact with a majority

	// State recorded in the entries, including the entries of earlier processes.
	down         map[string]bool     // the peers whose session is down
	unadvertised map[netip.Addr]bool // the addresses that this node has lost its last session for
}

// observedSession is the history of one session.
type observedSession struct {
	wasUp        bool      // it has been up since its last recorded loss
	lostAt       time.Time // the latest Session.LostAt
	failingSince time.Time // zero unless it is down
}

func newSessionDiffer(node string) sessionDiffer {
	return sessionDiffer{node: node, down: map[string]bool{}, unadvertised: map[netip.Addr]bool{}}
}

// remember updates the sets of failed sessions and unadvertised addresses from e, a journal entry
// of this or an earlier process.
func (d *sessionDiffer) remember(e debugapi.Entry) {
	switch e.Kind {
	case debugapi.SessionDown:
		d.down[e.Peer] = true
		for _, affected := range e.Addresses {
			d.unadvertised[affected.Address] = true
		}
	case debugapi.SessionUp, debugapi.SessionRemoved:
		delete(d.down, e.Peer)
		for _, affected := range e.Addresses {
			delete(d.unadvertised, affected.Address)
		}
	}
}

// losses returns an entry for each session that has gone down since the last call.
func (d *sessionDiffer) losses(now time.Time, sessions []Session) (out []debugapi.Entry) {
	var lost, remaining []Session
	observed := make(map[string]observedSession, len(sessions))
	for _, s := range sessions {
		o := d.observed[s.Peer]
		if s.State != SessionDown {
			o.failingSince = time.Time{}
		} else if o.failingSince.IsZero() {
			o.failingSince = now
		}
		switch {
		case o.wasUp && s.LostAt.After(o.lostAt):
			lost = append(lost, s)
			o.wasUp = false
		case s.State != SessionDown:
			remaining = append(remaining, s)
		case !d.down[s.Peer] && s.Why != "" && now.Sub(o.failingSince) >= connectTimeout:
			out = append(out, debugapi.Entry{Time: o.failingSince, Kind: debugapi.SessionDown, Node: d.node, Peer: s.Peer, Detail: s.Why})
			o.wasUp = false
		}
		o.wasUp = o.wasUp || s.State == SessionUp
		o.lostAt = s.LostAt
		observed[s.Peer] = o
	}
	d.observed = observed

	// An address is listed with the last of its sessions to be lost.
	slices.SortStableFunc(lost, func(a, b Session) int { return a.LostAt.Compare(b.LostAt) })
	for i, s := range lost {
		e := debugapi.Entry{Time: s.LostAt, Kind: debugapi.SessionDown, Node: d.node, Peer: s.Peer, Detail: s.LostBecause}
		if !s.RouterKeepsRoutes {
			e.Addresses = d.addressesOnlyOn(s, slices.Concat(remaining, lost[i+1:]))
		}
		out = append(out, e)
	}
	return out
}

// addressesOnlyOn returns the addresses that s advertises, and that neither the other sessions nor
// layer 2 announce.
func (d *sessionDiffer) addressesOnlyOn(s Session, others []Session) (out []debugapi.ServiceAddress) {
	own, elsewhere := routesOf(s), routesOf(others...)
	for i := range d.verdicts {
		v := &d.verdicts[i]
		if v.Owner != "" || v.Routed == nil || !own.Contains(v.Address) || elsewhere.Contains(v.Address) {
			continue
		}
		affected := debugapi.ServiceAddress{Address: v.Address, Services: v.Services}
		for _, service := range v.Services {
			affected.Advertisers = max(affected.Advertisers, v.Advertising(service))
		}
		out = append(out, affected)
	}
	return out
}

// recoveries returns an entry for each session that is recorded as down, and is up or no longer
// wanted.
func (d *sessionDiffer) recoveries(now time.Time, sessions []Session) (out []debugapi.Entry) {
	for _, peer := range slices.Sorted(maps.Keys(d.down)) {
		i := slices.IndexFunc(sessions, func(s Session) bool { return s.Peer == peer })
		switch {
		case i < 0:
			out = append(out, debugapi.Entry{Time: now, Kind: debugapi.SessionRemoved, Node: d.node, Peer: peer})
		case sessions[i].State == SessionUp:
			s := sessions[i]
			out = append(out, debugapi.Entry{Time: cmp.Or(s.Since, now), Kind: debugapi.SessionUp, Node: d.node, Peer: peer, Addresses: d.advertisedAgainOn(s)})
		}
	}
	return out
}

// advertisedAgainOn returns the addresses that session s advertises and that an earlier entry
// recorded as having lost their last session.
func (d *sessionDiffer) advertisedAgainOn(s Session) (out []debugapi.ServiceAddress) {
	own := routesOf(s)
	for _, address := range slices.SortedFunc(maps.Keys(d.unadvertised), netip.Addr.Compare) {
		if own.Contains(address) {
			out = append(out, debugapi.ServiceAddress{Address: address, Services: plan.Outcome{Verdicts: d.verdicts}.Verdict(address).Services})
		}
	}
	return out
}

// routesOf returns the set of IPs covered by the routes of sessions.
func routesOf(sessions ...Session) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, s := range sessions {
		for _, r := range s.Routes {
			b.AddPrefix(r.Prefix)
		}
	}
	set, _ := b.IPSet() // fails only for an invalid prefix, and still has the valid ones
	return set
}
