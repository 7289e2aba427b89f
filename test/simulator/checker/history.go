package checker

import (
	"slices"
	"time"
)

// This file queries the samples that precede an outage.

// within reports whether the predicate is true for any sample in the last d.
func (p place) within(d time.Duration, is func(place) bool) bool {
	for back := time.Duration(0); back <= d; back += SampleInterval {
		if is(p.ago(back)) {
			return true
		}
	}
	return false
}

// anyServiceResponds reports whether any node would forward traffic to any Service.
func (p place) anyServiceResponds() bool {
	return slices.ContainsFunc(p.now().Addresses[:], func(a Address) bool { return a.Forwarders != 0 })
}

// apart reports whether any two of the given nodes cannot gossip with each other.
func (p place) apart(nodes Set) bool {
	for i := range nodes.all {
		if nodes&^p.now().Gossip[i] != 0 {
			return true
		}
	}
	return false
}

// feelsMinority is inMinority, but counts only the announcers that a node has had the time to find.
func (p place) feelsMinority(nodes Set) (minority Set) {
	for i := range nodes.all {
		met := p.Announcers
		for back := time.Duration(0); back <= searchInterval+SampleInterval; back += SampleInterval {
			met &= p.ago(back).now().Gossip[i] & p.ago(back).now().Running
		}
		if p.isMinority(met | Node(i)) {
			minority |= Node(i)
		}
	}
	return minority
}

// moves counts the moves of the address less than d before or after the sample.
func (p place) moves(d time.Duration) (count int) {
	for _, m := range p.Moves {
		if m.Address == p.address && (m.At-p.at()).Abs() < d {
			count++
		}
	}
	return count
}

// hasRivalWriters reports whether two announcers can write to the API server but may not be in
// contact with each other.
func (p place) hasRivalWriters() bool {
	writers := p.now().Running & p.now().API
	return p.apart(writers) || p.ago(searchInterval).apart(writers)
}

// overwritten reports whether the condition has changed under the current owner, and a fault
// explains the change: the writer may have been cut off or stalled, or seen a different membership.
func (p place) overwritten() bool {
	for q := p; q.tick > 0 && q.view().Answers == p.view().Answers; q = q.ago(SampleInterval) {
		if now, was := q.state(), q.ago(SampleInterval).state(); now.Announced != was.Announced || now.Named != was.Named {
			return q.within(p.regrouped(), func(p place) bool {
				return p.hasRivalWriters() || p.Announcers&^(p.now().Running&p.now().API) != 0 || p.now().FreshLink != 0
			})
		}
	}
	return false
}

// metWithin reports whether the given announcers could gossip with all others at some point in the
// last d. A stand-in's time limit starts when the first member loses contact.
func (p place) metWithin(d time.Duration, nodes Set) bool {
	return p.within(d-SampleInterval, func(p place) bool { return nodes&^p.now().Running == 0 && !p.apart(p.now().Running) })
}

// hasProbingPeers reports whether a majority of announcers could report the given nodes as
// unreachable on the clients' LAN.
func (p place) hasProbingPeers(of Set) bool {
	s := p.now()
	peers := s.Running & s.OnLAN &^ s.FreshLink &^ of
	for i := range of.all {
		peers &= s.Gossip[i]
	}
	gatewayBreaksTie := p.Gateway && p.Announcers.Len() == 2 && peers&^s.Far != 0
	return gatewayBreaksTie || 2*peers.Len() > p.Announcers.Len()
}

// hasThirdNode reports whether, for each possible stand-in of the given nodes, another announcer
// could verify that its replies arrive.
func (p place) hasThirdNode(of Set) bool {
	s := p.now()
	for i := range (p.Workers & s.Running &^ of).all {
		if s.Gossip[i]&s.Running&s.OnLAN&^of&^Node(i) == 0 {
			return false
		}
	}
	return true
}

// neverMet reports whether one of the given announcers has been unable to gossip with another of
// them ever since it started.
func (p place) neverMet(nodes Set) bool {
	for q := p.ago(p.detected()); q.tick > 0 && q.apart(nodes); q = q.ago(SampleInterval) {
		if nodes&^q.now().Running != 0 {
			return true
		}
	}
	return false
}

// uninformed returns the running workers that have missed a change to the address's home or
// endpoints, or to the Node object of its home or of a node in about.
func (p place) uninformed(about Set) Set {
	s, a := p.now(), p.state()
	missed := a.MissedHome
	if a.Local {
		missed |= a.MissedEndpoints
	}
	for i := range (about | a.Home).all {
		missed |= s.MissedNode[i]
	}
	return missed & s.Running & p.Workers
}

// rooted reports whether the node that loses the address had owned it long enough to become its
// home.
func (o outage) rooted() bool {
	if o.Hash {
		return false
	}
	// Ownership before a drain, or before a restart in a minority, does not count.
	uproots := func(f Fault) bool {
		return f.Hits == o.move.From && f.Until < o.at() && (f.is(Drain) || f.endsProcess() && o.ago(o.regrouped()).inMinority(f.Hits) != 0)
	}
	reports := func(p place) bool {
		s := p.now()
		return p.view().Answers == o.move.From && (s.Running & s.API &^ s.Behind).Meets(o.move.From) && p.inMajority(o.move.From) &&
			!slices.ContainsFunc(o.Faults, func(f Fault) bool { return p.at() < f.Until && uproots(f) })
	}
	streak := time.Duration(0)
	for p := o.ago(SampleInterval); p.tick > 0 && p.view().Cached == o.move.From && streak < rootTimeout; p = p.ago(SampleInterval) {
		if streak += SampleInterval; !reports(p) {
			streak = 0
		}
	}
	return streak >= rootTimeout
}

// rivalAnnounced reports whether the client's cache became stale through another node's gratuitous
// ARP, or just after two nodes had responded.
func (o outage) rivalAnnounced() bool {
	first := o.first()
	return first.within(handOver, func(p place) bool { return p.view().Cached != first.view().Cached || p.view().Answers.Len() > 1 })
}

// bothAnswered reports whether the target of the move also responded for the address recently.
func (o outage) bothAnswered() bool {
	return o.within(refresh, func(p place) bool { return (p.state().Views[0].Answers | p.state().Views[1].Answers).Meets(o.move.To) })
}
