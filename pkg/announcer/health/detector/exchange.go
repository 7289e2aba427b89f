package detector

import (
	"bytes"
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"time"
)

// linksRetention is how long the interface list of a node that is not live is kept. The list may
// arrive before gossip reports the node alive.
const linksRetention = 30 * time.Second

// A sharedHold names a node that the sender treats as held, or would if the node's announcer
// stopped. Holds follow the interface lists in a push/pull. A new process uses them to find out
// which announcers are down, and whether its own node was held.
type sharedHold struct {
	name     string
	address  netip.Addr    // the node's gossip address
	meta     metadata      // the last metadata of the active announcer
	awayTime time.Duration // how long the announcer has been down, in whole seconds; 0 if it is running
}

// Exchange encodes this node's state for a memberlist push/pull: the interface lists of all
// members, and the nodes that may keep their IPs without an announcer (the holds).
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
	for host := range d.hosts() {
		if !d.mayHold(host) || !host.verified() {
			continue
		}
		h := sharedHold{name: host.contact.Name, address: host.contact.Address.Addr(), meta: host.meta}
		if host.away() {
			h.awayTime = now.Sub(host.holdSince)
			tables = append(tables, host.links)
		}
		holds = append(holds, h)
	}
	return encodeState(tables, holds...)
}

// mergeState merges the push/pull state b from another member. If b is partly malformed, it applies
// the valid parts and sets s.Err.
func (s *step) mergeState(b []byte) {
	tables, holds, err := decodeState(b)
	s.Err = err
	s.lastExchange = s.now
	for _, links := range tables {
		s.putLinks(links)
		s.excuseIfKnown(links)
	}
	s.syncAllHosts()
	if !s.settings.WatchesHosts || len(holds) == 0 {
		return
	}

	// mergeHold sets covered again if this node is among the holds.
	wasCovered := s.self.covered
	s.self.covered = false
	for _, h := range holds {
		s.mergeHold(h, tables)
	}
	if s.self.covered != wasCovered || s.self.passive {
		s.Changed = true
	}
	s.syncAllHosts()
}

// mergeHold merges one hold from a push/pull: another member's statement that a node may keep its
// IPs without an announcer. tables are the interface lists from the same push/pull.
//
// A starting process trusts the hold at once, because it must not take that node's IPs. Any other
// process waits for a ping reply from the node. If the hold has already ended here, mergeHold
// queues a release message.
func (s *step) mergeHold(h sharedHold, tables []linkTable) {
	if h.name == s.settings.Name {
		s.mergeOwnHold(h, tables)
		return
	}
	m := s.findOrAdd(h.name)
	if m == nil {
		return
	}
	if m.host != nil && m.host.meta.supersededBy(h.meta) {
		forgotten := s.moveHost(m, newerHoldShared)
		s.Changed = s.Changed || forgotten
	}
	if m.host != nil {
		m.host.vouchedAt = s.now
	}
	away := h.awayTime > 0
	release := message{kind: kindReleased, name: h.name, instanceID: h.meta.instanceID}
	switch host := m.host; {
	case host == nil && away && s.hasFailedOver(m, h):
		s.self.pendingReleases = append(s.self.pendingReleases, release)
	case host == nil:
		s.adoptHold(m, h, tables)
	case s.self.passive && !host.misses.suspect():
		s.moveHost(m, vouchedFor)
		host.limit.Refused = ""
	case host.released() && away: // the sender has missed the release
		s.self.pendingReleases = append(s.self.pendingReleases, release)
	case away && s.Isolated(s.now):
		// Gossip would need a second to catch up, and the other members already rely on this node
		// to announce the IPs.
		s.applyFinding(message{kind: kindExited, name: h.name, instanceID: h.meta.instanceID})
	}
}

// mergeOwnHold records that another member lets this node keep its IPs while its announcer is down.
// While this process is still passive, h describes the previous process, whose metadata and
// interfaces are saved.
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

// hasFailedOver reports whether this node has dropped m for not answering pings, and has had a
// stable membership for long enough to take over m's IPs. Accepting another member's hold h for m
// would then move the IPs back.
func (s *step) hasFailedOver(m *member, h sharedHold) bool {
	connected := !s.self.minority && s.mostHostsReply() && !s.Isolated(s.now)
	membersStable := s.now.Sub(s.lastJoin) >= rejoinPeriod
	dropped := !m.silentSince.IsZero() && m.meta.instanceID == h.meta.instanceID
	return connected && membersStable && dropped
}

// adoptHold creates m's host record from the hold h and the interface lists that another member has
// sent. The record starts in the state for a node whose announcer is down.
func (s *step) adoptHold(m *member, h sharedHold, tables []linkTable) {
	host := &hostRecord{
		contact:   Contact{h.name, netip.AddrPortFrom(h.address, 0)},
		meta:      h.meta,
		hold:      Away,
		holdSince: s.now.Add(-h.awayTime),
	}
	for _, links := range tables {
		if links.name == h.name {
			host.links = links
			host.links.encoded = bytes.Clone(links.encoded) // avoids retaining the whole push/pull buffer
		}
	}
	m.host = host
	s.chooseEchoAddress(m)
	if s.self.passive {
		s.moveHost(m, vouchedFor)
	}
}

// currentLinks returns m's stored interface list, and whether m is live and its current process
// published that list.
func (m *member) currentLinks() (linkTable, bool) {
	return m.links, m.live() && m.links.seq > 0 && m.links.instanceID == m.meta.instanceID
}

// putLinks stores a member's interface list, unless the list is outdated or would exceed the memory
// limit.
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
	case !sameInstance && current: // only the live instance may replace its own list
	case s.linkBytes+growth <= maxStateBytes:
		next.encoded = bytes.Clone(next.encoded)
		next.receivedAt = s.now
		m.links = next
		s.linkBytes += growth
		_, inView := m.currentLinks()
		s.Changed = s.Changed || inView
	}
}

// dropLinks discards m's interface list. The host record keeps its own copy.
func (d *Detector) dropLinks(m *member) {
	d.linkBytes -= len(m.links.encoded)
	m.links = linkTable{}
}

// appendHolds appends the encoded holds to b. Each hold is length-prefixed, so that later releases
// can add fields.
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

// holds decodes the list written by appendHolds. It returns nil if the sender's release predates
// stand-ins and wrote no list.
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

// Usable reports whether a can be a gossip address: it must be a specified unicast address without
// a zone.
func Usable(a netip.Addr) bool {
	return a.IsValid() && a.Zone() == "" && !a.IsUnspecified() && !a.IsMulticast()
}
