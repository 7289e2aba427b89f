package checker

import (
	"fmt"
	"slices"
	"time"
)

// Symptom is a way in which an address can be wrong.
type Symptom string

// The symptoms.
const (
	Unreachable    Symptom = "unreachable"       // a node could serve the address, but no ARP reply leads to such a node
	TwoMACs        Symptom = "two MACs"          // one ARP request gets replies with two MACs
	StaleCache     Symptom = "stale cache"       // a client has cached a MAC other than the one in the replies
	BothSides      Symptom = "both sides answer" // of a partition, despite quorum: majority
	WrongCondition Symptom = "wrong condition"   // Announced contradicts the wire
	Moved          Symptom = "moved"             // it has no duration
)

var (
	lastingSymptoms = []Symptom{Unreachable, TwoMACs, StaleCache, BothSides, WrongCondition}
	allSymptoms     = slices.Concat(lastingSymptoms, []Symptom{Moved}, nextHopSymptoms, routeReportSymptoms)
)

// startupPeriod is the startup period of a new cluster, which is not checked.
const startupPeriod = 10 * time.Second

// place is an address as one client sees it at one sample.
type place struct {
	*Run
	tick, address, client int

	node Set // the node that one of the nextHopSymptoms is about
}

// A check is a symptom to look for, and where.
type check struct {
	place   place
	symptom Symptom
}

// checks returns each lasting symptom that the cluster can show, with each place of the given sample
// that can show it.
func (r *Run) checks(tick int) (all []check) {
	for address := range r.Addresses {
		p := place{Run: r, tick: tick, address: address}
		all = slices.Concat(all, p.layer2Checks(), p.routeChecks())
	}
	return all
}

// layer2Checks returns the checks of p's address for both clients.
func (p place) layer2Checks() (all []check) {
	if p.NoLayer2 {
		return nil
	}
	for p.client = range 2 {
		for _, s := range lastingSymptoms {
			all = append(all, check{p, s})
		}
	}
	return all
}

func (p place) at() time.Duration { return time.Duration(p.tick) * SampleInterval }
func (p place) now() *Sample      { return &p.Samples[p.tick] }
func (p place) state() *Address   { return &p.now().Addresses[p.address] }
func (p place) view() View        { return p.state().Views[p.client] }

// ago returns the same place at an earlier time.
func (p place) ago(d time.Duration) place {
	p.tick = max(0, p.tick-int(d/SampleInterval))
	return p
}

// side returns the nodes on the client's side of a partition, or all.
func (p place) side() Set {
	if p.client == 1 && p.now().Partitioned {
		return p.now().Far
	}
	return ^p.now().Far
}

// serving returns the nodes that would serve the client if it had their MAC.
func (p place) serving() Set { return p.side() & p.now().OnLAN & p.Workers & p.state().Forwarders }

// candidates returns the nodes that could announce the address to the client, and serve it.
func (p place) candidates() Set { return p.serving() & p.now().Running }

// has reports whether the place shows symptom s. Without a partition, the second client differs
// from the first only in its cache.
func (p place) has(s Symptom) bool {
	v, apart := p.view(), p.client == 0 || p.now().Partitioned
	switch s {
	case Unreachable:
		return apart && p.candidates() != 0 && !v.Answers.Meets(p.serving())
	case TwoMACs:
		return apart && v.Answers.Len() > 1
	case StaleCache:
		return v.Answers.Len() == 1 && v.Answers.Meets(p.serving()) && v.Cached != v.Answers &&
			(apart || v.Cached != p.state().Views[0].Cached)
	case BothSides:
		return p.client == 1 && apart && p.Quorum && v.Answers != 0 && p.state().Views[0].Answers != 0
	case WrongCondition:
		return p.client == 0 && p.conditionIsWrong()
	}
	return p.hasRouteSymptom(s)
}

// conditionIsWrong reports whether Announced contradicts the ARP replies although the responsible
// announcer could write it. If no node replies, writing requires a majority. The absence of all
// announcers is reported by the controller, which is not simulated. With BGP, a route is reason enough
// for True: see WrongRouteStatus.
func (p place) conditionIsWrong() bool {
	s, a := p.now(), p.state()
	writers := s.Running & s.API &^ s.Behind
	answers, speakers := a.Views[0].Answers|a.Views[1].Answers, a.Views[0].Speakers|a.Views[1].Speakers
	if answers == 0 {
		return !p.BGP && a.Announced && s.Running&^writers == 0 && p.inMajority(writers)
	}
	return answers.Len() == 1 && speakers&^writers == 0 && (!a.Announced || a.Named != answers)
}

// inMajority reports whether nodes is not empty, and each of them gossips with a majority.
func (p place) inMajority(nodes Set) bool { return nodes != 0 && p.inMinority(nodes) == 0 }

// isMinority reports whether side contains at most half of the expected announcers. With
// bystanders, the advertisement selects only the workers, and the other announcers only break a
// tie.
func (c *Cluster) isMinority(side Set) bool {
	lead := (side & c.Workers).Len() - (c.Workers &^ side).Len()
	if c.Bystanders > 0 && lead != 0 {
		return lead < 0
	}
	return 2*side.Len() <= c.Announcers.Len()
}

// inMinority returns the subset of nodes that can gossip only with a minority.
func (p place) inMinority(nodes Set) (minority Set) {
	for i := range nodes.all {
		if p.isMinority(p.now().Gossip[i]&p.now().Running | Node(i)) {
			minority |= Node(i)
		}
	}
	return minority
}

// An outage is either a move, or a symptom that has lasted from sample since to the current sample.
type outage struct {
	place
	symptom Symptom
	since   int // its first sample
	move    Move

	// holders are the nodes that were the address's owner or stand-in, or were in the client's
	// cache, just before or during the outage.
	holders Set
}

func newOutage(p place, s Symptom) outage {
	before := p.ago(SampleInterval).view()
	return outage{place: p, symptom: s, since: p.tick, holders: before.Answers | before.Speakers | before.Cached}
}

func (o outage) lasted() time.Duration { return time.Duration(o.tick-o.since) * SampleInterval }

// first returns the place at which the outage began.
func (o outage) first() place { return o.ago(o.lasted()) }

// goesOn reports whether the outage continues at the current sample. For a wrong condition, a new
// owner or stand-in begins a new outage, because each new writer starts its own delay. So does a
// change of the next hops, or a drain, which can choose another writer.
func (o outage) goesOn() bool {
	if o.tick == len(o.Samples) || !o.has(o.symptom) {
		return false
	}
	if slices.Contains(routeReportSymptoms, o.symptom) {
		now, first := o.now(), o.first().now()
		return o.route().NextHops == o.first().route().NextHops && now.Drained|now.Leaving == first.Drained|first.Leaving
	}
	now, first := o.view(), o.first().view()
	return o.symptom != WrongCondition || now.Answers == first.Answers && now.Speakers == first.Speakers
}

func (o outage) describe() string {
	if !slices.Contains(lastingSymptoms, o.symptom) {
		return o.describeRoute()
	}
	a, v := o.state(), o.view()
	text := fmt.Sprintf("%s, %s for client %d: the answers are %s", o.Addresses[o.address], o.symptom, o.client+1, o.names(v.Answers))
	switch o.symptom {
	case Unreachable:
		text += ", and " + o.names(o.candidates()) + " could serve"
	case StaleCache:
		text += ", and the cache has " + o.names(v.Cached)
	case WrongCondition:
		text += fmt.Sprintf(", and Announced is %t and names %s", a.Announced, o.names(a.Named))
	}
	return text
}

// WellFor reports whether all addresses were free of symptoms during the last d of the run.
func (r *Run) WellFor(d time.Duration) bool {
	for tick := max(0, len(r.Samples)-int(d/SampleInterval)); tick < len(r.Samples); tick++ {
		if slices.ContainsFunc(r.checks(tick), func(c check) bool { return c.place.has(c.symptom) }) {
			return false
		}
	}
	return true
}

// LongestAllowance is more than any exemption allows after all faults have ended.
const LongestAllowance = 3 * time.Minute
