package detector

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// leaveGrace is how long an announcer that has said good-bye is not joined again. It still
	// answers while it leaves, and the process that follows it joins by itself.
	leaveGrace = 5 * time.Second

	// stablePeriod is how long nobody must have joined before all members are known.
	stablePeriod = 3 * time.Second
)

// View is what the detector's state means for the election at one moment. The caller must not change
// what the Links of a member hold.
type View struct {
	// Members are the Present and the Held, sorted by name, this node included. This node
	// is Away until it ends being passive, if its machine was held.
	Members []plan.Member

	Absent []plan.Absence // of the former members, sorted by name

	// Left names the announcers that have said good-bye and have not come back, sorted.
	Left []string

	// Returns counts how often a process came back that had been taken for dead, this one included.
	Returns int

	Isolated bool // see Detector.Isolated
	InDoubt  bool // see plan.Snapshot
	Holdable bool // there are other members, and all of them could hold this machine
	Arrival  plan.Arrival
	Gossip   plan.GossipTimes

	Answered time.Time // when the last ping was sent that a member answered
}

// View returns the members as they are now.
func (d *Detector) View(now time.Time) View {
	v := View{
		Members:  make([]plan.Member, 0, len(d.members)+1),
		Returns:  d.returns,
		Isolated: d.Isolated(now),
		InDoubt:  d.inDoubt(now),
		Holdable: d.allWatchMachines() && slices.ContainsFunc(d.members, (*member).live),
		Answered: d.self.lastAnswered,
		Gossip:   d.gossipTimes(),
		Arrival: plan.Arrival{
			Preceded: d.self.preceded,
			Resumed:  d.self.predecessor != nil && !d.self.predecessor.settling,
			Covered:  d.allWatchMachines() && d.self.covered,
			Deaths:   d.self.deaths,
		},
	}
	for _, m := range d.members {
		switch d.presence(m) {
		case Present:
			v.Members = append(v.Members, m.asPresent())
		case Held:
			v.Members = append(v.Members, m.machine.meta.asHeld(m.name, m.machine.links.links))
		case Absent:
			if m.process != Unknown {
				v.Absent = append(v.Absent, m.absence())
			}
		}
		if m.process == Left || (m.live() && m.meta.leaving) {
			v.Left = append(v.Left, m.name)
		}
	}

	// While this process is passive, it shows its predecessor as held, as the other members do.
	self := d.self.asMember(d.settings.Name, d.self.links.links)
	if d.self.passive && d.self.predecessor != nil {
		self = d.self.predecessor.asHeld(d.settings.Name, d.self.formerLinks)
	}
	at, _ := slices.BinarySearchFunc(v.Members, self, func(a, b plan.Member) int { return cmp.Compare(a.Name, b.Name) })
	v.Members = slices.Insert(v.Members, at, self)
	return v
}

// asPresent returns what View shows of a Present member.
func (m *member) asPresent() plan.Member {
	out := m.meta.asMember(m.name, nil)
	if links, ok := m.currentLinks(); ok {
		out.Links = links.links
	}
	out.Draining = m.meta.draining || m.meta.restarting
	out.NoEcho = m.machine != nil && m.machine.noEcho()
	return out
}

// asHeld returns what View shows of a Held member.
func (md metadata) asHeld(name string, links []plan.Link) plan.Member {
	out := md.asMember(name, links)
	out.Away = true
	return out
}

// Dead returns the machines that have lost their addresses by their silence, each with the
// time when that began. An entry stays until the node's announcer is back or its Node is
// deleted. A missing announcer alone makes none, and an isolated node returns none.
func (d *Detector) Dead(now time.Time) map[string]time.Time {
	if d.Isolated(now) {
		return nil
	}
	dead := map[string]time.Time{}
	for _, m := range d.members {
		mach := m.machine
		if mach == nil || mach.reason != machineSilent {
			continue
		}
		isBack := m.live() && mach.meta.supersededBy(m.meta)
		if !isBack {
			dead[m.name] = mach.suspectedAt
		}
	}
	return dead
}

// Metadata returns what this announcer gossips, with up to MaxPadding bytes of padding.
func (d *Detector) Metadata(padding int) []byte {
	md := d.self.metadata
	md.padding = padding
	return md.encode()
}

// Live tells whether gossip has an announcer.
func (d *Detector) Live(name string) bool {
	m := d.find(name)
	return m != nil && m.live() && !d.mayRefute(m)
}

// WasMember tells whether this process has ever met an announcer on a Node.
func (d *Detector) WasMember(name string) bool {
	m := d.find(name)
	return m != nil && m.process != Unknown
}

// Staying returns how many other announcers are live and have not said good-bye.
func (d *Detector) Staying() int { return d.count((*member).staying) }

// ToJoin returns the contacts with which this node should exchange its full state, sorted by name.
func (d *Detector) ToJoin(now time.Time, contacts map[string]netip.Addr, port uint16) []Contact {
	var out []Contact
	for name, address := range contacts {
		if name == d.settings.Name || !Usable(address) {
			continue
		}
		if d.shouldJoin(d.find(name), now) {
			out = append(out, Contact{name, netip.AddrPortFrom(address.Unmap(), port)})
		}
	}
	slices.SortFunc(out, func(a, b Contact) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// shouldJoin tells whether a contact is missing and did not just leave, has a death to refute, or has
// state that this node needs. m is nil if the contact has no record.
func (d *Detector) shouldJoin(m *member, now time.Time) bool {
	if m == nil {
		return true
	}
	if m.live() {
		return d.mayRefute(m) || d.needsStateOf(m, now)
	}
	justLeft := m.process == Left && now.Sub(m.since) < leaveGrace
	return !justLeft
}

// needsStateOf tells whether a member may hold machines that this node does not: this process is
// new, or the two were apart. Gossip packets may bring them together, and those tell of no holds.
func (d *Detector) needsStateOf(m *member, now time.Time) bool {
	justMet := func(apartUntil time.Time) bool {
		return apartUntil.After(d.lastExchange) && now.Sub(apartUntil) < rejoinPeriod
	}
	starting := d.self.passive && d.lastExchange.IsZero()
	wereApart := justMet(m.returnedAt) || justMet(d.connectivity.lastSilence)
	return m.staying() && (starting || wereApart)
}

// NameAt returns the live member at an address, or nothing.
func (d *Detector) NameAt(address netip.Addr) string {
	for _, m := range d.members {
		if m.live() && m.address.Addr() == address {
			return m.name
		}
	}
	return ""
}

// KeyIDs returns which gossip keys each other member holds. known is false while members
// are still joining.
func (d *Detector) KeyIDs(now time.Time) (ids []string, known bool) {
	for _, m := range d.members {
		if m.staying() {
			ids = append(ids, m.meta.keyIDs)
		}
	}
	return ids, now.Sub(d.lastJoin) >= stablePeriod
}
