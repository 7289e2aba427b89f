package checker

import (
	"slices"
	"time"
)

// This file classifies faults, and relates them to outages.

func (f Fault) is(kinds ...Kind) bool { return slices.Contains(kinds, f.Kind) }

// silences reports whether the fault makes whole nodes unreachable.
func (f Fault) silences() bool { return f.is(PowerOff, Unplug, Pause, Partition, SwitchOff) }

// endsProcess reports whether the fault terminates the announcer, so that a new process starts
// afterwards.
func (f Fault) endsProcess() bool {
	return f.is(Crash, Restart, Shutdown, KubernetesDies, PowerOff)
}

// endsAnnouncer reports whether the fault makes an announcer unreachable while its node keeps
// running.
func (f Fault) endsAnnouncer() bool {
	return f.is(Crash, Restart, Stall, Shutdown, KubernetesDies, BlockGossip, ManagementLinkDown)
}

// cutsGossip reports whether the fault blocks gossip between announcers that still share the
// clients' LAN.
func (f Fault) cutsGossip() bool { return f.is(BlockGossip, BlockIP, ManagementLinkDown) }

// disturbs reports whether the fault affects how announcers observe each other.
func (f Fault) disturbs() bool {
	return f.silences() || f.endsAnnouncer() || f.is(BlockIP, BlockEcho, ServiceLinkDown, ServiceLinkDeaf)
}

// cutsOff reports whether the fault disconnects nodes from the clients or from the other nodes.
func (f Fault) cutsOff() bool { return f.silences() || f.is(ServiceLinkDown, BlockIP) }

// takesCarrier reports whether client-facing interfaces lose their carrier during the fault.
func (f Fault) takesCarrier() bool { return f.is(Unplug, SwitchOff, ServiceLinkDown) }

// formerOwnerIsOut reports whether the node that owned the address before f is still down, or
// unreachable from the nodes that f hit.
func (o outage) formerOwnerIsOut(f Fault) bool {
	return o.before(f).within(handOver, func(then place) bool {
		former := then.view().Answers
		return o.within(time.Second, func(p place) bool {
			return !former.Meets(p.now().Running&p.now().OnLAN) || p.apart(former|f.Hits&p.candidates())
		})
	})
}

// cutsAPI reports whether announcers may miss API changes during the fault.
func (f Fault) cutsAPI() bool {
	return f.silences() && !f.is(PowerOff) || f.is(CutAPI, APIOutage, ManagementLinkDown, Stall)
}

// missedChange reports whether f made an announcer miss an API change that affects the address.
func (o outage) missedChange(f Fault) bool {
	return f.cutsAPI() && o.within(handOver, func(p place) bool {
		return p.uninformed(o.holders|o.move.To).Meets(f.Hits) || f.is(APIOutage) && p.uninformed(o.holders) != 0
	})
}

// sameEvent reports whether two faults are steps of the same reboot.
func (f Fault) sameEvent(other Fault) bool {
	return f.Hits == other.Hits && f.From < other.Until && other.From < f.Until && !f.is(Partition) && !other.is(Partition)
}

// touches reports whether f hits one of o.holders, or cuts the client off.
func (o outage) touches(f Fault) bool {
	return f.Hits.Meets(o.holders) || f.is(Partition) && o.client == 1
}

// hitsCandidate reports whether f hits a node that might take the address.
func (o outage) hitsCandidate(f Fault) bool { return f.Hits.Meets(o.Workers & o.state().Forwarders) }

// began reports whether f began at least the given time before the current sample.
func (o outage) began(f Fault, ago time.Duration) bool { return o.at() >= f.From+ago }

// before returns the place just before the fault began.
func (o outage) before(f Fault) place { return o.ago(o.at() - f.From + 2*SampleInterval) }

// atEnd returns the place just before the fault ended.
func (o outage) atEnd(f Fault) place { return o.ago(o.at() - f.Until + SampleInterval) }

// healDecides reports whether f is a healed partition during which no majority served the address
// to the first client.
func (o outage) healDecides(f Fault) bool {
	if !f.is(Partition) || !o.over(f) {
		return false
	}
	last := o.atEnd(f)
	return last.view().Answers == 0 || last.inMinority(o.move.From) != 0 && last.state().Views[1].Answers == o.move.To
}

// shortDeadUplink reports whether the healed partition f cut a majority off from its gateway and
// the API server, too briefly for those nodes to detect it.
func (o outage) shortDeadUplink(f Fault) bool {
	last := o.atEnd(f)
	stranded := o.Gateway && !last.now().API.Meets(f.Hits)
	return stranded && last.inMajority(f.Hits) && f.Until-f.From < strandedAfter
}

// over reports whether f has ended by the current sample.
func (o outage) over(f Fault) bool { return o.at() >= f.Until }

// lately reports whether a fault that matches the predicate is active, or ended within the last d.
func (o outage) lately(d time.Duration, sort func(Fault) bool) bool {
	return slices.ContainsFunc(o.Faults, func(f Fault) bool { return f.From <= o.at() && o.at() <= f.Until+d && sort(f) })
}

// overlaps reports whether a fault other than f disturbs the announcers, or did until just now.
func (o outage) overlaps(f Fault) bool {
	return o.lately(linkReturns+o.regrouped(), func(other Fault) bool { return other != f && other.disturbs() })
}

// meetsAnother reports whether another fault so far was simultaneous with f (see atOnce). It
// ignores the harmless kinds.
func (o outage) meetsAnother(f Fault, harmless ...Kind) bool {
	return slices.ContainsFunc(o.Faults, func(other Fault) bool {
		return other != f && !other.is(harmless...) && other.From <= o.at() && other.From <= f.Until+atOnce && f.From <= other.Until+atOnce
	})
}

// amongThree reports whether two other faults so far were simultaneous with f.
func (o outage) amongThree(f Fault) bool {
	return slices.ContainsFunc(o.Faults, func(last Fault) bool {
		return last.From >= f.From && last.From <= min(o.at(), f.Until+atOnce) && o.faultsAt(last.From) >= 3
	})
}

// faultsAt counts the faults that are active at the given time or have just ended, excluding
// cordons.
func (r *Run) faultsAt(at time.Duration) int {
	return r.countEvents(func(f Fault) bool { return f.From <= at && at <= f.Until+atOnce && !f.is(Cordon) })
}

// countEvents counts the faults that match the predicate. The steps of a reboot count as one fault.
func (r *Run) countEvents(sort func(Fault) bool) int {
	var events []Fault
	for _, f := range r.Faults {
		if sort(f) && !slices.ContainsFunc(events, f.sameEvent) {
			events = append(events, f)
		}
	}
	return len(events)
}

// sleptThrough reports whether f is a finished stall or pause of a candidate, during which another
// fault that matches the predicate began or ended.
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

// echoDecides reports whether pings are enough to detect the nodes that f made unreachable.
func (o outage) echoDecides(f Fault) bool {
	if f.is(PowerOff) && o.at() >= f.ended {
		return false // the node replies again, and only its announcer is down
	}
	return 2*f.Hits.Len() < o.Announcers.Len() && o.client == 0 && !o.overlaps(f)
}

// unpinged reports whether no running announcer can ping the nodes that f hit.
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

// held reports whether the manual promises that the nodes hit by f keep their addresses through a
// stand-in (the state plan.Held).
func (o outage) held(f Fault) bool {
	forbidden := o.lately(o.regrouped(), func(other Fault) bool { return other.is(Drain, Cordon, Taint) && other.Hits.Meets(f.Hits) }) || o.unpinged(f)
	forbidden = forbidden || o.lately(o.at()-f.From, func(other Fault) bool { return other.is(ServiceLinkDeaf) }) // the stand-in may be in the wrong VLAN
	standIns := o.Workers &^ f.Hits
	for p := o.place; p.at() >= f.From && p.tick > 0; p = p.ago(SampleInterval) {
		standIns &= p.now().Running & p.now().OnLAN
	}
	return o.StandIn > 0 && standIns != 0 && !o.began(f, o.StandIn) && o.metWithin(o.StandIn, f.Hits) && !forbidden && !o.now().NotReady.Meets(f.Hits)
}

// standInProbesFailed reports whether no Service has responded through any node for long enough to
// end the stand-in for f. Probes that had already failed long before f do not count.
func (o outage) standInProbesFailed(f Fault) bool {
	workedBefore := o.before(f).within(baselineTimeout, place.anyServiceResponds)
	failedThroughout := func(p place) bool {
		duringFault := p.at()-failedRoundsSpan >= f.From
		return duringFault && !p.within(failedRoundsSpan-SampleInterval, place.anyServiceResponds)
	}
	return !o.OnlyUDP && workedBefore && o.within(o.regrouped(), failedThroughout)
}

// awaitsGossip reports whether only gossip can detect f. That excludes an announcer that stops
// cleanly, because it notifies the others. It also excludes dead Kubernetes, whose own allowance
// includes fast gossip. With slow gossip, that applies only if a stand-in's health checks are
// running.
func (o outage) awaitsGossip(f Fault) bool {
	unchecked := o.SlowGossip && !o.held(f)
	quicker := f.is(Restart, Shutdown) || f.is(KubernetesDies) && !unchecked
	return o.touches(f) && o.undetected(f) && (f.cutsOff() && !o.echoDecides(f) || f.endsAnnouncer() && (!quicker || o.overlaps(f)))
}

// undetected reports whether members may not have detected f yet. A short fault may be detected
// after it ends.
func (o outage) undetected(f Fault) bool { return !o.over(f) || !o.began(f, o.regrouped()) }

// returns reports whether a node that f hit may be recovering its rank at the current sample.
func (o outage) returns(f Fault) bool {
	wait := 3*o.Settle + 10*time.Second
	if o.StandIn == 0 || o.BareLinks || o.Inspection {
		wait = time.Hour
	}
	if f.is(DropForwarded) {
		wait = max(wait, notForwardingPenalty)
	}
	return !f.is(Cordon, BlockEcho, Decoy) && o.at() <= f.Until+wait && (o.over(f) || f.disturbs())
}

// ownedBefore reports whether the node that f hit had owned the address long enough for a probe to
// succeed through it.
func (o outage) ownedBefore(f Fault) bool { return o.before(f).ago(atOnce).view().Answers == f.Hits }

// lacksEvidence reports whether peers may be unable to report the owner as not forwarding. They
// need a TCP Service, interfaces that they can pair, three announcers, no other fault, and no other
// node reported in the last ten minutes. A drained or cordoned node still probes.
func (o outage) lacksEvidence(f Fault) bool {
	otherReported := o.lately(notForwardingPenalty, func(other Fault) bool { return other.is(DropForwarded) && other.Hits != f.Hits })
	peers := o.now().Running &^ f.Hits
	return o.OnlyUDP || o.BareLinks || peers.Len() < 2 || otherReported || o.meetsAnother(f, Drain, Cordon)
}

// settled reports whether the nodes that f hit may have finished settling (the hold-down after a
// node returns).
func (o outage) settled(f Fault) bool {
	return f.disturbs() && o.at() >= f.Until+o.Settle && o.returns(f)
}

// prefersSuccessor reports whether the address moves from an ordinary node to a preferred node.
func (o outage) prefersSuccessor() bool {
	return o.Preferred.Meets(o.move.To) && !o.Preferred.Meets(o.move.From)
}

// leavesLastResort reports whether the address moves off a node that is drained, tainted or
// Unheard, or may still be NotForwarding.
func (o outage) leavesLastResort() bool {
	leaving := o.lately(0, func(f Fault) bool { return f.is(Drain, Taint) && f.Hits.Meets(o.move.From) })
	reported := o.lately(notForwardingPenalty, func(f Fault) bool { return f.is(DropForwarded) && f.Hits.Meets(o.move.From) })
	return leaving || reported || o.ago(2*SampleInterval).state().Unheard
}

// outdatesCondition reports whether f explains a stale Announced condition. Either f moved the
// address, perhaps long after it ended, or it recently hit the owner or a possible writer.
func (o outage) outdatesCondition(f Fault) bool {
	moved := o.first().moves(time.Second) > 0
	if o.first().at() > f.Until+atOnce+o.slowerGossip() {
		return moved && f.affects.Meets(o.holders) && o.returns(f)
	}
	concerned := moved || f.disturbs() || f.cutsAPI() || f.Hits.Meets(o.holders|o.state().Named)
	return concerned && o.at() < f.Until+Recovery+o.slowerGossip()
}
