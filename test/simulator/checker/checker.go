package checker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Verdict is the result of Check for one run.
type Verdict struct {
	Findings []Finding // by time
	Tally
}

// Unknown returns the findings that no known fault explains.
func (v Verdict) Unknown() []Finding {
	return slices.DeleteFunc(slices.Clone(v.Findings), func(f Finding) bool { return f.Known != "" })
}

// A Finding is an outage or a move that the manual does not allow.
type Finding struct {
	At, Until time.Duration // its first and its last moment
	Symptom   Symptom
	Text      string

	// Known is the name of the known fault that explains the finding within its bound, or empty.
	Known string
}

func (f Finding) String() string { return fmt.Sprintf("at %s: %s", f.At, f.Text) }

// Check charges each outage and move in r to an exemption, and returns the uncovered remainder as
// findings.
func Check(r *Run) Verdict {
	r = r.withEffects()
	l := ledger{Run: r, spent: map[account]time.Duration{}}
	l.verdict.Tally = newTally(r)
	for _, c := range r.checks(int(startupPeriod / SampleInterval)) {
		l.follow(c.place, c.symptom)
	}
	for _, m := range r.Moves {
		l.checkMove(m)
	}
	slices.SortStableFunc(l.verdict.Findings, func(a, b Finding) int { return int(a.At - b.At) })
	return l.verdict
}

// withEffects returns a copy of the run with Fault.affects and Fault.ended filled in. A fault that
// terminates an announcer is extended until the new process has synced, which requires the API
// server. A lost carrier is extended until the interface has its address again.
func (r *Run) withEffects() *Run {
	out := *r
	out.Faults = slices.Clone(r.Faults)
	for i := range out.Faults {
		f := &out.Faults[i]
		f.affects, f.ended = f.Hits, f.Until
		for p := (place{Run: r, tick: int(f.From/SampleInterval) + 1}); f.disturbs() && p.tick < len(r.Samples); p.tick++ {
			awaitsProcess := f.endsProcess() && !p.now().Running.Meets(f.Hits)
			awaitsAddress := (f.takesCarrier() || f.is(ManagementLinkDown)) && p.now().NoAddress.Meets(f.Hits)
			if p.at() > f.Until && !awaitsProcess && !awaitsAddress {
				break
			}
			f.Until = max(f.Until, p.at())
			f.affects |= p.inMinority(r.Announcers)
		}
	}
	return &out
}

// ledger tracks the allowances spent during one call of Check.
type ledger struct {
	*Run
	spent       map[account]time.Duration
	totalOutage [MaxAddresses][2]time.Duration // see maxTotalOutage
	verdict     Verdict
}

// account names one allowance.
type account struct {
	exemption       string
	symptom         Symptom
	address, client int
	node            Set
	cause           int // the index of a fault, or the first sample of an outage
}

// follow checks every outage with symptom s for the address and client of p.
func (l *ledger) follow(p place, s Symptom) {
	for p.tick < len(l.Samples) {
		if p.has(s) {
			p = l.checkOutage(newOutage(p, s))
		} else {
			p.tick++
		}
	}
}

// checkOutage charges each sample of an outage, records any findings, and returns the place after
// its last sample.
func (l *ledger) checkOutage(o outage) place {
	b, charged := bill{}, map[string]time.Duration{}
	unexcused := map[string][]outage{} // samples by known fault; "" for uncovered samples
	for ; o.goesOn(); o.tick++ {
		o.holders |= o.view().Answers | o.view().Speakers | o.view().Cached
		e, covered := l.charge(o, b)
		if covered {
			charged[e.name] += SampleInterval
			l.addToTotalOutage(o, e)
		}
		if !covered || e.known {
			unexcused[e.knownAs()] = append(unexcused[e.knownAs()], o)
		}
	}
	l.verdict.addOutage(o.symptom, o.lasted(), charged)
	for _, known := range slices.Sorted(maps.Keys(unexcused)) {
		samples := unexcused[known]
		first, last := samples[0], samples[len(samples)-1]
		l.verdict.Findings = append(l.verdict.Findings, Finding{
			At: first.at(), Until: last.at(), Symptom: o.symptom, Known: known,
			Text: fmt.Sprintf("%s. It lasts %s, and no exemption covers %s of that", first.describe(), o.lasted(), time.Duration(len(samples))*SampleInterval),
		})
	}
	return o.place
}

// maxTotalOutage limits how long an address may be unreachable in total during one run, so that
// short outages cannot add up unnoticed. Unlimited allowances do not count. The limit scales with
// gossip's detection time.
const maxTotalOutage = 30 * time.Second

func (l *ledger) addToTotalOutage(o outage, e exemption) {
	if o.symptom != Unreachable || e.allows[Unreachable] == whileItLasts || e.long {
		return
	}
	sum := &l.totalOutage[o.address][o.client]
	*sum += SampleInterval
	if l.slowerGossip() == 0 {
		l.verdict.WorstTotalOutage = max(l.verdict.WorstTotalOutage, *sum)
	}
	if bound := maxTotalOutage * (l.detected() / byGossip); *sum == bound+SampleInterval {
		text := fmt.Sprintf("%s has been unreachable for over %s in total", l.Addresses[o.address], bound)
		l.verdict.Findings = append(l.verdict.Findings, Finding{At: o.at(), Until: o.at(), Symptom: Unreachable, Text: text})
	}
}

func (l *ledger) checkMove(m Move) {
	if m.At < startupPeriod || m.From == 0 {
		return
	}
	tick := min(int((m.At+SampleInterval-1)/SampleInterval), len(l.Samples)-1)
	o := outage{place: place{Run: l.Run, tick: tick, address: m.Address}, symptom: Moved, move: m, holders: m.From}
	o.since = o.tick
	if o.ago(SampleInterval).has(StaleCache) && o.ago(SampleInterval).view().Answers == m.To {
		return // the client only caught up, and its stale cache is checked separately
	}
	if !o.within(l.detected(), func(p place) bool { return p.at() < m.At && p.view().Answers != 0 }) {
		return // the move ends a long outage, which is checked separately
	}
	e, covered := l.charge(o, bill{})
	if covered {
		l.verdict.addOutage(Moved, 0, map[string]time.Duration{e.name: 0})
	}
	if !covered || e.known {
		text := fmt.Sprintf("%s moves from %s to %s, and no exemption covers that", l.Addresses[m.Address], l.names(m.From), l.names(m.To))
		l.verdict.Findings = append(l.verdict.Findings, Finding{At: m.At, Until: m.At, Symptom: Moved, Text: text, Known: e.knownAs()})
	}
}

// charge deducts one sample or move from the first exemption that covers it and has allowance left.
// It returns false if there is no such exemption.
func (l *ledger) charge(o outage, b bill) (exemption, bool) {
	for _, e := range exemptions {
		allowance := e.allowance(&l.Cluster, o.symptom)
		if allowance == 0 {
			continue
		}
		for i, f := range l.Faults {
			if !e.applies(o, f) {
				continue
			}
			if allowance == whileItLasts {
				return e, true
			}
			a := account{e.name, o.symptom, o.address, o.client, o.node, i}
			if e.eachOutage {
				a.cause = o.since
			}
			p := payer{fault: i}
			if e.known {
				p = payer{known: e.name}
			}
			if l.spent[a] < allowance && b.pay(p, allowance) {
				l.spent[a] += SampleInterval
				return e, true
			}
		}
	}
	return exemption{}, false
}

// A bill records how much of one outage was charged to each payer.
type bill map[payer]payment

// payer is a fault of the run, or a known fault of the product.
type payer struct {
	fault int    // its index
	known string // its name
}

type payment struct {
	paid    time.Duration
	largest time.Duration // of the payer's allowances that have applied to the outage
}

// pay charges one sample to p. It returns false if p has used up its largest allowance.
func (b bill) pay(p payer, allowance time.Duration) bool {
	sum := b[p]
	sum.largest = max(sum.largest, allowance)
	if sum.paid >= sum.largest {
		return false
	}
	sum.paid += SampleInterval
	b[p] = sum
	return true
}

func (c *Cluster) names(nodes Set) string {
	if nodes == 0 {
		return "none"
	}
	var names []string
	for i := range nodes.all {
		names = append(names, c.Nodes[i])
	}
	return strings.Join(names, "+")
}
