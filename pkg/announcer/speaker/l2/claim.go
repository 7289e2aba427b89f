package l2

import (
	"cmp"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// claim is the speaker's state for one IP on one interface. phase.go defines its phases. The loop
// owns every field that is not atomic, and the readers use the atomic fields.
type claim struct {
	address netip.Addr
	link    *link
	want    plan.Announcement // the latest Announcement passed to Set for the address

	// state contains the phase.
	state atomic.Uint32

	// ownerMAC is the MAC of the owner for which this node is a stand-in (proxy ARP). It is nil if
	// this node replies with its own MAC.
	ownerMAC atomic.Pointer[mac]

	// formerMAC is the MAC that replies keep using while the claim probes before a change of
	// ownerMAC. It is set only in the phase probing, and only if the claim was replying before.
	formerMAC atomic.Pointer[mac]

	// yieldingWant is a copy of want for the readers. It is current only during a handover.
	yieldingWant atomic.Pointer[plan.Announcement]

	// answerLost is set by a reader that could not queue a sighting for the loop. A timeout of the
	// current probes then does not prove that the IP is free.
	answerLost atomic.Bool

	// sequence lists the claim's unsolicited frames, next is the index of the next frame, and
	// queueEntry records when it is due. While the claim is withheld, next is firstProbe if another
	// probe follows, and firstRound during the wait after the last probe.
	sequence   sequence
	next       int
	queueEntry queueEntry

	// probeAfterRounds is set if no conflict probe preceded the current announcement rounds, so
	// that one must follow them.
	probeAfterRounds bool

	// preProbes counts the probes that were sent ahead of the next frame. See preprobe.go.
	preProbes int

	probeState probeState // reset when the claim begins to announce
	splitBrain splitBrain // other members' announcements and replies for the address
	contenders contenders // the other hosts that use the address

	unclaimed unclaimedAnnouncements // evidence of another program on a node

	takenAt     time.Time // when the claim last began to announce; zero if it never has
	announcedAt time.Time // when the claim last sent an announcement of its sequence

	// These fields are valid only during a handover.
	handoverDeadline time.Time // when the handover ends without a frame from the successor
	successorProbeAt time.Time // when to probe for the successor; zero if no probe is planned
	probedSuccessor  bool      // a probe for the successor has been attempted in this handover
	probedAsOwner    bool      // the claim's last Action as the owner required probing first
}

// newClaim returns the state for announcing address on l. It starts in the phase pending, and sends
// nothing until it is started.
func newClaim(l *link, address netip.Addr, a plan.Announcement) *claim {
	c := &claim{
		address: address, link: l, want: a,
		sequence: l.responder(address).protocol.sequence(), contenders: contenders{},
	}
	c.queueEntry.claim = c
	c.ownerMAC.Store(c.wantedOwnerMAC())
	return c
}

// start makes the claim announce its IP, or probe for it first if necessary. It is called when the
// socket has opened or the MAC to reply with has changed. owner is that MAC, or nil for the
// interface's own.
func (c *claim) start(now time.Time, owner *mac) {
	c.probeState.first = c.want.First
	switch {
	case !c.mustProbe():
		// A reader may reply as soon as the phase changes, so the MAC must be stored first.
		c.ownerMAC.Store(owner)
	case c.answers():
		// Keep replying with the current MAC during the probes.
		c.formerMAC.Store(new(c.replyMAC(c.link.mac)))
	}
	c.step(now, started)
	c.ownerMAC.Store(owner)
}

// update applies a new desired state in which this node is the IP's owner or stand-in. Depending on
// what has changed, it restarts the claim, cancels a handover, ends or repeats the probes, or
// reschedules an announcement.
func (c *claim) update(now time.Time, to plan.Announcement) {
	from := c.want
	c.want = to
	if c.in(pending) {
		// No probe has been sent yet, so a new address still counts as new.
		c.want.First = to.First || from.First
		c.ownerMAC.Store(c.wantedOwnerMAC())
		return
	}

	membersReturned := from.Returns != to.Returns
	if membersReturned {
		c.endSplitBrain()
	}
	defersToDissenter := c.probeState.toDissenter && c.in(deferred, reprobing)
	// With kube-proxy in IPVS mode, the holder may be the kernel of a third node.
	stillDissents := slices.Contains(to.Dissenters, c.probeState.winner) || slices.Contains(to.Dissenters, c.probeState.holder.node)
	if defersToDissenter && !stillDissents {
		// The winner turns out to be cut off from the API server, or agrees with this node again.
		c.probeState.gaveWay = false
	}

	owner := c.wantedOwnerMAC()
	handingOver := c.in(yielding, released)
	switch {
	case !sameMAC(owner, c.ownerMAC.Load()):
		c.start(now, owner)
	case handingOver && to.Known:
		// Clients have the right MAC. The event regained would announce it needlessly.
		c.start(now, owner)
	case handingOver:
		c.step(now, regained)
	case c.mayStopProbing():
		c.step(now, probingUnneeded)
	case c.holderReturned(from):
		c.step(now, holderChanged)
	case membersReturned:
		// The returning members may have announced the address during the partition.
		c.announceOnce(now)
	case from.Layer2.GratuitousRefresh != to.Layer2.GratuitousRefresh && c.refreshing():
		c.schedule(now.Add(c.refreshInterval()))
	}
}

// markTaken records that this node takes the IP at now, and clears the results of earlier probes.
func (c *claim) markTaken(now time.Time) {
	c.probeState = probeState{}
	c.takenAt = now
	c.splitBrain.rivalAnswers = 0
}

// startAnnouncing takes the IP and schedules a new owner's rounds of announcements (gratuitous ARP
// or NDP), unless clients already have the right MAC. For a new IP, the conflict probe precedes the
// rounds. For any other IP it follows them, because the former owner may still reply now.
func (c *claim) startAnnouncing(now time.Time) {
	c.markTaken(now)
	if c.want.Known {
		c.next = c.sequence.refresh()
		c.schedule(now.Add(c.refreshInterval()))
		return
	}
	c.next = firstRound
	c.probeAfterRounds = !c.want.First
	if c.want.First && c.detectsConflicts() {
		c.next = firstProbe
	}
	c.schedule(now)
}

// takeBack takes the IP and restarts its announcements from the first round, because clients may
// have cached another host's MAC.
func (c *claim) takeBack(now time.Time) {
	c.markTaken(now)
	c.restartRounds(now)
}

// stopSending cancels the claim's scheduled announcements and probes, and clears its recorded
// conflicts.
func (c *claim) stopSending(time.Time) {
	c.link.schedule.remove(&c.queueEntry)
	clear(c.contenders)
	c.unclaimed = unclaimedAnnouncements{}
}

// restartRounds restarts the IP's announcements (gratuitous ARP or NDP) from the first round. It
// does nothing unless the claim is in the phase announcing.
func (c *claim) restartRounds(now time.Time) {
	if !c.in(announcing) {
		return
	}
	c.next = firstRound
	c.probeAfterRounds = true
	c.preProbes = 0
	c.schedule(now)
}

// announceOnce schedules an immediate announcement of the IP: the next of its initial rounds if any
// are left, and otherwise one extra round. It does nothing unless the claim is in the phase
// announcing.
func (c *claim) announceOnce(now time.Time) {
	if c.in(announcing) {
		c.next = min(c.next, c.sequence.lastRound())
		c.schedule(now)
	}
}

// refreshing reports whether the claim has finished its initial announcements, and is waiting for
// the next periodic one.
func (c *claim) refreshing() bool { return c.in(announcing) && c.next == c.sequence.refresh() }

// frameSent advances the claim's sequence after an announcement or probe was sent at now, and
// schedules the next frame.
func (c *claim) frameSent(now time.Time) {
	c.preProbes = 0
	if c.withheld() {
		c.probeSent(now)
		return
	}
	if c.sequence[c.next].kind != probe {
		c.announcedAt = now
	}

	c.next++
	refresh := c.sequence.refresh()
	check := c.sequence.check()
	if c.next == refresh && c.probeAfterRounds {
		// The rounds are over, so the former owner has stopped replying by now.
		c.next = check
		c.probeAfterRounds = false
	}
	// The periodic announcement and its conflict probe repeat forever.
	skipsCheck := c.next == check && !c.detectsConflicts()
	if c.next > check || skipsCheck {
		c.next = refresh
	}

	gap := c.sequence[c.next].gap
	if c.next == refresh {
		gap = c.refreshInterval()
	}
	c.schedule(now.Add(gap))
}

// schedule sets when the claim's next frame, c.sequence[c.next], is due. A claim has one timer, so
// this replaces the previous time.
func (c *claim) schedule(due time.Time) {
	c.link.schedule.put(&c.queueEntry, due, c.sequence[c.next].rank)
}

// refreshInterval returns the time between two periodic announcements.
func (c *claim) refreshInterval() time.Duration {
	return cmp.Or(c.want.Layer2.GratuitousRefresh, defaultRefreshInterval)
}

// later returns the later of two times.
func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
