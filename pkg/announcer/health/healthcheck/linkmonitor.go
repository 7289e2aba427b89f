package healthcheck

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// TickInterval is the interval between the prober's ticks. On each tick it steps every
// LinkMonitor, and starts the probe rounds that are due.
const TickInterval = 250 * time.Millisecond

const (
	// While all is well, a neighbour is probed every neighbourInterval, and the gateway every
	// gatewayInterval.
	neighbourInterval = 2 * time.Second
	gatewayInterval   = time.Minute

	// Thresholds for the consecutive probes that one host has missed.
	alertThreshold   = 2  // all hosts are probed on every tick
	silentThreshold  = 4  // the host counts as silent
	backOffThreshold = 20 // probing returns to the normal interval

	// neighbourRetention is how long the monitor keeps the record of a departed neighbour, which
	// may be rebooting.
	neighbourRetention = time.Hour

	// secondHandExpiry is how long this node trusts another member's report about an interface that
	// has never replied to this node. Without it, two nodes in another LAN would keep each other's
	// reports alive.
	secondHandExpiry = 30 * time.Second

	// configSpreadGrace is how long other members may still gossip findings from the former
	// configuration.
	configSpreadGrace = 10 * time.Second
)

// host is the probe state of one neighbour, or of the gateway.
type host struct {
	replied   bool      // the host has answered this node at least once
	proven    bool      // the host is known to be in this LAN, so missed probes count
	pending   bool      // the last probe has no answer yet
	lastProbe time.Time // when the last probe was sent; zero: none was
	misses    int       // unanswered probes in a row

	// trustedMisses counts the misses since this node's own interface last looked unhealthy. Only
	// these misses lead to a report.
	trustedMisses int
}

func (h *host) answers() bool { return h.proven && h.misses < silentThreshold }
func (h *host) silent() bool  { return h.proven && h.misses >= silentThreshold }

// record updates the host's miss counts, given whether it has replied since the last tick. A miss
// counts only if the host is known to be in this LAN.
func (h *host) record(answered bool) {
	switch {
	case answered:
		*h = host{replied: true, proven: true, lastProbe: h.lastProbe}
	case h.pending && h.proven:
		h.misses++
		h.trustedMisses++
	}
	h.pending = false
}

// adoptMiss applies second-hand evidence to a host that has never replied to this node. missed is
// true if other members report that the host has stopped replying. They have reached it in this LAN
// before and have already waited, so its miss count starts just below threshold, and a few probes
// confirm the failure.
func (h *host) adoptMiss(missed bool, threshold int) {
	switch {
	case h.replied: // this node has its own evidence
	case missed == h.proven: // nothing has changed
	case missed:
		*h = host{proven: true, trustedMisses: threshold - silentThreshold}
	default: // the other members no longer report the host
		*h = host{lastProbe: h.lastProbe}
	}
}

// startProbe reports whether a probe is due, and if so records it as sent. A probe is due once per
// interval, or on every call if hurry is set and the host is known to be in this LAN.
func (h *host) startProbe(now time.Time, hurry bool, interval time.Duration) bool {
	everyRound := hurry && h.proven
	if !everyRound && now.Sub(h.lastProbe) < interval {
		return false
	}
	h.lastProbe = now
	h.pending = true
	return true
}

// A LinkMonitor tracks which neighbours this node can reach on one interface, and whether they can
// reach this node.
//
// It probes neighbours with hellos, which are ARP packets between announcers. Probing a Service IP
// instead could neither test a node that owns no IP, nor show that an interface has recovered.
//
// Reporting a failure and acting on it are separate steps on different nodes. A node gossips which
// neighbours have stopped replying, unless it may be at fault itself. A node that two others report
// marks its own interface as Unheard (unreachable) and ranks last, unless replies from its gateway
// or neighbours prove that the interface works. The election thus reads a single flag, and all
// members act on the same information.
type LinkMonitor struct {
	hosts   map[string]*host // the neighbours, by MAC
	gateway host

	missedSince map[string]time.Time // when each neighbour was first reported by some member, by MAC
	anySilent   bool                 // a neighbour is silent
	healthy     bool                 // most neighbours answer, and the gateway is not silent; see also LAN.Pair
	misses      []string             // the MACs that this node reports as unreachable, sorted
	own         ownLink              // whether other nodes can reach this interface
	noStandIn   bool                 // the network drops the answers of stand-ins

	config        string    // the hash of the configuration to which noStandIn applies
	configChanged time.Time // when config last changed; zero if it never has
}

// NewLinkMonitor returns a monitor for an interface that has not been probed yet. unreachable is
// true if the interface is already known to be unreachable from other nodes.
func NewLinkMonitor(lan LAN, unreachable bool) *LinkMonitor {
	return &LinkMonitor{
		hosts:       map[string]*host{},
		missedSince: map[string]time.Time{},
		own:         newOwnLink(unreachable),
		config:      lan.Config,
		noStandIn:   lan.NoStandIn,
	}
}

// LinkProbes lists the hosts to probe on an interface in one tick, or the hosts that have replied.
type LinkProbes struct {
	Neighbours []string // by MAC
	Gateway    bool
}

// Step processes the replies received since the last call, updates the findings, and returns the
// probes to send now.
func (m *LinkMonitor) Step(now time.Time, lan LAN, answered LinkProbes) LinkProbes {
	active := m.updateHosts(now, lan)
	m.gateway.record(answered.Gateway)
	answering, silent := 0, 0
	for _, mac := range active {
		s := m.hosts[mac]
		s.record(slices.Contains(answered.Neighbours, mac))
		switch {
		case s.answers():
			answering++
		case s.silent():
			silent++
		}
	}
	majority := answering+1 > silent // this node counts as answering
	m.anySilent = silent > 0
	winsTie := lan.Pair && m.gateway.answers()
	m.healthy = winsTie || (majority && !m.gateway.silent())
	m.updateMisses(lan)

	neighboursAnswer := majority && answering > 0
	needed := slices.ContainsFunc(lan.Neighbours, func(n Neighbour) bool {
		s := m.hosts[n.MAC] // nil for some idle neighbours
		isSilent := s != nil && s.silent()
		return n.Unheard && isSilent
	})
	m.own.step(now, linkInputs{
		reported: lan.Reported,
		works:    m.gateway.answers() || neighboursAnswer,
		alone:    len(active) == 0,
		needed:   needed,
	})
	m.updateNoStandIn(now, lan)
	return m.dueProbes(now, lan, active)
}

// updateHosts syncs the monitor's host records with lan.Neighbours, and returns the MACs of the
// neighbours whose announcers are active.
func (m *LinkMonitor) updateHosts(now time.Time, lan LAN) (active []string) {
	for _, n := range lan.Neighbours {
		if m.hosts[n.MAC] == nil {
			m.hosts[n.MAC] = &host{}
		}
		if n.Missed {
			m.missedSince[n.MAC] = cmp.Or(m.missedSince[n.MAC], now)
		} else {
			delete(m.missedSince, n.MAC)
		}
		missedLately := n.Missed && now.Sub(m.missedSince[n.MAC]) < secondHandExpiry
		missedByOthers := n.Unheard || missedLately
		// If another interface of that node replies here, the reported interface may be in another
		// LAN.
		m.hosts[n.MAC].adoptMiss(missedByOthers && !m.nodeHasReplied(lan, n.Node), lan.MissThreshold)
		if !n.Idle {
			active = append(active, n.MAC)
		}
	}

	// Reset the misses of a host that cannot reply, unless this node is already reporting it.
	for mac, s := range m.hosts {
		listed := slices.ContainsFunc(lan.Neighbours, func(n Neighbour) bool { return n.MAC == mac })
		staysReported := listed && s.trustedMisses >= lan.MissThreshold
		if !slices.Contains(active, mac) && !staysReported {
			*s = host{replied: s.replied, proven: s.proven, lastProbe: s.lastProbe}
		}
	}

	maps.DeleteFunc(m.missedSince, func(mac string, _ time.Time) bool { return m.hosts[mac] == nil })
	maps.DeleteFunc(m.hosts, func(mac string, s *host) bool {
		expired := now.Sub(s.lastProbe) > neighbourRetention && s.trustedMisses == 0
		return !slices.Contains(active, mac) && expired
	})
	return active
}

// nodeHasReplied reports whether any interface of node has ever replied on the monitored interface.
func (m *LinkMonitor) nodeHasReplied(lan LAN, node string) bool {
	return slices.ContainsFunc(lan.Neighbours, func(n Neighbour) bool {
		s := m.hosts[n.MAC]
		hasReplied := s != nil && s.replied
		return n.Node == node && hasReplied
	})
}

// updateMisses recomputes m.misses: the neighbours that have missed lan.MissThreshold probes while
// this node's own interface was healthy.
func (m *LinkMonitor) updateMisses(lan LAN) {
	m.misses = nil
	for mac, s := range m.hosts {
		if !m.healthy {
			s.trustedMisses = 0
		}
		if s.trustedMisses >= lan.MissThreshold {
			m.misses = append(m.misses, mac)
		}
	}
	slices.Sort(m.misses)
}

// updateNoStandIn adopts other members' finding that this LAN drops the replies of stand-ins, so
// that the finding survives a rollout. A configuration change clears it.
func (m *LinkMonitor) updateNoStandIn(now time.Time, lan LAN) {
	if lan.Config != m.config {
		m.config = lan.Config
		m.configChanged = now
		m.noStandIn = false
	}
	if lan.NoStandIn && now.Sub(m.configChanged) >= configSpreadGrace {
		m.noStandIn = true
	}
}

// dueProbes returns the probes to send on this tick, and records them as sent. active lists the
// MACs of the neighbours that can reply. Probes are normally rare, but go out on every tick while a
// possible failure is being confirmed.
func (m *LinkMonitor) dueProbes(now time.Time, lan LAN, active []string) LinkProbes {
	// undecided reports whether a host has missed at least minMisses probes, and more probes can
	// still change the outcome.
	undecided := func(s *host, minMisses int) bool {
		mayBeReported := m.healthy && s.trustedMisses < lan.MissThreshold
		worthProbing := s.misses < backOffThreshold || mayBeReported
		return s.misses >= minMisses && worthProbing
	}
	alert := m.own.state == reported ||
		slices.ContainsFunc(active, func(mac string) bool { return undecided(m.hosts[mac], alertThreshold) })

	var q LinkProbes
	for _, mac := range active {
		s := m.hosts[mac]
		due := s.startProbe(now, alert || undecided(s, 1), neighbourInterval)
		if due {
			q.Neighbours = append(q.Neighbours, mac)
		}
	}
	if len(active) == 0 {
		return q
	}

	// The gateway shows which side is at fault, so it is probed more often while anything is wrong.
	interval := gatewayInterval
	neighboursMissing := m.anySilent || lan.Incomplete
	ownLinkInDoubt := lan.Reported || m.own.unreachable() || m.gateway.silent()
	if neighboursMissing || ownLinkInDoubt {
		interval = neighbourInterval
	}
	gatewayUndecided := m.gateway.misses > 0 && !m.gateway.silent()
	q.Gateway = m.gateway.startProbe(now, alert || gatewayUndecided, interval)
	return q
}

// ForgetGateway discards the gateway's probe history. Call it when the interface's gateway changes
// or is removed.
func (m *LinkMonitor) ForgetGateway() { m.gateway = host{} }

// RecordStandInDropped records that this interface's network drops the proxy ARP replies of
// stand-ins.
func (m *LinkMonitor) RecordStandInDropped() { m.noStandIn = true }

// Findings returns the monitor's current conclusions about the interface, its neighbours and its
// gateway.
func (m *LinkMonitor) Findings() plan.Findings {
	return plan.Findings{
		Misses:      m.misses,
		Unheard:     m.own.unreachable(),
		NoStandIn:   m.noStandIn,
		NoGateway:   m.gateway.silent(),
		NoNeighbour: m.anySilent,
	}
}
