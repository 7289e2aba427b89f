package healthcheck

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// RoundInterval is the time between two rounds. In each round the prober steps every LinkMonitor,
// and starts the trials that are due.
const RoundInterval = 250 * time.Millisecond

const (
	// At rest a neighbour is probed every neighbourInterval, and a gateway that answers every
	// gatewayInterval.
	neighbourInterval = 2 * time.Second
	gatewayInterval   = time.Minute

	// These count the probes in a row that one host has missed.
	alertThreshold   = 2  // from here on, all hosts are probed in every round
	silentThreshold  = 4  // from here on, the host counts as silent
	backOffThreshold = 20 // from here on, all hosts are probed at the interval of rest again

	// neighbourRetention is how long the monitor remembers a neighbour that is gone. It may reboot.
	neighbourRetention = time.Hour

	// secondHandExpiry is how long a node trusts another member that misses a link which this node
	// has never heard. Two nodes in another LAN would otherwise keep each other's misses alive.
	secondHandExpiry = 30 * time.Second

	// configSpreadGrace is how long other members may still gossip findings from the former configuration.
	configSpreadGrace = 10 * time.Second
)

// host is what the monitor knows of one neighbour, or of the gateway.
type host struct {
	heard     bool      // the host has answered this node at least once
	proven    bool      // the host is known to be in this LAN, so its silence counts
	pending   bool      // the last probe has no answer yet
	lastProbe time.Time // when the last probe was sent; zero: none was
	misses    int       // unanswered probes in a row

	// trustedMisses counts the misses since this node last had to doubt its own link. Only these
	// lead to an accusation.
	trustedMisses int
}

func (h *host) answers() bool { return h.proven && h.misses < silentThreshold }
func (h *host) silent() bool  { return h.proven && h.misses >= silentThreshold }

// record takes in the outcome of the last round.
func (h *host) record(answered bool) {
	switch {
	case answered:
		*h = host{heard: true, proven: true, lastProbe: h.lastProbe}
	case h.pending && h.proven:
		h.misses++
		h.trustedMisses++
	}
	h.pending = false
}

// adoptMiss takes in whether other members miss a host that this node has never heard. They have
// heard it on this link before, and one of them has waited long enough. So this node only has to
// confirm the silence.
func (h *host) adoptMiss(missed bool, threshold int) {
	switch {
	case h.heard: // this node has its own evidence
	case missed == h.proven: // nothing has changed
	case missed:
		*h = host{proven: true, trustedMisses: threshold - silentThreshold}
	default: // the other members no longer miss the host
		*h = host{lastProbe: h.lastProbe}
	}
}

// startProbe tells whether a probe is due, and if so records it as sent. With hurry, a proven host
// is probed in every round.
func (h *host) startProbe(now time.Time, hurry bool, interval time.Duration) bool {
	everyRound := hurry && h.proven
	if !everyRound && now.Sub(h.lastProbe) < interval {
		return false
	}
	h.lastProbe = now
	h.pending = true
	return true
}

// LinkMonitor finds out whom this node hears on one link, and whether it is heard.
//
// It probes neighbours with hellos, which are ARP packets between announcers. A Service's address
// would not do: it could not test a node that owns none, nor show that a link works again.
//
// Accusing and ranking last are separate steps of different nodes. A node gossips whom it
// misses, unless the fault may be its own. The node that two others miss declares its link
// unheard, unless its gateway or its neighbours prove that the link works. So the election reads
// one flag, and all members act on the same statement.
type LinkMonitor struct {
	hosts   map[string]*host // the neighbours, by MAC
	gateway host

	missedSince map[string]time.Time // since when some member misses a neighbour, by MAC
	anySilent   bool                 // a neighbour is silent
	healthy     bool                 // most neighbours answer, and the gateway is not silent; see also LAN.Pair
	misses      []string             // the MACs that this node accuses, sorted
	own         ownLink              // whether other nodes hear this link
	noStandIn   bool                 // the network drops the answers of stand-ins

	config        string    // the hash of the configuration to which noStandIn applies
	configChanged time.Time // when config replaced another one; zero: it is the first
}

// NewLinkMonitor returns the monitor of a link that was never probed. unheard says whether the link
// is already known as unheard.
func NewLinkMonitor(lan LAN, unheard bool) *LinkMonitor {
	return &LinkMonitor{
		hosts:       map[string]*host{},
		missedSince: map[string]time.Time{},
		own:         newOwnLink(unheard),
		config:      lan.Config,
		noStandIn:   lan.NoStandIn,
	}
}

// LinkProbes are the probes of one round on a link, or the ones among them that were answered.
type LinkProbes struct {
	Neighbours []string // by MAC
	Gateway    bool
}

// Step takes in the answers since the last step, and returns the probes to send now.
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
	m.own.step(now, linkFacts{
		accused: lan.Accused,
		works:   m.gateway.answers() || neighboursAnswer,
		alone:   len(active) == 0,
		needed:  needed,
	})
	m.updateNoStandIn(now, lan)
	return m.dueProbes(now, lan, active)
}

// updateHosts keeps a host for each neighbour, and returns the MACs of those that can answer.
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
		// If another link of that node answers here, the missed one may be in another LAN.
		m.hosts[n.MAC].adoptMiss(missedByOthers && !m.hearsNode(lan, n.Node), lan.MissThreshold)
		if !n.Idle {
			active = append(active, n.MAC)
		}
	}

	// The misses of a host that cannot answer start anew, unless this node accuses it already.
	for mac, s := range m.hosts {
		listed := slices.ContainsFunc(lan.Neighbours, func(n Neighbour) bool { return n.MAC == mac })
		staysAccused := listed && s.trustedMisses >= lan.MissThreshold
		if !slices.Contains(active, mac) && !staysAccused {
			*s = host{heard: s.heard, proven: s.proven, lastProbe: s.lastProbe}
		}
	}

	maps.DeleteFunc(m.missedSince, func(mac string, _ time.Time) bool { return m.hosts[mac] == nil })
	maps.DeleteFunc(m.hosts, func(mac string, s *host) bool {
		expired := now.Sub(s.lastProbe) > neighbourRetention && s.trustedMisses == 0
		return !slices.Contains(active, mac) && expired
	})
	return active
}

// hearsNode tells whether any link of a node has answered on this one.
func (m *LinkMonitor) hearsNode(lan LAN, node string) bool {
	return slices.ContainsFunc(lan.Neighbours, func(n Neighbour) bool {
		s := m.hosts[n.MAC]
		wasHeard := s != nil && s.heard
		return n.Node == node && wasHeard
	})
}

// updateMisses lists the neighbours that have been silent for long, while this node's link was healthy.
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

// updateNoStandIn takes over NoStandIn from other members, so that it outlasts a rollout. It
// ends with the configuration.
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

// dueProbes returns the probes of this round, and records them as sent. Probes are rare at rest,
// and go out in every round while a silence has to be judged.
func (m *LinkMonitor) dueProbes(now time.Time, lan LAN, active []string) LinkProbes {
	// undecided tells whether a host has missed some probes, and more probes can still change the outcome.
	undecided := func(s *host, minMisses int) bool {
		mayBeAccused := m.healthy && s.trustedMisses < lan.MissThreshold
		worthProbing := s.misses < backOffThreshold || mayBeAccused
		return s.misses >= minMisses && worthProbing
	}
	alert := m.own.state == accused ||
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

	// The gateway shows whose fault a silence is, so it is probed more often while anything is wrong.
	interval := gatewayInterval
	neighboursMissing := m.anySilent || lan.Incomplete
	ownLinkInDoubt := lan.Accused || m.own.unheard() || m.gateway.silent()
	if neighboursMissing || ownLinkInDoubt {
		interval = neighbourInterval
	}
	gatewayUndecided := m.gateway.misses > 0 && !m.gateway.silent()
	q.Gateway = m.gateway.startProbe(now, alert || gatewayUndecided, interval)
	return q
}

// ForgetGateway is for when the link has another gateway, or none any more.
func (m *LinkMonitor) ForgetGateway() { m.gateway = host{} }

// StandInUnheard notes that the answers of a stand-in do not arrive on this link.
func (m *LinkMonitor) StandInUnheard() { m.noStandIn = true }

// Findings returns what to tell the other members.
func (m *LinkMonitor) Findings() plan.Findings {
	return plan.Findings{
		Misses:      m.misses,
		Unheard:     m.own.unheard(),
		NoStandIn:   m.noStandIn,
		NoGateway:   m.gateway.silent(),
		NoNeighbour: m.anySilent,
	}
}
