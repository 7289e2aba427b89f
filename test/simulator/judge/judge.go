package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Verdict is what Judge found in one run.
type Verdict struct {
	Findings []Finding // by time
	Tally
}

// Finding is something wrong that no exemption covers.
type Finding struct {
	At   time.Duration
	Text string
}

func (f Finding) String() string { return fmt.Sprintf("at %s: %s", f.At, f.Text) }

// Judge charges all that was wrong in a run to exemptions.
func Judge(r *Run) Verdict {
	r = r.withEffects()
	l := ledger{Run: r, spent: map[account]time.Duration{}}
	l.verdict.Tally = newTally(r)
	for address := range r.Addresses {
		for client := range 2 {
			for _, s := range lastingSymptoms {
				l.follow(place{r, int(startWithin / Every), address, client}, s)
			}
		}
	}
	for _, m := range r.Moves {
		l.judgeMove(m)
	}
	slices.SortStableFunc(l.verdict.Findings, func(a, b Finding) int { return int(a.At - b.At) })
	return l.verdict
}

// withEffects returns a copy of the run whose faults know whom they affect. A fault that ends an
// announcer lasts until the next one knows the cluster, which takes an API server.
func (r *Run) withEffects() *Run {
	out := *r
	out.Faults = slices.Clone(r.Faults)
	for i := range out.Faults {
		f := &out.Faults[i]
		f.affects, f.ended = f.Hits, f.Until
		for p := (place{Run: r, tick: int(f.From/Every) + 1}); f.disturbs() && p.tick < len(r.Samples); p.tick++ {
			if p.at() > f.Until && (!f.endsProcess() || p.now().Running.Meets(f.Hits)) {
				break
			}
			f.Until = max(f.Until, p.at())
			f.affects |= p.inMinority(r.Announcers)
		}
	}
	return &out
}

// ledger is the state of one judgement.
type ledger struct {
	*Run
	spent    map[account]time.Duration
	darkness [MaxAddresses][2]time.Duration // see darkInAll
	verdict  Verdict
}

// account names one allowance.
type account struct {
	exemption       string
	symptom         Symptom
	address, client int
	cause           int // the index of a fault, or the first sample of an outage
}

// follow judges all outages of one kind at one place.
func (l *ledger) follow(p place, s Symptom) {
	for p.tick < len(l.Samples) {
		if !p.has(s) {
			p.tick++
			continue
		}
		o := newOutage(p, s)
		charged, uncovered := map[string]time.Duration{}, time.Duration(0)
		var first Finding
		for ; o.goesOn(); o.tick++ {
			o.holders |= o.view().Answers | o.view().Speakers | o.view().Cached
			switch e, ok := l.charge(o); {
			case ok:
				charged[e.name] += Every
				l.addDarkness(o, e)
			case uncovered == 0:
				first = Finding{o.at(), o.describe()}
				fallthrough
			default:
				uncovered += Every
			}
		}
		l.verdict.addOutage(s, o.lasted(), charged)
		if uncovered > 0 {
			l.find(first.At, "%s. It lasts %s, and no exemption covers %s of that", first.Text, o.lasted(), uncovered)
		}
		p = o.place
	}
}

// darkInAll bounds the sum of an address's darkness in one run, so that many short outages
// cannot add up unnoticed. It leaves out what the manual admits without a limit.
// It grows with a slower preset as the time of gossip does.
const darkInAll = 30 * time.Second

func (l *ledger) addDarkness(o outage, e exemption) {
	if o.symptom != Dark || e.allows[Dark] == whileItLasts {
		return
	}
	sum := &l.darkness[o.address][o.client]
	*sum += Every
	if l.slowerGossip() == 0 {
		l.verdict.Darkest = max(l.verdict.Darkest, *sum)
	}
	if bound := darkInAll * (l.detected() / byGossip); *sum == bound+Every {
		l.find(o.at(), "%s has been dark for over %s in all", l.Addresses[o.address], bound)
	}
}

func (l *ledger) judgeMove(m Move) {
	if m.At < startWithin || m.From == 0 {
		return
	}
	o := outage{place: place{l.Run, min(int((m.At+Every-1)/Every), len(l.Samples)-1), m.Address, 0}, symptom: Moved, move: m, holders: m.From}
	o.since = o.tick
	if o.ago(Every).has(StaleCache) && o.ago(Every).view().Answers == m.To {
		return // the client has only caught up, and that outage is judged
	}
	if !o.within(l.detected(), func(p place) bool { return p.at() < m.At && p.view().Answers != 0 }) {
		return // the move ends a long darkness, and that outage is judged
	}
	if e, ok := l.charge(o); ok {
		l.verdict.addOutage(Moved, 0, map[string]time.Duration{e.name: 0})
	} else {
		l.find(m.At, "%s moves from %s to %s, and no exemption covers that", l.Addresses[m.Address], l.names(m.From), l.names(m.To))
	}
}

// charge takes one sample or one move from the first allowance that covers it and has any left.
func (l *ledger) charge(o outage) (payer exemption, ok bool) {
	for _, e := range admitted {
		allowance := e.allowance(&l.Cluster, o.symptom)
		spend := func(cause int) bool {
			a := account{e.name, o.symptom, o.address, o.client, cause}
			if l.spent[a] >= allowance {
				return false
			}
			l.spent[a] += Every
			return true
		}
		if allowance == 0 {
			continue
		}
		if e.eachOutage != nil && e.eachOutage(o) && spend(o.since) {
			return e, true
		}
		for i, f := range l.Faults {
			if e.covers != nil && f.From <= o.at()+Every && o.at() <= f.Until+e.after+l.slowerGossip() && e.covers(o, f) && spend(i) {
				return e, true
			}
		}
	}
	return exemption{}, false
}

func (l *ledger) find(at time.Duration, format string, args ...any) {
	l.verdict.Findings = append(l.verdict.Findings, Finding{at, fmt.Sprintf(format, args...)})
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
