package membership

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/echo"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Gossip watches processes, echo requests watch machines. Where both agree, or a
// machine has never replied, gossip decides. Where they differ:
//
//	announcer  machine  the member
//	gone       replies  is held: it stays a member, marked Away
//	live       silent   is dropped at once, unless its announcer answers a ping

// machine is a node whose announcer is active, or was when it was last heard of.
type machine struct {
	node     memberlist.Node
	metadata       // the last that the active announcer said
	table    table // seq 0: none told

	address netip.Addr // for echo requests
	echo    echo.Target
	replies bool      // to echo requests, so its silence means something
	watched bool      // it gets a request in every round
	check   bool      // it gets one in the next round
	checkAt time.Time // it gets one in the first round after that; zero: none is due

	suspectSince time.Time // zero: it is not suspect
	silentSince  time.Time // zero: it is not silent
	reported     time.Time // when another member last found it suspect
	reportedDead time.Time // when a watcher last found it dead
	filtered     time.Time // when it was last silent while its announcer was not
	ignoreUntil  time.Time // its replies do not count before

	barred    bool      // its Node, or the configuration, allows no hold
	awaySince time.Time // zero: gossip has its announcer as active
	exited    time.Time // when its lifeline broke, before gossip knows; zero: it has not
	died      time.Time // when it was found dead, before gossip knows; zero: it was not
	silenced  time.Time // when its silence ended its membership or its hold
	released  bool      // it is held no more, until its announcer is back
}

func (m *machine) away() bool { return !m.awaySince.IsZero() }

// precedes tells whether d is of a later life than the one that m stands for.
func (m *machine) precedes(d metadata) bool { return d.life != m.life || d.counter > m.counter }

// active tells whether an announcer answers for its addresses.
func (d metadata) active() bool { return !d.passive && !d.leaving && !d.restarting }

// trackMachines makes the machines follow the gossip. The mutex is held.
func (v *view) trackMachines(now time.Time) {
	v.allWatch = v.self.watches
	if !v.self.watches {
		return
	}
	for name, p := range v.live {
		v.allWatch = v.allWatch && (p.watches || p.leaving)
		if p.watches && p.active() {
			v.trackActive(name, p)
		}
	}
	for name, m := range v.machines {
		p, live := v.live[name]
		switch {
		case live && !p.watches:
			delete(v.machines, name)
		case live && p.active():
		case !m.away():
			m.awaySince, m.check, m.restarting, m.exited = now, true, p.restarting, time.Time{}
			saidGoodBye := live && p.leaving && !p.restarting
			m.released = m.released || m.draining || saidGoodBye
		}
	}
}

func (v *view) trackActive(name string, p peer) {
	m := v.machines[name]
	if m == nil || m.released && (m.died.IsZero() || m.precedes(p.metadata)) {
		m = &machine{barred: true} // until the next review
		v.machines[name] = m
		delete(v.deathNotices, name)
	}
	if p.life != m.life {
		m.exited = time.Time{}
	}
	m.node, m.metadata, m.awaySince = p.node, p.metadata, time.Time{}
	if t, ok := v.linkTables.get(name, p.life); ok {
		m.table = t
	}
	v.aim(m)
}

// aim chooses where a machine gets its echo requests: on the link that its
// addresses are on if this node is there too, else where it gossips.
func (v *view) aim(m *machine) {
	address := addressOf(&m.node)
	if slices.ContainsFunc(v.own.links, func(l plan.Link) bool {
		return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(m.echoAddress) })
	}) {
		address = m.echoAddress
	}
	if address != m.address {
		m.address, m.echo, m.check = address, echo.Target{}, true
		m.replies = m.replies && m.away() // a hold ends by silence, not for want of news
	}
}

// holds tells whether a machine stays a member without its announcer. Nil does not.
func (v *view) holds(m *machine) bool {
	return m != nil && v.allWatch && m.replies && !m.released && !m.barred && m.table.seq > 0
}

// members returns what Members shows.
func (v *view) members() []plan.Member {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.trackMachines(time.Now())
	self := v.self.member(v.name, v.own.links)
	if v.self.passive && v.predecessor != nil {
		self = v.predecessor.member(v.name, nil)
		self.Away = true
	}
	out := append(make([]plan.Member, 0, len(v.live)+1), self)
	add := func(name string) {
		if member, ok := v.member(name); ok {
			out = append(out, member)
		}
	}
	for name := range v.live {
		add(name)
	}
	for name := range v.machines {
		if _, live := v.live[name]; !live {
			add(name)
		}
	}
	slices.SortFunc(out, func(a, b plan.Member) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// member returns what Members shows of another node, and whether it shows it.
func (v *view) member(name string) (plan.Member, bool) {
	p, live := v.live[name]
	m := v.machines[name]
	switch {
	case v.holds(m) && (m.away() || !m.exited.IsZero()):
		member := m.member(name, m.table.links)
		member.Away = true
		return member, true
	case !live || p.leaving || m != nil && !m.died.IsZero() && !m.precedes(p.metadata):
		return plan.Member{}, false
	}
	member := p.member(name, nil)
	if t, ok := v.linkTables.get(name, p.life); ok {
		member.Links = t.links
	}
	member.Draining = p.draining || p.restarting
	member.NoEcho = m != nil && !m.replies && m.echo.Silent()
	return member, true
}

// noteMachine takes in what a member says of a machine. It reports whether that
// is news to act on now.
func (v *view) noteMachine(msg message, now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	m := v.machines[msg.name]
	if m == nil || m.life != msg.life || m.released {
		return false
	}
	switch msg.kind {
	case kindSuspect:
		m.reported = now
		if !m.watched && !v.backupFor[msg.name] {
			mark(&m.checkAt, now.Add(v.fresh/2)) // unless a watcher finds it dead before
			return false
		}
		m.check = true
	case kindDead:
		m.reported, m.reportedDead, m.check = now, now, true
	case kindExited:
		if !m.away() {
			m.exited = now
		}
	case kindReleased:
		v.trackMachines(now)
		m.released = m.away()
	}
	return true
}

// dead returns what Dead shows.
func (v *view) dead() map[string]time.Time {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.trackMachines(time.Now())
	dead := map[string]time.Time{}
	for name, m := range v.machines {
		if p, live := v.live[name]; !m.silenced.IsZero() && !(live && m.precedes(p.metadata)) {
			dead[name] = m.silenced
		}
	}
	return dead
}

// Coverage is what the other members do for this machine.
type Coverage struct {
	Possible bool // there are others, and all of them watch machines
	Granted  bool // they have said that they would hold it
	Resumed  bool // they held it when this process started, and it had settled
}

func (v *view) coverage() Coverage {
	v.mu.Lock()
	defer v.mu.Unlock()
	return Coverage{
		Possible: v.allWatch && len(v.live) > 0,
		Granted:  v.allWatch && v.covered,
		Resumed:  v.predecessor != nil && !v.predecessor.settling,
	}
}
