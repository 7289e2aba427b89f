package detector

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A host is unreachable while its bond fails over to another port. Each announcer reads its bond's
// timers and gossips the longest possible failover, its bond delay. The other members wait that
// much longer before they declare the host dead.

const (
	// maxBondDelay caps the bond delay that a member can advertise.
	maxBondDelay = 30 * time.Second

	// rejoinGrace is the extra time that a member gets to refute its death through a push/pull.
	rejoinGrace = 3 * time.Second
)

// bondDelayOf returns the longest bond failover time among the interfaces whose subnets contain the
// gossip address or the ping address echo, capped at maxBondDelay. If no subnet contains the gossip
// address, gossip may use any interface, so all of them count.
func bondDelayOf(links []plan.Link, gossip, echo netip.Addr) time.Duration {
	in := func(l plan.Link, a netip.Addr) bool {
		return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return !p.IsSingleIP() && p.Contains(a) })
	}
	routed := !slices.ContainsFunc(links, func(l plan.Link) bool { return in(l, gossip) })
	var longest time.Duration
	for _, l := range links {
		if routed || in(l, gossip) || in(l, echo) {
			longest = max(longest, l.Silence)
		}
	}
	return min(longest, maxBondDelay).Truncate(time.Millisecond)
}

// bondGrace returns how long a bond failover may interrupt traffic between this node and the member
// described by meta: the larger of their two bond delays.
func (d *Detector) bondGrace(meta metadata) time.Duration {
	return max(meta.bondDelay, d.self.bondDelay)
}

// excusedMisses returns how many pings the member described by meta may miss during a failover of
// its bond. This node's own bond needs no allowance: its failover makes all hosts unreachable, and
// then none is reported.
func (d *Detector) excusedMisses(meta metadata) int {
	if d.settings.EchoRetryInterval <= 0 {
		return 0
	}
	return int(meta.bondDelay / d.settings.EchoRetryInterval)
}

// mayRefute reports whether memberlist may have dropped m only because of a bond failover or an
// outdated report. memberlist sends nothing to a dropped member, so this node has to ping and
// rejoin it.
func (d *Detector) mayRefute(m *member) bool {
	hostWasHealthy := m.process == Pinged || m.process == Refuting
	awaitsBond := m.process == Suspected && d.bondGrace(m.meta) > 0
	return hostWasHealthy || awaitsBond
}

// graceOver reports whether a suspected member's deadline to refute its death has passed. The
// deadline is extended by rejoinGrace if the member has answered a gossip ping, or has sent a
// packet after a possible bond failover.
func (s *step) graceOver(m *member) bool {
	end := m.graceEnd
	packetAfterBondFailover := s.bondGrace(m.meta) > 0 && s.connectivity.lastPacketFrom[m.address.Addr()].After(m.since)
	if m.process == Refuting || packetAfterBondFailover {
		end = end.Add(rejoinGrace)
	}
	return !s.now.Before(end)
}
