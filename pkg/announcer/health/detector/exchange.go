package detector

import (
	"bytes"
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"time"
)

// linksRetention is how long the links of a node that is not live are kept. They may arrive before
// gossip reports the node alive.
const linksRetention = 30 * time.Second

// sharedHold says that the sender holds a machine, or would if its announcer went. Holds follow the
// links in a full exchange of state (memberlist's push/pull). From them a new process learns which
// members are away, and whether its own machine was held.
type sharedHold struct {
	name     string
	address  netip.Addr    // where the machine's announcer gossips
	meta     metadata      // the last metadata of the active announcer
	awayTime time.Duration // how long the announcer has been away, in whole seconds; 0: it is not
}

// Exchange returns the full state for another member: the links of all members, and the holds.
func (d *Detector) Exchange(now time.Time) []byte {
	var tables []linkTable
	var holds []sharedHold
	if d.self.links.seq > 0 {
		tables = append(tables, d.self.links)
	}
	for _, m := range d.members {
		if links, ok := m.currentLinks(); ok {
			tables = append(tables, links)
		}
	}
	for mach := range d.machines() {
		if !d.holds(mach) || !mach.verified() {
			continue
		}
		h := sharedHold{name: mach.contact.Name, address: mach.contact.Address.Addr(), meta: mach.meta}
		if mach.away() {
			h.awayTime = now.Sub(mach.holdSince)
			tables = append(tables, mach.links)
		}
		holds = append(holds, h)
	}
	return encodeState(tables, holds...)
}

// mergeState applies as much of another member's full state as can be read.
func (s *step) mergeState(b []byte) {
	tables, holds, err := decodeState(b)
	s.Err = err
	s.lastExchange = s.now
	for _, links := range tables {
		s.putLinks(links)
		s.excuseIfKnown(links)
	}
	s.syncAllMachines()
	if !s.settings.WatchesMachines || len(holds) == 0 {
		return
	}

	// mergeHold sets covered again if this machine is among the holds.
	wasCovered := s.self.covered
	s.self.covered = false
	for _, h := range holds {
		s.mergeHold(h, tables)
	}
	if s.self.covered != wasCovered || s.self.passive {
		s.Changed = true
	}
	s.syncAllMachines()
}

// mergeHold applies one hold of another member. A process that is starting trusts the hold, because
// it must not take the addresses of a held machine. Any other waits for a reply of the machine.
func (s *step) mergeHold(h sharedHold, tables []linkTable) {
	if h.name == s.settings.Name {
		s.mergeOwnHold(h, tables)
		return
	}
	m := s.findOrAdd(h.name)
	if m == nil {
		return
	}
	if m.machine != nil && m.machine.meta.supersededBy(h.meta) {
		forgotten := s.moveMachine(m, newerHoldShared)
		s.Changed = s.Changed || forgotten
	}
	if m.machine != nil {
		m.machine.vouchedAt = s.now
	}
	away := h.awayTime > 0
	release := message{kind: kindReleased, name: h.name, instanceID: h.meta.instanceID}
	switch mach := m.machine; {
	case mach == nil && away && s.hasFailedOver(m, h):
		s.self.pendingReleases = append(s.self.pendingReleases, release)
	case mach == nil:
		s.adoptHold(m, h, tables)
	case s.self.passive && !mach.misses.suspect():
		s.moveMachine(m, vouchedFor)
		mach.limit.Refused = ""
	case mach.released() && away: // the sender has missed the release
		s.self.pendingReleases = append(s.self.pendingReleases, release)
	case away && s.Isolated(s.now):
		// Gossip would need a second to agree, and the others already leave the addresses to this node.
		s.applyFinding(message{kind: kindExited, name: h.name, instanceID: h.meta.instanceID})
	}
}

// mergeOwnHold notes that another member holds this machine, or would. While this process is still
// passive, the hold describes the process before it.
func (s *step) mergeOwnHold(h sharedHold, tables []linkTable) {
	s.self.covered = true
	if !s.self.passive {
		return
	}
	s.self.predecessor = &h.meta
	i := slices.IndexFunc(tables, func(t linkTable) bool { return t.name == h.name })
	if i >= 0 && h.awayTime > 0 {
		s.self.formerLinks = tables[i].links
	}
}

// hasFailedOver tells whether this node has dropped a silent machine, and has been sure of its members
// for long enough to take the addresses. To hold the machine again would move them back.
func (s *step) hasFailedOver(m *member, h sharedHold) bool {
	connected := !s.self.minority && s.mostMachinesReply() && !s.Isolated(s.now)
	membersStable := s.now.Sub(s.lastJoin) >= rejoinPeriod
	dropped := !m.silentSince.IsZero() && m.meta.instanceID == h.meta.instanceID
	return connected && membersStable && dropped
}

// adoptHold creates the record of a machine that this node knows only from another member's hold.
func (s *step) adoptHold(m *member, h sharedHold, tables []linkTable) {
	mach := &machine{
		contact:   Contact{h.name, netip.AddrPortFrom(h.address, 0)},
		meta:      h.meta,
		hold:      Away,
		holdSince: s.now.Add(-h.awayTime),
	}
	for _, links := range tables {
		if links.name == h.name {
			mach.links = links
			mach.links.encoded = bytes.Clone(links.encoded) // or it would pin the whole exchange
		}
	}
	m.machine = mach
	s.chooseEchoAddress(m)
	if s.self.passive {
		s.moveMachine(m, vouchedFor)
	}
}

// currentLinks returns a member's links, and whether its live instance has published them.
func (m *member) currentLinks() (linkTable, bool) {
	return m.links, m.live() && m.links.seq > 0 && m.links.instanceID == m.meta.instanceID
}

// putLinks stores a member's links, unless newer ones are stored or the memory bound is reached.
func (s *step) putLinks(next linkTable) {
	m := s.findOrAdd(next.name)
	if m == nil {
		return
	}
	_, current := m.currentLinks()
	sameInstance := m.links.instanceID == next.instanceID
	growth := len(next.encoded) - len(m.links.encoded)
	switch {
	case sameInstance && m.links.seq >= next.seq: // not newer
	case !sameInstance && current: // another instance never replaces the links of the live one
	case s.linkBytes+growth <= maxStateBytes:
		next.encoded = bytes.Clone(next.encoded)
		next.receivedAt = s.now
		m.links = next
		s.linkBytes += growth
		_, inView := m.currentLinks()
		s.Changed = s.Changed || inView
	}
}

// dropLinks forgets a member's links. Its machine keeps its own copy.
func (d *Detector) dropLinks(m *member) {
	d.linkBytes -= len(m.links.encoded)
	m.links = linkTable{}
}

// appendHolds encodes holds, each as a chunk of its own, so that later releases can add fields.
func appendHolds(b []byte, holds []sharedHold) []byte {
	b = binary.AppendUvarint(b, uint64(len(holds)))
	for _, h := range holds {
		one := appendChunk(nil, h.name)
		one = appendChunk(one, h.address.AsSlice())
		one = appendChunk(one, h.meta.encode())
		b = appendChunk(b, binary.AppendUvarint(one, uint64(h.awayTime/time.Second)))
	}
	return b
}

// holds reads what appendHolds wrote. Releases without stand-ins write nothing.
func (r *reader) holds() []sharedHold {
	if len(r.buf) == 0 {
		return nil
	}
	var holds []sharedHold
	for range r.number(maxMembers) {
		one := reader{buf: r.chunk(maxTableBytes)}
		name := one.text(MaxName)
		address, _ := netip.AddrFromSlice(one.chunk(maxAddress))
		meta, err := decodeMetadata(one.chunk(maxMetadata))
		h := sharedHold{name, address.Unmap(), meta, time.Duration(one.number(math.MaxInt32)) * time.Second}
		if one.bad || err != nil || !Usable(h.address) {
			r.bad = true
			return nil
		}
		holds = append(holds, h)
	}
	return holds
}

// Usable tells whether gossip can be sent to an address.
func Usable(a netip.Addr) bool {
	return a.IsValid() && a.Zone() == "" && !a.IsUnspecified() && !a.IsMulticast()
}
