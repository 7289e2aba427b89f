package l2

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// handleSighting reacts to a frame that shows another host using one of this node's IPs. The host
// may be the new owner in a handover, the other side of a split brain, an existing user of the IP
// found by a probe, or an address conflict.
func (s *Speaker) handleSighting(now time.Time, seen sighting) {
	c := seen.claim
	if c.in(dropped) {
		return
	}
	if seen.by == c.targetMAC(c.link.mac) {
		return // the owner that this node stands in for
	}
	by := remoteHost{mac: seen.by, node: s.identify(now, c, cmp.Or(seen.standIn, seen.by))}
	isMember := by.node != ""
	seen.relayed = isMember && seen.source != seen.by && s.identify(now, c, seen.source) != by.node

	if !isMember && c.sparesHosts() {
		role := s.roleOf(now, seen)
		by.proxy = role == roleProxy
		roleDecides := c.in(probing) && !c.defersToAnyone() && !c.refuses()
		if role == roleUnknown && roleDecides {
			// Report no conflict yet. The controller would replace the address, or record it as
			// announced.
			c.probeState.roleUnknown = true
			return
		}
	}

	if isMember && c.gaveWayInError(now, by.node) {
		c.probeState.gaveWay = false
		c.step(now, holderChanged)
	}
	if isMember && !seen.relayed && c.noteNodeFrame(now, by.node, seen.announced) {
		s.handleOtherProgram(now, by, seen)
		return
	}

	// A handover ends when a member replies to its probe. A member's announcement gets here only if
	// the reader did not recognize the MAC, or the claim was not yielding.
	if isMember && (seen.announced || c.probedSuccessor) {
		c.step(now, successorSeen)
	}

	// Replies are expected from the successor of a yielding claim, and from a node whose management
	// interface is down and that has not given the IP up yet.
	unpluggedNodeAnswers := !seen.announced && slices.Contains(c.want.Unplugged, by.node)
	expected := c.want.Action == plan.Yield || unpluggedNodeAnswers
	if !expected && !c.kernelAnswers(by) {
		c.delayAnnouncement(now)
	}

	// A member's announcement may indicate a split brain.
	if seen.announced && isMember {
		givesWay := c.noteMemberAnnouncement(now, by.node, s.precedence(c, by.node))
		if givesWay {
			c.step(now, splitBrainLost)
			c.probeState.winner = by.node
			return
		}
		c.announceAfterMember(now, by.node)
	}
	if !expected {
		s.handleUnexpectedHost(now, by, seen)
	}
}

// handleUnexpectedHost reacts to a sighting that no handover explains. It notes a rival member,
// leaves the IP to a host that the claim's probes have found, and records an address conflict.
func (s *Speaker) handleUnexpectedHost(now time.Time, by remoteHost, seen sighting) {
	c := seen.claim

	// A member's reply to a periodic probe may indicate a split brain.
	if !seen.announced && c.isRival(by) {
		c.noteRivalAnswer(now, s.precedence(c, by.node))
		return
	}

	// The claim's probes have found a host that uses the IP.
	if c.in(probePhases...) && c.defersTo(by) {
		s.deferTo(now, c, by)
		c.redirectClients(now, by)
	}

	// The holder has turned out to be a node or a proxy.
	if by.mac == c.probeState.holder.mac && !c.defersTo(by) {
		c.step(now, holderChanged)
	}

	// A member is not a conflict while this node leaves the address to it.
	isMember := by.node != ""
	mayBeConflict := !isMember || c.in(announcing)
	if c.detectsConflicts() && mayBeConflict {
		s.recordConflict(now, by, seen)
	}
}

// identify returns the name of the Node that has the MAC by, or "" for a host outside the cluster.
// It checks c.want.Peers, the cache of members' MACs and Options.NodeOf, because Peers lacks
// members that have just joined, that departed a while ago, or that this node has never gossiped
// with.
func (s *Speaker) identify(now time.Time, c *claim, by mac) string {
	address := by.String()
	if node := c.want.Peers[address]; node != "" {
		return node
	}
	remembered := s.members.refresh(now, address)
	if remembered != "" {
		return remembered
	}
	return s.nodeOf(address)
}

// deferTo leaves c's IP to the host that has replied to a probe, instead of announcing it. If that
// host is new and will not be reported as a conflict, deferTo logs it and notifies the caller.
func (s *Speaker) deferTo(now time.Time, c *claim, to remoteHost) {
	isNew := c.deferTo(now, to)
	loggedAsConflict := to.node == "" && c.detectsConflicts() // by recordConflict
	if isNew && !loggedAsConflict {
		s.log.Info("not announcing: another host answers for the address",
			"address", c.address, "link", c.link.Name, "mac", to.mac, "node", to.node)
		s.notify()
	}
}

// recordConflict records that another host uses an IP assigned to this node. Unless a recent
// handover explains that, it is a conflict: recordConflict logs it if it is new, and defends the IP
// with an announcement.
func (s *Speaker) recordConflict(now time.Time, by remoteHost, seen sighting) {
	c, announced := seen.claim, seen.announced
	c.link.responder(c.address).stats.foreign.Add(1)
	cause := c.causeOf(by, seen)
	conflict, isNew := c.contenders.record(now, by, cause, c.takenAt)
	s.contested[c] = struct{}{}
	s.expireAt = earliest(s.expireAt, now.Add(c.contenderTimeout()))
	if !conflict {
		v := c.contenders[by.mac]
		seenForFirstTime := v != nil && v.firstSeen.Equal(now)
		if seenForFirstTime && !announced {
			c.scheduleConflictProbe(now)
		}
		return
	}
	if isNew {
		s.log.Warn("address conflict", "address", c.address, "link", c.link.Name,
			"mac", by.mac, "node", by.node, "cause", cause, "refused", c.probeState.holder == by)
		s.notify()
	}
	// A member's first announcement may belong to a handover whose gossip has not arrived yet.
	memberAnnounced := by.node != "" && announced
	mayBeHandover := memberAnnounced && now.Sub(c.splitBrain.since) < gossipDelay
	if !mayBeHandover {
		s.defend(now, c)
	}
}

// defend re-announces an IP that another host uses, at most once per defendInterval. A node that
// may be cut off from the cluster does not defend: the host may be the owner on the other side of
// the partition, with an unknown MAC.
func (s *Speaker) defend(now time.Time, c *claim) {
	mayDefend := c.in(announcing) && !c.want.Action.ProbesAlways()
	if !mayDefend || now.Sub(c.splitBrain.defendedAt) < defendInterval {
		return
	}
	tried := c.link.sendUnscheduled(now, c, request)
	if tried {
		c.splitBrain.defendedAt = now
	}
}

// expireConflicts ends the address conflicts whose other host has not been seen for
// contenderTimeout. It returns when the next conflict may expire, or zero if there is none.
func (s *Speaker) expireConflicts(now time.Time) time.Time {
	if s.expireAt.IsZero() || now.Before(s.expireAt) {
		return s.expireAt
	}
	s.expireAt = time.Time{}
	for c := range s.contested {
		if !c.in(dropped) && c.detectsConflicts() {
			s.expireContenders(now, c)
		} else {
			clear(c.contenders)
		}
		if len(c.contenders) == 0 {
			delete(s.contested, c)
			continue
		}
		s.expireAt = earliest(s.expireAt, c.contenders.earliest().Add(c.contenderTimeout()))
	}
	return s.expireAt
}

// expireContenders ends and logs the expired conflicts of one claim. If the IP was withheld because
// of a conflict and no other host is left, the claim probes again.
func (s *Speaker) expireContenders(now time.Time, c *claim) {
	for _, by := range c.contenders.expire(now, c.contenderTimeout()) {
		s.log.Info("address conflict resolved", "address", c.address, "link", c.link.Name, "mac", by)
		s.notify()
	}
	if len(c.contenders) == 0 && !c.defersToAnyone() {
		c.step(now, holderChanged)
	}
}

// recognizeMembers ends the conflicts with hosts that seemed foreign, but whose MAC turns out to
// belong to a member or to this node. Announcers that start together receive each other's frames
// before they gossip.
func (s *Speaker) recognizeMembers(now time.Time) {
	for c := range s.contested {
		for by, v := range c.contenders {
			if v.node != "" {
				continue
			}
			isMember := s.members[by.String()].node != ""
			if isMember || slices.Contains(s.ownMACs, by) {
				// Make the contender expire below.
				v.lastSeen = time.Time{}
				s.expireAt = now
			}
		}
	}
	s.expireConflicts(now)
}

// contenderTimeout returns how long a host that used the claim's IP must go unseen before its
// record expires. The time covers two periodic conflict probes.
func (c *claim) contenderTimeout() time.Duration { return 2*c.refreshInterval() + time.Second }

// conflicts returns the current address conflicts, sorted by address, interface and MAC. It must
// run on the loop goroutine.
func (s *Speaker) conflicts() []Conflict {
	var out []Conflict
	for c := range s.contested {
		if c.in(dropped) || !c.detectsConflicts() {
			continue
		}
		if c.in(probing) && c.sparesHosts() {
			// The controller would conclude from a conflict without Refused that the address is
			// announced.
			continue
		}
		for by, v := range c.contenders {
			if !v.conflictSince.IsZero() {
				refused := c.probeState.holder.mac == by
				out = append(out, Conflict{
					Address: c.address, Link: c.link.Name, MAC: by.String(), Node: v.node,
					Cause: v.cause, Since: v.conflictSince, Refused: refused, Spared: refused && c.neverAnnounced(),
				})
			}
		}
	}
	slices.SortFunc(out, func(a, b Conflict) int {
		return cmp.Or(a.Address.Compare(b.Address), strings.Compare(a.Link, b.Link), strings.Compare(a.MAC, b.MAC))
	})
	return out
}

// withheld returns the IPs that are not announced because another host uses them or probes are
// still checking for one, sorted by address and interface. It must run on the loop goroutine.
func (s *Speaker) withheld() []Withheld {
	var out []Withheld
	for _, l := range s.links {
		for _, r := range l.responders() {
			for _, c := range r.claims {
				if c.withheld() {
					out = append(out, c.whyWithheld())
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b Withheld) int {
		return cmp.Or(a.Address.Compare(b.Address), strings.Compare(a.Link, b.Link))
	})
	return out
}

// whyWithheld returns the report for an IP that is not announced because another host may use it.
// The report includes that host's MAC and Node if it has replied to a probe.
func (c *claim) whyWithheld() Withheld {
	w := Withheld{Address: c.address, Link: c.link.Name, Since: c.probeState.since}
	if c.in(deferred, reprobing) {
		w.MAC = c.probeState.holder.mac.String()
		w.Node = c.probeState.holder.node
	}
	return w
}
