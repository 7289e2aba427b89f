// Package timeline merges the announcers' event journals into one history, and formats its entries
// as text. It is pure. Start with Merge.
//
// Journals overlap, and disagree during a failure. Three rules make each event appear once:
//
//  1. Similar entries of different journals at about the same time are one event.
//  2. The node that takes an IP, stands in (does proxy ARP) or detects a conflict is authoritative.
//     Other journals count only if that node's journal is missing or has a gap there. A node that
//     was partitioned is still authoritative for the IPs that it took.
//  3. If a node that may have been partitioned reports another node as down, but the other node
//     was running and in the majority, the entry is dropped.
//
// routes.go uses the entries about BGP sessions to find the periods in which an IP had no route.
// causes.go prefers a node's own reason for an outage to the cause that other nodes assumed.
// clock.go converts each journal's times to the local clock.
package timeline

import (
	"cmp"
	"net/netip"
	"slices"
	"sort"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

const (
	// duplicateWindow is the longest time between two announcers' records of the same event.
	duplicateWindow = 15 * time.Second

	// skewThreshold is the largest clock offset that is left uncorrected. An offset this small may
	// only be the latency of fetching the journal.
	skewThreshold = 2 * time.Second
)

// Journal is an announcer's event history, with the local time at which it was received.
type Journal struct {
	debugapi.History
	Received time.Time
}

// observation is an entry of one node's journal, reduced to at most one IP.
type observation struct {
	debugapi.Entry
	ip       debugapi.ServiceAddress
	observer string
}

// Merge combines journals into one history, oldest first, in which each event appears once. Times
// are converted to the local clock, and none is in the future.
func Merge(journals []Journal) []debugapi.Entry {
	var observations []observation
	uptimes := map[string]uptime{}
	records := map[string]ownRecord{}
	for _, j := range journals {
		if _, twice := uptimes[j.Node]; !twice {
			entries := j.corrected()
			uptimes[j.Node] = uptimeOf(j.Node, entries)
			records[j.Node] = ownRecordOf(j.Node, entries)
			observations = appendObservations(observations, j.Node, entries)
		}
	}
	slices.SortStableFunc(observations, byTime)

	// Rule 3: drop reports of a failure that the affected node's own journal contradicts.
	observations = slices.DeleteFunc(observations, func(r observation) bool { return r.Doubtful && r.refuted(uptimes) || r.keptServing(uptimes) })

	// Rules 1 and 2: keep one observation of each event.
	var events []observation
	for _, same := range groupDuplicates(observations) {
		if r, ok := representative(same, uptimes); ok {
			events = append(events, r)
		}
	}
	slices.SortStableFunc(events, byTime)
	events = withRouteOutages(events)

	// Drop late repetitions.
	var changes []observation
	state := states{}
	for _, r := range events {
		if state.changedBy(r) {
			changes = append(changes, r)
		}
	}

	// Put the addresses of one event back into one entry.
	var out []debugapi.Entry
	for _, r := range withOwnCauses(changes, records) {
		r.Doubtful = false
		if r.ip.Address.IsValid() {
			out = debugapi.AppendGrouped(out, r.Entry, r.ip)
		} else {
			out = append(out, r.Entry)
		}
	}
	return out
}

// byTime compares observations by time. On a tie, events of nodes and BGP sessions sort before
// their effects on IPs.
func byTime(a, b observation) int {
	isEffect := func(r observation) int {
		if r.ip.Address.IsValid() && r.Peer == "" {
			return 1
		}
		return 0
	}
	return cmp.Or(a.Time.Compare(b.Time), isEffect(a)-isEffect(b))
}

// appendObservations appends one observation for each address of each entry, or one for an entry
// without addresses.
func appendObservations(observations []observation, observer string, entries []debugapi.Entry) []observation {
	for _, e := range entries {
		addresses := e.Addresses
		e.Addresses = nil
		if len(addresses) == 0 {
			addresses = []debugapi.ServiceAddress{{}}
		}
		for _, ip := range addresses {
			observations = append(observations, observation{e, ip, observer})
		}
	}
	return observations
}

// uptime is an announcer's state after each entry of its journal, oldest first.
type uptime []moment

// moment is an announcer's state after one journal entry. started is true if a new process began
// with that entry. cutOff is true while the announcer could not reach a majority.
type moment struct {
	at              time.Time
	started, cutOff bool
}

func uptimeOf(node string, entries []debugapi.Entry) (l uptime) {
	cutOff := false
	for _, e := range entries {
		started := e.Kind == debugapi.Up && e.Node == node
		staysCutOff := cutOff && !started && e.Kind != debugapi.Rejoined
		cutOff = e.Kind == debugapi.CutOff || staysCutOff
		l = append(l, moment{e.Time, started, cutOff})
	}
	return l
}

// during returns the announcer's state at the given time, and whether it is known to have been
// running. Its state is unknown between the last entry of one process and the start of the next.
func (u uptime) during(at time.Time) (m moment, ran bool) {
	next := sort.Search(len(u), func(i int) bool { return u[i].at.After(at) })
	if next == 0 || next < len(u) && u[next].started {
		return moment{}, false
	}
	return u[next-1], true
}

// wasConnected reports whether the announcer is known to have been running, and in contact with a
// majority, at the given time.
func (u uptime) wasConnected(at time.Time) bool {
	m, ran := u.during(at)
	return ran && !m.cutOff
}

// keptServing reports whether o wrongly records that an IP lost its owner because the owner's
// announcer was down. The record is wrong if uptimes shows that this announcer was running, and
// only partitioned from the others.
func (o observation) keptServing(uptimes map[string]uptime) bool {
	missed := o.Cause == plan.CauseAnnouncerLost || o.Cause == plan.CauseStandInEnded
	if o.Kind != debugapi.Moved || o.To != "" || o.From == o.observer || !missed {
		return false
	}
	m, ran := uptimes[o.From].during(o.Time)
	return ran && (m.cutOff || uptimes[o.From].cutOffSoonAfter(o.Time))
}

// refuted reports whether o records another node as unreachable although that node's own journal
// shows that it was running, and was in the majority or about to rejoin it.
func (o observation) refuted(uptimes map[string]uptime) bool {
	reportedNode := o.Node
	if o.Kind == debugapi.Moved {
		reportedNode = o.From
	}
	unseen := o.Kind == debugapi.StandIn || slices.Contains(suspicionCauses, o.Cause)
	if !unseen || reportedNode == o.observer {
		return false
	}
	u := uptimes[reportedNode]
	stayedConnected := u.wasConnected(o.Time) && !u.cutOffSoonAfter(o.Time)
	return stayedConnected || u.wasRejoiningWithout(uptimes[o.observer], o.Time)
}

// wasRejoiningWithout reports whether this announcer was partitioned at the given time and rejoined
// the majority soon after, while the other announcer stayed partitioned.
func (u uptime) wasRejoiningWithout(other uptime, at time.Time) bool {
	then, _ := u.during(at)
	i := slices.IndexFunc(u, func(m moment) bool { return m.at.After(at) && !m.cutOff })
	if !then.cutOff || i < 0 {
		return false
	}
	rejoinedSoon := !u[i].started && u[i].at.Sub(at) < duplicateWindow
	later, _ := other.during(u[i].at.Add(skewThreshold))
	return rejoinedSoon && later.cutOff
}

// cutOffSoonAfter reports whether the announcer's journal shows it as partitioned from the majority
// within duplicateWindow after the given time.
func (u uptime) cutOffSoonAfter(at time.Time) bool {
	return slices.ContainsFunc(u, func(m moment) bool { return m.cutOff && m.at.After(at) && m.at.Sub(at) < duplicateWindow })
}

// suspicionCauses are the causes that a node may record only because it cannot reach another node.
var suspicionCauses = []plan.Cause{plan.CauseMachineSilent, plan.CauseAnnouncerLost, plan.CauseStandInEnded, plan.CauseNotForwarding}

// identity contains the fields that are equal in all observations of one event.
type identity struct {
	kind             debugapi.Kind
	node, to, detail string
	address          netip.Addr
}

func (o observation) identity() identity {
	id := identity{kind: o.Kind, node: o.Node, to: o.To, address: o.ip.Address}
	switch o.Kind {
	case debugapi.Configured:
		id.detail = o.Detail
	case debugapi.Down, debugapi.NoRoute, debugapi.NoRouteEnded:
		id.detail = string(o.Cause)
	}
	return id
}

// groupDuplicates groups observations, which must be sorted by time, by the event that they
// describe. The members of a group have the same identity, are close in time, and come from
// different journals.
func groupDuplicates(observations []observation) (all [][]observation) {
	latest := map[identity]int{}
	for _, r := range observations {
		i, known := latest[r.identity()]
		if !known || r.Time.Sub(all[i][0].Time) > duplicateWindow || slices.ContainsFunc(all[i], func(o observation) bool { return o.observer == r.observer }) {
			i = len(all)
			all = append(all, nil)
			latest[r.identity()] = i
		}
		all[i] = append(all[i], r)
	}
	return all
}

// authority returns the node whose journal is authoritative for the event: the node that started to
// announce the IP, or that detected the conflict. It returns "" if all journals count equally.
func (o observation) authority() string {
	switch o.Kind {
	case debugapi.Moved, debugapi.StandIn:
		return o.To
	case debugapi.Conflicted, debugapi.ConflictEnded:
		return o.Node
	}
	return ""
}

// representative picks one of several observations of the same event, preferably from the
// authoritative node, such as an IP's new owner. It returns false if that node was running and did
// not record the event, which means that the event did not happen.
func representative(same []observation, uptimes map[string]uptime) (observation, bool) {
	r := same[0]
	own := slices.IndexFunc(same, func(o observation) bool {
		return o.observer == r.authority() || r.Kind == debugapi.Up && o.observer == r.Node
	})
	switch m, ran := uptimes[r.authority()].during(r.Time); {
	case own >= 0:
		r = same[own]
	case ran && (!m.cutOff || r.Kind == debugapi.Moved):
		return r, false
	}
	return r, true
}

// states is the latest state of each IP, each node and the configuration while a history is merged.
type states map[identity]string

// changedBy applies r to s, and reports whether it changes the state of its IP, node or
// configuration. This filters out duplicates from an announcer that was down, and recorded an event
// later than the others.
func (s states) changedBy(r observation) bool {
	subject, state := identity{kind: r.Kind, node: r.Node}, ""
	switch r.Kind {
	case debugapi.Moved:
		subject = identity{kind: r.Kind, address: r.ip.Address}
		stays := s[subject] == r.To && (r.Cause == plan.CauseAnnouncerStarted || r.Cause == plan.CauseNodeAvailable)
		s[subject] = r.To
		return !stays // a restarted announcer wins the IPs that its node never lost
	case debugapi.Configured:
		state = r.Detail
	case debugapi.Down:
		state = string(r.Cause)
	case debugapi.Up:
		subject.kind = debugapi.Down
	case debugapi.Drained, debugapi.Undrained:
		subject.kind, state = debugapi.Drained, string(r.Kind)
	case debugapi.Conflicted:
		subject, state = identity{kind: debugapi.Conflicted, address: r.ip.Address}, r.Node
	case debugapi.ConflictEnded:
		subject = identity{kind: debugapi.Conflicted, address: r.ip.Address}
	default:
		return true
	}
	was := s[subject]
	if was == string(plan.CauseMachineSilent) && r.Kind == debugapi.Down {
		return false // the node is already known to be dead; this report is less specific
	}
	s[subject] = state
	return state != was || r.Kind == debugapi.Up && r.observer == r.Node
}
