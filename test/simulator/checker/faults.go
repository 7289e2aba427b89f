package checker

import (
	"slices"
	"time"
)

// What kinds of fault do, and how a fault relates to an outage.

func (f Fault) is(kinds ...Kind) bool { return slices.Contains(kinds, f.Kind) }

// silences tells whether the fault makes whole machines silent.
func (f Fault) silences() bool { return f.is(PowerOff, Unplug, Pause, Partition, SwitchOff) }

// endsProcess tells whether another announcer starts after the fault.
func (f Fault) endsProcess() bool {
	return f.is(Crash, Restart, ChangeRules, Shutdown, KubernetesDies, PowerOff)
}

// endsAnnouncer tells whether the others lose an announcer whose machine still runs.
func (f Fault) endsAnnouncer() bool {
	return f.is(Crash, Restart, Stall, ChangeRules, Shutdown, KubernetesDies, BlockGossip, ManagementLinkDown)
}

// cutsGossip tells whether the fault keeps announcers apart that share the clients' LAN.
func (f Fault) cutsGossip() bool { return f.is(BlockGossip, BlockIP, ManagementLinkDown) }

// disturbs tells whether the fault changes what announcers can find out about each other.
func (f Fault) disturbs() bool {
	return f.silences() || f.endsAnnouncer() || f.is(BlockIP, BlockEcho, ServiceLinkDown, ServiceLinkDeaf)
}

// cutsOff tells whether the fault takes machines from the clients or from the other nodes.
func (f Fault) cutsOff() bool { return f.silences() || f.is(ServiceLinkDown, BlockIP) }

// takesCarrier tells whether the fault takes the carrier from links to the clients.
func (f Fault) takesCarrier() bool { return f.is(Unplug, SwitchOff, ServiceLinkDown) }

// formerOwnerIsOut tells whether the node that had the address before a fault is not back
// for the nodes that the fault has hit.
func (o outage) formerOwnerIsOut(f Fault) bool {
	return o.before(f).within(handOver, func(then place) bool {
		former := then.view().Answers
		return o.within(time.Second, func(p place) bool {
			return !former.Meets(p.now().Running&p.now().OnLAN) || p.apart(former|f.Hits&p.candidates())
		})
	})
}

// cutsAPI tells whether announcers may miss changes during the fault.
func (f Fault) cutsAPI() bool {
	return f.silences() && !f.is(PowerOff) || f.is(CutAPI, APIOutage, ManagementLinkDown, Stall)
}

// missedChange tells whether a fault has kept a change that concerns the address from an announcer.
func (o outage) missedChange(f Fault) bool {
	return f.cutsAPI() && o.within(handOver, func(p place) bool {
		return p.uninformed(o.holders|o.move.To).Meets(f.Hits) || f.is(APIOutage) && p.uninformed(o.holders) != 0
	})
}

// sameEvent tells whether two faults are steps of one reboot.
func (f Fault) sameEvent(other Fault) bool {
	return f.Hits == other.Hits && f.From < other.Until && other.From < f.Until && !f.is(Partition) && !other.is(Partition)
}

// touches tells whether the fault hits a holder of the address, or cuts the client off.
func (o outage) touches(f Fault) bool {
	return f.Hits.Meets(o.holders) || f.is(Partition) && o.client == 1
}

// hitsCandidate tells whether the fault hits a node that might take the address.
func (o outage) hitsCandidate(f Fault) bool { return f.Hits.Meets(o.Workers & o.state().Forwarders) }

// began tells whether the fault began at least so long ago.
func (o outage) began(f Fault, ago time.Duration) bool { return o.at() >= f.From+ago }

// before returns the place just before the fault began.
func (o outage) before(f Fault) place { return o.ago(o.at() - f.From + 2*SampleInterval) }

// atEnd returns the place just before the fault ended.
func (o outage) atEnd(f Fault) place { return o.ago(o.at() - f.Until + SampleInterval) }

// healDecides tells whether a partition has ended during which no majority served the address to the first client.
func (o outage) healDecides(f Fault) bool {
	if !f.is(Partition) || !o.over(f) {
		return false
	}
	last := o.atEnd(f)
	return last.view().Answers == 0 || last.inMinority(o.move.From) != 0 && last.state().Views[1].Answers == o.move.To
}

// shortDeadUplink tells whether a partition that has ended kept a majority from its gateway and the
// API server, and was too short for them to notice that.
func (o outage) shortDeadUplink(f Fault) bool {
	last := o.atEnd(f)
	stranded := o.Gateway && !last.now().API.Meets(f.Hits)
	return stranded && last.inMajority(f.Hits) && f.Until-f.From < strandedAfter
}

// over tells whether the fault has ended.
func (o outage) over(f Fault) bool { return o.at() >= f.Until }

// lately tells whether a fault of some sort lasts, or has ended within a time.
func (o outage) lately(d time.Duration, sort func(Fault) bool) bool {
	return slices.ContainsFunc(o.Faults, func(f Fault) bool { return f.From <= o.at() && o.at() <= f.Until+d && sort(f) })
}

// overlaps tells whether another fault disturbs the announcers, or has only just ended.
func (o outage) overlaps(f Fault) bool {
	return o.lately(linkReturns+o.regrouped(), func(other Fault) bool { return other != f && other.disturbs() })
}

// meetsAnother tells whether another fault has come at once with a fault so far. Harmless
// kinds do not count.
func (o outage) meetsAnother(f Fault, harmless ...Kind) bool {
	return slices.ContainsFunc(o.Faults, func(other Fault) bool {
		return other != f && !other.is(harmless...) && other.From <= o.at() && other.From <= f.Until+atOnce && f.From <= other.Until+atOnce
	})
}

// amongThree tells whether two other faults have come at once with a fault so far.
func (o outage) amongThree(f Fault) bool {
	return slices.ContainsFunc(o.Faults, func(last Fault) bool {
		return last.From >= f.From && last.From <= min(o.at(), f.Until+atOnce) && o.faultsAt(last.From) >= 3
	})
}

// faultsAt counts the faults that last at some time, or have only just ended. A cordon is none.
func (r *Run) faultsAt(at time.Duration) int {
	return r.countEvents(func(f Fault) bool { return f.From <= at && at <= f.Until+atOnce && !f.is(Cordon) })
}

// countEvents counts the faults of some sort. The steps of a reboot are one.
func (r *Run) countEvents(sort func(Fault) bool) int {
	var events []Fault
	for _, f := range r.Faults {
		if sort(f) && !slices.ContainsFunc(events, f.sameEvent) {
			events = append(events, f)
		}
	}
	return len(events)
}

// sleptThrough tells whether an announcer has just woken, and another fault of some sort began or
// ended while it did not run.
func (o outage) sleptThrough(f Fault, sort func(Fault) bool) bool {
	during := func(at time.Duration) bool { return f.From <= at && at <= f.Until }
	return f.is(Stall, Pause) && o.over(f) && f.Hits.Meets(o.candidates()) &&
		slices.ContainsFunc(o.Faults, func(other Fault) bool {
			return other != f && sort(other) && (during(other.From) || during(other.ended))
		})
}

// startedDuring returns the nodes whose announcer has started since a fault began.
func (o outage) startedDuring(f Fault) (nodes Set) {
	for _, other := range o.Faults {
		if other.endsProcess() && other.Until > f.From && o.over(other) {
			nodes |= other.Hits
		}
	}
	return nodes
}

// echoDecides tells whether the members can find the silent machines of a fault by echo requests.
func (o outage) echoDecides(f Fault) bool {
	if f.is(PowerOff) && o.at() >= f.ended {
		return false // the machine replies again, and only its announcer is gone
	}
	return 2*f.Hits.Len() < o.Announcers.Len() && o.client == 0 && o.before(f).now().Echoless|o.now().Echoless == 0 && !o.overlaps(f)
}

// unpinged tells whether a fault's nodes answer no echo requests of any running announcer.
func (o outage) unpinged(f Fault) bool {
	blocked := func(node Set) bool {
		return o.lately(o.regrouped(), func(other Fault) bool { return other.is(BlockEcho) && other.Hits.Meets(node) })
	}
	for i := range (o.now().Running &^ f.Hits).all {
		if !blocked(Node(i)) {
			return blocked(f.Hits)
		}
	}
	return true
}

// held tells whether the manual promises a stand-in for the holders of the address.
func (o outage) held(f Fault) bool {
	forbidden := o.lately(o.regrouped(), func(other Fault) bool { return other.is(Drain, Cordon, Taint) && other.Hits.Meets(f.Hits) }) || o.unpinged(f)
	forbidden = forbidden || o.lately(o.at()-f.From, func(other Fault) bool { return other.is(ServiceLinkDeaf) }) // the stand-in may be unheard
	standIns := o.Workers &^ f.Hits
	for p := o.place; p.at() >= f.From && p.tick > 0; p = p.ago(SampleInterval) {
		standIns &= p.now().Running & p.now().OnLAN
	}
	return o.StandIn > 0 && standIns != 0 && !o.began(f, o.StandIn) && o.metWithin(o.StandIn, f.Hits) && !forbidden && !o.now().NotReady.Meets(f.Hits) &&
		!o.within(o.regrouped(), func(p place) bool { return p.now().Echoless != 0 })
}

// awaitsGossip tells whether only gossip can find the fault. An announcer that stops says so
// itself, and the time for dead Kubernetes includes that of the fast gossip. The slow gossip is
// bypassed only by the health checks of a stand-in.
func (o outage) awaitsGossip(f Fault) bool {
	unchecked := o.SlowGossip && !o.held(f)
	quicker := f.is(Restart, ChangeRules, Shutdown) || f.is(KubernetesDies) && !unchecked
	return o.touches(f) && o.undetected(f) && (f.cutsOff() && !o.echoDecides(f) || f.endsAnnouncer() && (!quicker || o.overlaps(f)))
}

// undetected tells whether members may still have to find the fault. They find a short one after its end.
func (o outage) undetected(f Fault) bool { return !o.over(f) || !o.began(f, o.regrouped()) }

// returns tells whether a node may recover its rank now, after the fault.
func (o outage) returns(f Fault) bool {
	wait := 3*o.Settle + 10*time.Second
	if o.StandIn == 0 || o.BareLinks || o.Inspection || o.within(wait, func(p place) bool { return p.now().Echoless != 0 }) {
		wait = time.Hour
	}
	if f.is(DropForwarded) {
		wait = max(wait, notForwardingPenalty)
	}
	return !f.is(Cordon, BlockEcho, Decoy) && o.at() <= f.Until+wait && (o.over(f) || f.disturbs())
}

// ownedBefore tells whether the node of a fault had the address for long enough to be seen serving it.
func (o outage) ownedBefore(f Fault) bool { return o.before(f).ago(atOnce).view().Answers == f.Hits }

// lacksEvidence tells whether a condition is missing under which witnesses accuse an owner: a TCP
// Service, links that they can pair, three announcers, no other fault, and no other node
// that may have been accused in the last ten minutes. A drained or cordoned node is still a witness.
func (o outage) lacksEvidence(f Fault) bool {
	otherReported := o.lately(notForwardingPenalty, func(other Fault) bool { return other.is(DropForwarded) && other.Hits != f.Hits })
	peers := o.now().Running &^ o.now().Older &^ f.Hits
	return o.OnlyUDP || o.BareLinks || peers.Len() < 2 || otherReported || o.meetsAnother(f, Drain, Cordon)
}

// settled tells whether the nodes of a fault may have come to the end of their settling.
func (o outage) settled(f Fault) bool {
	return f.disturbs() && o.at() >= f.Until+o.Settle && o.returns(f)
}

// prefersSuccessor tells whether a move leads to a preferred node from another.
func (o outage) prefersSuccessor() bool {
	return o.Preferred.Meets(o.move.To) && !o.Preferred.Meets(o.move.From)
}

// leavesLastResort tells whether a move leads away from a node that wants no addresses, counts as
// unheard, or may still be NotForwarding.
func (o outage) leavesLastResort() bool {
	leaving := o.lately(0, func(f Fault) bool { return f.is(Drain, Taint) && f.Hits.Meets(o.move.From) })
	reported := o.lately(notForwardingPenalty, func(f Fault) bool { return f.is(DropForwarded) && f.Hits.Meets(o.move.From) })
	return leaving || reported || o.ago(2*SampleInterval).state().Unheard
}

// leftOutByOlderRules returns the nodes that have NetworkUnavailable or the autoscaler's taint.
func (o outage) leftOutByOlderRules() (nodes Set) {
	for _, f := range o.Faults {
		if f.is(NoNetwork, Taint) && f.From <= o.at() && o.at() <= f.Until+probesTake {
			nodes |= f.Hits
		}
	}
	return nodes
}

// outdatesCondition tells whether a fault explains that the condition has to be written anew. It has
// moved the address, perhaps long after its end, or it has lately hit the owner or a possible writer.
func (o outage) outdatesCondition(f Fault) bool {
	moved := o.first().moves(time.Second) > 0
	if o.first().at() > f.Until+atOnce+o.slowerGossip() {
		return moved && f.affects.Meets(o.holders) && o.returns(f)
	}
	concerned := moved || f.disturbs() || f.cutsAPI() || f.Hits.Meets(o.holders|o.state().Named)
	return concerned && o.at() < f.Until+Recovery+o.slowerGossip()
}
