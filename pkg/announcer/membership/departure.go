package membership

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// A life ends when a member is taken for dead, and does not come back: whoever
// saw the end refuses it, and tells the process, until it has begun another
// one by raising its counter. So a process that was only stalled, or cut off,
// learns that its addresses have gone to others meanwhile, and settles like one
// that has crashed.

const (
	// deathNoticeEvery is how often a refused process gets a death notice. A packet
	// may be lost.
	deathNoticeEvery = 100 * time.Millisecond

	// reliableNoticeEvery is how often it is told by a connection as well: all packets to
	// it may be lost, and it is a member all the same as long as connections work.
	reliableNoticeEvery = time.Second

	// deathNoticeFor is how long that goes on after it was last heard of.
	deathNoticeFor = 10 * time.Second

	// massLossWindow is within what time losses are one event: if more than half of
	// the members are lost, it is this announcer that was cut off.
	massLossWindow = time.Second
)

// errDied refuses a life that has ended here.
var errDied = errors.New("it was taken for dead, and has not begun another life")

// deathNotice tells a process that it was declared dead.
type deathNotice struct {
	directMessage
	heard        time.Time // when it was last refused
	sent         time.Time
	sentReliably time.Time // by a connection
}

// departure remembers a process that went, to know it if it comes back.
type departure struct {
	life, counter uint64
	left          bool // it said good-bye
	at            time.Time

	// ours: it was this announcer that was cut off, or believed what was not
	// so, and does not say that the other died.
	ours bool
}

// ends tells whether a life had come to its end with a departure.
func (d departure) ends(m metadata) bool {
	return !d.left && !d.ours && m.life == d.life && m.counter <= d.counter
}

// queueDeathNotice schedules death notices for a process.
func (v *view) queueDeathNotice(n *memberlist.Node, d departure, now time.Time) {
	a := v.deathNotices[n.Name]
	a.to, a.message = *n, message{kind: kindReturned, life: d.life, counter: d.counter}
	a.heard = now
	v.deathNotices[n.Name] = a
}

// dueDeathNotices returns the death notices to send now.
func (v *view) dueDeathNotices(now time.Time) []directMessage {
	var out []directMessage
	for name, a := range v.deathNotices {
		switch {
		case now.Sub(a.heard) > deathNoticeFor:
			delete(v.deathNotices, name)
		case now.Sub(a.sent) >= deathNoticeEvery:
			a.sent = now
			if a.reliable = now.Sub(a.sentReliably) >= reliableNoticeEvery; a.reliable {
				a.sentReliably = now
			}
			v.deathNotices[name] = a
			out = append(out, a.directMessage)
		}
	}
	return out
}

// detectOwnPartition holds this node responsible for what was lost within the
// last moment, if that is more than half of all members.
func (v *view) detectOwnPartition(now time.Time) {
	recent := 0
	for _, d := range v.gone {
		if d.lostWithin(now) {
			recent++
		}
	}
	if 2*recent <= recent+len(v.live)+1 {
		return
	}
	for name, d := range v.gone {
		if d.lostWithin(now) {
			d.ours = true
			v.gone[name] = d
		}
	}
}

func (d departure) lostWithin(now time.Time) bool { return !d.left && now.Sub(d.at) <= massLossWindow }

// wasGone takes in that another member has taken this announcer for dead. It
// reports whether that is news: then another life has begun. That life begins as
// settling, or the addresses would come back for a moment before the caller says so.
func (v *view) wasGone(m message) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if m.life != v.self.life || m.counter < v.self.counter {
		return false
	}
	v.returns++
	v.self.counter = max(v.self.counter, m.counter) + 1
	v.self.settling = true
	v.self.seq++
	return true
}

// forgetDeleted forgets the departures of those that are no peers any more. A list
// without this node is not believed.
func (v *view) forgetDeleted(peers map[string]netip.Addr) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, complete := peers[v.name]; !complete {
		return
	}
	for name := range v.gone {
		if _, ok := peers[name]; !ok {
			delete(v.gone, name)
			delete(v.deathNotices, name)
		}
	}
}

// left returns what Left shows.
func (v *view) left() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	var names []string
	for name, p := range v.live {
		if p.leaving {
			names = append(names, name)
		}
	}
	for name, d := range v.gone {
		if d.left {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// founder tells whether no member that this process has met had been
// established when it met it.
func (v *view) founder() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return !v.preceded
}
