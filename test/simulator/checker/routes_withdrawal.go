package checker

import (
	"slices"
	"time"
)

// This file defines when a node must withdraw a route that still works.

// mustWithdraw reports whether the manual demands that p.node withdraws its route.
func (p place) mustWithdraw() bool {
	return p.suffers(ProxyUnhealthy) && p.hasHealthyReplacement() || p.stopsWhileCordoned()
}

// suffers reports whether p.node is hit by a fault of the given kind right now.
func (p place) suffers(kind Kind) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.is(kind) && f.Hits.Meets(p.node) && f.isActive(p.at()) })
}

func (f Fault) isActive(at time.Duration) bool { return f.From <= at && at < f.Until }

// hasHealthyReplacement reports whether a healthy node has been a working next hop, and in contact with
// p.node, for long enough that p.node can rely on it.
func (p place) hasHealthyReplacement() bool {
	replacements := p.Workers &^ p.node &^ p.mayBeUnhealthy()
	for back := time.Duration(0); back <= regroupTimeout; back += SampleInterval {
		then := p.ago(back)
		replacements &= then.route().NextHops & then.routable() & then.now().Running & then.gossipPartners()
	}
	return replacements != 0
}

// mayBeUnhealthy returns the nodes whose rank a fault may have lowered.
func (p place) mayBeUnhealthy() (nodes Set) {
	for _, f := range p.Faults {
		if f.is(ProxyUnhealthy, NoNetwork, ForwardingOff) && f.From <= p.at() && p.at() <= f.Until+proxyClears {
			nodes |= f.Hits
		}
	}
	return nodes
}

// gossipPartners returns the nodes with which p.node can gossip.
func (p place) gossipPartners() (nodes Set) {
	for i := range p.node.all {
		nodes |= p.now().Gossip[i]
	}
	return nodes
}

// stopsWhileCordoned reports whether p.node's announcer is down, and was stopped after it had read that
// its Node is cordoned, drained or about to be removed.
func (p place) stopsWhileCordoned() bool {
	return slices.ContainsFunc(p.Faults, func(stop Fault) bool {
		return stop.is(Restart) && stop.Hits.Meets(p.node) && stop.isActive(p.at()) && p.cordonedThroughout(stop.From-reactionTime, p.at())
	})
}

// cordonedThroughout reports whether p.node was cordoned, drained or about to be removed for a whole period.
func (p place) cordonedThroughout(from, until time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool {
		return f.is(Cordon, Drain, Taint) && f.Hits.Meets(p.node) && f.isActive(from) && f.isActive(until)
	})
}
