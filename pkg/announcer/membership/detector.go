package membership

import (
	"cmp"
	"hash/crc32"
	"net/netip"
	"slices"
	"time"
)

const (
	// watchers is how many active announcers watch each machine. An announcer also
	// watches for those that are away, up to watchAtMost machines.
	watchers    = 3
	watchAtMost = 8

	// checksAtMost is how many machines get a first request in one round: their
	// replies must fit into the socket. retriesAtMost is how many of those that
	// do not reply get another chance in one review.
	checksAtMost  = 64
	retriesAtMost = 8

	// gossipConfirms is within how many grace times gossip must confirm a death
	// or an exit. If it does not, it knows better.
	gossipConfirms = 10

	// rateLimitMemory: a firewall that swallows requests twice within this time
	// limits their rate. What it lets through is ignored for as long.
	rateLimitMemory = time.Minute
)

// Why a hold ends, for people.
const (
	machineSilent = "the machine is silent"
	nodeLeaves    = "its Node is cordoned, not Ready or leaving, or membership.standIn is 0s"
	timeIsUp      = "membership.standIn has passed"
	pathUnwell    = "its kube-proxy is unhealthy"
)

// findings are what follows from a round or a review. The watcher acts on them.
type findings struct {
	requests []netip.Addr      // to send echo requests to
	hurry    bool              // a verdict is open: the next round comes soon
	pings    []missingPeer     // whose announcers to ping
	tell     []message         // to all members
	dropped  map[string]string // members that are none any more, each with the cause
	changed  bool              // Members may show something else
}

func (f *findings) drop(m *machine, cause string) {
	if f.dropped == nil {
		f.dropped = map[string]string{}
	}
	f.dropped[m.node.Name], f.changed = cause, true
}

func (m *machine) message(k kind) message { return message{kind: k, name: m.node.Name, life: m.life} }

// round takes in the replies to the last round of echo requests, judges, and
// plans the next one. heard returns when gossip last came from an address.
func (v *view) round(replies []netip.Addr, heard func(netip.Addr) time.Time, now time.Time) findings {
	v.mu.Lock()
	defer v.mu.Unlock()
	var f findings
	v.count(replies, now, &f)
	checks := 0
	for _, m := range v.machines {
		if m.released {
			continue
		}
		if m.replies {
			v.judge(m, heard, now, &f)
		}
		if !m.checkAt.IsZero() && now.After(m.checkAt) {
			m.check, m.checkAt = true, time.Time{}
		}
		due := m.watched || m.echo.Undecided()
		if !due && m.check && checks < checksAtMost {
			due, checks = true, checks+1
		}
		f.hurry = f.hurry || m.check || m.echo.Undecided()
		if due {
			m.check = false
			m.echo.Sent()
			f.requests = append(f.requests, m.address)
		}
	}
	return f
}

// count takes in replies, and notes whether this node may be the one that is cut
// off: it is, unless most of the machines that it watches, with itself, reply.
func (v *view) count(replies []netip.Addr, now time.Time, f *findings) {
	watched, missing := 1, 0
	for _, m := range v.machines {
		if slices.Contains(replies, m.address) && !now.Before(m.ignoreUntil) {
			f.changed = f.changed || !m.replies && (m.away() || m.echo.Silent())
			m.echo.Replied()
			m.replies, m.suspectSince, m.silentSince = true, time.Time{}, time.Time{}
		}
		wasSilent := m.echo.Silent()
		m.echo.Expire()
		f.changed = f.changed || !m.replies && m.echo.Silent() != wasSilent
		if m.watched && !m.released {
			watched++
			if m.echo.Suspect() {
				missing++
			}
		}
	}
	if 2*missing >= watched {
		v.cutOffAt = now
	}
}

// judge decides about a machine that used to reply. It is dead if it is silent
// here, another member has missed it too, and its announcer answers no ping. A node
// that does not watch it began to count later: once a watcher has found it dead, it is
// enough that it is suspect here.
func (v *view) judge(m *machine, heard func(netip.Addr) time.Time, now time.Time, f *findings) {
	if !m.echo.Suspect() {
		return
	}
	connected := now.Sub(v.cutOffAt) >= gatherFor
	if first, last := mark(&m.suspectSince, now), m.echo.Silent() && mark(&m.silentSince, now); first || last {
		f.pings = append(f.pings, missingPeer{m.node.Name, addressOf(&m.node)})
		if m.watched && connected {
			f.tell = append(f.tell, m.message(kindSuspect))
		}
	}
	switch {
	case !m.echo.Silent() && (m.watched || now.Sub(m.reportedDead) >= v.fresh):
	case heard(addressOf(&m.node)).After(m.suspectSince):
		m.replies, f.changed = false, true // a firewall
		if connected && now.Sub(m.filtered) < rateLimitMemory {
			m.ignoreUntil = now.Add(rateLimitMemory)
		}
		m.filtered = now
	case v.allWatch && connected && now.Sub(m.reported) < v.fresh:
		m.died = now
		v.release(m, machineSilent, f)
		if !m.away() {
			v.queueDeathNotice(&m.node, departure{life: m.life, counter: m.counter}, now)
		}
		if m.watched {
			f.tell = append(f.tell, m.message(kindDead))
		}
	case !m.away() || now.Sub(m.suspectSince) < v.fresh: // without a witness, as slow as gossip
	case connected:
		v.release(m, machineSilent, f)
	default:
		delete(v.machines, m.node.Name) // others may hold it still, and will say so
		f.drop(m, machineSilent)
	}
}

// mark sets a time that is zero, and reports whether it was.
func mark(t *time.Time, now time.Time) bool {
	if !t.IsZero() {
		return false
	}
	*t = now
	return true
}

// release ends the hold on a machine. Its watchers tell all members, so that
// they agree. One that is wrong costs a move; two that differ cost two owners.
func (v *view) release(m *machine, cause string, f *findings) {
	if m.watched && m.away() {
		f.tell = append(f.tell, m.message(kindReleased))
	}
	if cause == machineSilent {
		m.silenced, f.changed = m.suspectSince, true
	}
	if v.holds(m) || !m.away() {
		f.drop(m, cause)
	}
	m.released = true
}

// review does what needs no haste: it ends holds, chooses the machines to watch
// and has those checked that are away or do not reply. limits says, by name, for
// how long each machine may be held. It returns the watched machines.
func (v *view) review(limits map[string]time.Duration, now time.Time) ([]machine, findings) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.trackMachines(now)
	f := findings{tell: v.missed}
	v.missed = nil
	retries := 0
	for name, m := range v.machines {
		limit, known := limits[name]
		if m.away() && !m.released {
			v.reviewHold(m, limit, now, &f)
		}
		f.changed = f.changed || m.away() && m.barred != (limit == 0)
		m.barred = limit == 0
		if !m.exited.IsZero() && now.Sub(m.exited) > gossipConfirms*v.fresh {
			m.exited, f.changed = time.Time{}, true
		}
		refuted := !m.away() && !m.died.IsZero() && now.Sub(m.died) > gossipConfirms*v.fresh
		if refuted || m.away() && (!known || !m.replies && m.echo.Silent()) {
			delete(v.machines, name)
			f.changed = true
		}
		if m.echo.Silent() && !m.released && retries < retriesAtMost { // by the order of a map: each has its turn
			m.check, retries = true, retries+1
		}
	}
	return v.chooseWatched(), f
}

func (v *view) reviewHold(m *machine, limit time.Duration, now time.Time, f *findings) {
	switch {
	case limit == 0 || !v.allWatch:
		v.release(m, nodeLeaves, f)
	case now.Sub(m.awaySince) >= limit:
		v.release(m, timeIsUp, f)
	default:
		m.check = true
	}
}

// chooseWatched watches the machines that follow this one on a ring of hashed
// names. So the packets per node do not grow with the cluster, and a rack with
// consecutive names does not watch only itself.
func (v *view) chooseWatched() []machine {
	type place struct {
		*machine
		distance uint32
	}
	var ring []place
	for name, m := range v.machines {
		m.watched = false
		if !m.released && (m.replies || !m.echo.Silent()) {
			ring = append(ring, place{m, crc32.ChecksumIEEE([]byte(name)) - crc32.ChecksumIEEE([]byte(v.name))})
		}
	}
	slices.SortFunc(ring, func(a, b place) int {
		return cmp.Or(cmp.Compare(a.distance, b.distance), cmp.Compare(a.node.Name, b.node.Name))
	})
	var watched []machine
	for i, active := 0, 0; i < min(len(ring), watchAtMost) && active < watchers; i++ {
		ring[i].watched = true
		watched = append(watched, *ring[i].machine)
		if !ring[i].away() {
			active++
		}
	}
	return watched
}
