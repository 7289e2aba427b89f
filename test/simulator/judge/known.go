package judge

import "time"

// known are the exemptions that the manual does not admit. Each has the name of a known fault in
// test/promises, which says what a user sees. They pay only for what admitted does not cover.
var known = []exemption{
	{
		name:   "restart-forgets-link",
		allows: allowances{Dark: whileItLasts, WrongCondition: whileItLasts},
		covers: func(o outage, f Fault) bool {
			return f.is(ServiceLinkDeaf) && o.hitsCandidate(f) && o.forgotten(f.Hits)
		},
	},
	{
		name:   "gossip-is-slower",
		allows: allowances{Dark: 3 * time.Second, BothSides: 3 * time.Second, TwoMACs: 2 * time.Second}, after: regroupWithin,
		covers: func(o outage, f Fault) bool {
			if o.symptom == TwoMACs { // the node does not know yet that it is in a minority
				return f.cutsGossip() && o.touches(f) && !o.began(f, byGossip+o.regrouped())
			}
			return o.awaitsGossip(f) && (f.is(Partition, SwitchOff) || o.overlaps(f)) || f.is(Partition) && f.Hits.Len() > 1 && o.touches(f)
		},
	},
	{
		name: "missed-change",
		allows: allowances{
			Dark: staleAfter + 10*time.Second, TwoMACs: staleAfter + 10*time.Second, StaleCache: staleAfter + 10*time.Second,
			Moved: times(4), WrongCondition: staleAfter,
		}, after: staleAfter,
		covers: func(o outage, f Fault) bool {
			return f.cutsAPI() && o.within(handOver, func(p place) bool {
				return p.uninformed(o.holders|o.move.To).Meets(f.Hits) || f.is(APIOutage) && p.uninformed(o.holders) != 0
			})
		},
	},
	{
		name:   "cache-outlives-partition",
		allows: allowances{StaleCache: refresh}, after: refresh + regroupWithin,
		covers: func(o outage, f Fault) bool { return f.is(Partition, ServiceLinkDeaf) && o.touches(f) },
	},
	{
		name:   "second-fault-ends-hold",
		allows: allowances{Moved: times(1)}, after: regroupWithin,
		covers: func(o outage, f Fault) bool { return f.endsAnnouncer() && o.touches(f) && o.overlaps(f) },
	},
	{
		name:   "rejoin-moves-addresses",
		allows: allowances{Moved: times(6), Dark: time.Second}, after: regroupWithin,
		covers: func(o outage, f Fault) bool {
			return f.disturbs() && !f.endsProcess() && !f.is(Partition) && o.over(f) && o.within(regroupWithin, func(p place) bool {
				return f.affects.Meets(o.holders | o.move.To | p.view().Cached)
			})
		},
	},
	{
		name:   "heal-meets-announcement",
		allows: allowances{Moved: times(4)}, after: handOver,
		covers: func(o outage, f Fault) bool {
			return f.is(Partition) && o.over(f) && !o.began(f, 2*o.regrouped()) && f.affects.Meets(o.move.From|o.move.To)
		},
	},
	{
		name:   "management-link-of-two",
		allows: allowances{Dark: time.Minute},
		covers: func(o outage, f Fault) bool {
			return f.is(ManagementLinkDown) && o.touches(f) && o.inMinority(o.candidates()) == o.candidates()
		},
	},
	{
		name:   "outdated-death-notice",
		allows: allowances{Moved: times(1)}, after: byGossip,
		covers: func(o outage, f Fault) bool {
			return f.is(Stall, Pause) && o.over(f) && o.disturbedDuring(f, o.move.From)
		},
	},
	{
		name:   "stand-in-holds-nothing",
		allows: allowances{Dark: time.Minute},
		covers: func(o outage, f Fault) bool {
			return o.BareLinks && f.endsAnnouncer() && o.touches(f) && o.lately(0, func(other Fault) bool { return other.is(BlockEcho) })
		},
	},
	{
		name:   "settle-together",
		allows: allowances{Moved: times(3), TwoMACs: handOver, StaleCache: handOver}, after: time.Hour,
		covers: func(o outage, f Fault) bool {
			keepsHomes := !o.Hash && o.now().Older == 0 && o.Preferred == 0
			return !keepsHomes && o.settled(f) && (f.affects&(o.holders|o.move.To)).Len() > 1 && o.moves(handOver+2*Every) > 1
		},
	},
	{
		name:   "faults-overlap",
		allows: allowances{Dark: 3 * time.Second, TwoMACs: 3 * time.Second, StaleCache: 3 * time.Second, Moved: times(3)}, after: overlapWithin,
		covers: func(o outage, f Fault) bool {
			return (o.touches(f) || f.affects.Meets(o.holders|o.move.To)) && !f.is(Cordon) &&
				o.lately(overlapWithin, func(other Fault) bool {
					return other != f && (other.disturbs() || other.cutsAPI()) && !other.sameEvent(f)
				})
		},
	},
}

// overlapWithin is how long after a fault its effects still mix with those of the next.
const overlapWithin = 30 * time.Second
