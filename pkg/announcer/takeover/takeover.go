// Package takeover decides when this node may start to announce an address by ARP or NDP. Package
// plan elects the owner from the current state alone. This package adds history: which node had the
// address, when it moved, and whether this node's interfaces have lost their carrier.
//
// The package is pure. Its inputs are the snapshot, the election results and the addresses that the
// speaker currently announces. Its outputs are one Order per address and the time of the next
// reconcile pass. Orders are never modified afterwards.
//
// Read table.go first: its decision table contains all rules, and testdata has an example of each.
// record.go keeps the history of addresses, and outage.go the history of interfaces.
//
// Each reconcile pass calls three methods of State:
//
//	RankLinks  before the election, because a recovering interface may rank as up early
//	Step       after the election, to compute the orders
//	Confirm    after the speaker has received the orders
package takeover

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Input contains the election results and the other inputs of the decision table.
type Input struct {
	Snapshot plan.Snapshot
	Verdicts []plan.Verdict
	Changes  []plan.Change // since the last step

	Repeats    int       // increases when this node should repeat its gratuitous ARP and NDP
	Merged     time.Time // when a member last rejoined that may have elected different owners
	Restarting bool      // the process is exiting, and the node keeps its addresses

	// Announced returns a Service's Announced condition. It may be nil.
	Announced func(service string) selfstate.Condition

	// Forwarded contains the addresses from Output.Untested for which a TCP probe has succeeded.
	Forwarded map[netip.Addr]bool

	// NoKubeProxyWait disables the wait for kube-proxy, as in a dry run.
	NoKubeProxyWait bool
}

// An Order is this node's action for an address, with the rule that chose it.
type Order struct {
	Address netip.Addr
	*Row
}

// Output is the result of a step. Its lists are sorted by address.
type Output struct {
	Orders []Order // one for each verdict

	// Announcements contains the orders that require work from the speaker, in the speaker's input
	// format.
	Announcements []plan.Announcement

	// Waiting contains the new addresses for which kube-proxy may have no rules yet. They are not
	// advertised by BGP either. A successful TCP probe to a target in Untested ends that address's
	// wait; see Input.Forwarded.
	Waiting  map[netip.Addr]bool
	Untested []netip.AddrPort

	// Lost lists the changes by which this node lost an address that it was announcing.
	Lost []plan.Change
}

// newOutput returns an empty Output with room for the results of verdicts. Most addresses have an
// announcement, if only to yield, and growing that list would allocate five times its final size.
func newOutput(verdicts []plan.Verdict) Output {
	servable := 0
	for i := range verdicts {
		if len(verdicts[i].Links) > 0 {
			servable++
		}
	}
	return Output{Orders: make([]Order, 0, len(verdicts)), Announcements: slices.Grow([]plan.Announcement(nil), servable)}
}

// State is the history from which a node computes its orders. The zero value is ready to use. A
// State is not safe for concurrent use.
type State struct {
	records map[netip.Addr]record // only non-empty records
	outages outages
	refresh refresh
	digest  digest

	started  time.Time      // time of the first step
	verdicts []plan.Verdict // from the last step
	next     time.Time      // earliest deadline found by the last step; zero if none

	recovering int       // number of interfaces in hold-down in the last step
	linkUp     time.Time // when an interface last left its hold-down; initially started
}

// step contains the state, the input and the intermediate results of one call of Step.
type step struct {
	*State
	Input
	now time.Time

	briefing        plan.Briefing
	refreshInterval time.Duration // see refresh.step
	ports           []uint16      // by verdict; nil until probePort needs them
}

// RankLinks records the current state of the local interfaces, and returns the copy that the
// election should use, in which a recovering interface may be marked as up early. It also returns
// this node's progress in reclaiming its addresses after a carrier loss.
func (s *State) RankLinks(now time.Time, links []plan.Link) ([]plan.Link, selfstate.Reclaim) {
	ranked := s.outages.observe(now, links)
	return ranked, s.outages.reclaim()
}

// Step updates the history from the election results in the input, and returns this node's action
// for each address, such as to announce it, wait or probe first.
func (s *State) Step(now time.Time, in Input) Output {
	st := &step{State: s, Input: in, now: now, briefing: plan.Brief(in.Verdicts, in.Snapshot)}
	out := newOutput(in.Verdicts)
	s.next = time.Time{}

	// Update the history first, so that no order depends on the order for another address.
	st.noteStart()
	st.noteRecoveredLinks()
	st.noteNewAddresses()
	out.Lost = st.noteChanges()
	s.outages.step(st)
	st.refreshInterval = s.refresh.step(st)

	claimed := plan.DigestOf(nil)
	a := new(address)
	for i := range in.Verdicts {
		*a = st.loadAddress(i)
		row := a.row()
		a.addOrder(row, &out)
		a.save()
		if countsInDigest(row) {
			claimed = claimed.With(a.verdict.Address)
		}
	}
	s.digest.step(st, claimed)
	s.verdicts = in.Verdicts
	st.forgetReleased()
	return out
}

// addOrder appends row's action for the address to out, and schedules a step for when the action
// may change. It also lists a new address as waiting for kube-proxy, regardless of row.
func (a *address) addOrder(row *Row, out *Output) {
	address := a.verdict.Address
	out.Orders = append(out.Orders, Order{address, row})
	if row.Action.Speaks() {
		out.Announcements = append(out.Announcements, a.announcement(row.Action))
	}
	if row.until != nil {
		a.wakeAt(row.until(a))
	}
	if !a.isNew() {
		return
	}
	if out.Waiting == nil {
		out.Waiting = map[netip.Addr]bool{}
	}
	out.Waiting[address] = true
	if port := a.probePort(); port != 0 {
		out.Untested = append(out.Untested, netip.AddrPortFrom(address, port))
	}
	if a.elected || len(a.verdict.Routed) > 0 {
		a.wakeAt(a.newUntil)
	}
}

// announcement builds the speaker's instruction to perform action for the address, including the
// fields that depend on its history.
func (a *address) announcement(action plan.Action) plan.Announcement {
	an := a.briefing.Announcement(a.verdict, action)
	an.Links = a.links
	an.Returns = a.Repeats
	an.First = a.elected && a.hadNoOwner()
	an.Unannounced = an.Unannounced && (an.First || !a.reportedAsTaken())
	an.Known = action.StandsIn() && a.clientsKnowOwner()
	an.Layer2.GratuitousRefresh = min(an.Layer2.GratuitousRefresh, a.refreshInterval)
	return an
}

// reportedAsTaken reports whether the Service's Announced condition shows that a node has announced
// the address. A failover then skips the conflict probe, even if no controller is running to clear
// the address's "never announced" mark.
func (a *address) reportedAsTaken() bool {
	if a.Announced == nil {
		return false
	}
	return slices.Contains(condition.TakenIn(a.Announced(a.verdict.Services[0]).Message), a.verdict.Address)
}

// probePort returns the TCP port that this node probes to see whether kube-proxy serves a new
// address, or 0 if it does not probe. A node that only advertises the address by BGP does not
// probe, because routers may send its SYN to another node.
func (a *address) probePort() uint16 {
	if !a.elected {
		return 0
	}
	if a.ports == nil {
		a.ports = healthcheck.SYNPorts(a.Snapshot, a.Verdicts)
	}
	return a.ports[a.index]
}

// wakeAt schedules the next step for no later than t. It ignores a time that has passed.
func (s *step) wakeAt(t time.Time) { s.next = selfstate.EarliestAfter(s.now, s.next, t) }

// noteStart initializes the State in its first step.
func (s *step) noteStart() {
	if s.started.IsZero() {
		s.started = s.now
		s.linkUp = s.now
		s.records = map[netip.Addr]record{}
		s.verdicts = s.Verdicts // addresses that exist at startup are not new
	}
}

// noteRecoveredLinks records the time at which a local interface leaves its hold-down, for the row
// JustRejoined.
func (s *step) noteRecoveredLinks() {
	recovering := 0
	for _, l := range s.Snapshot.Links {
		if l.Recovering {
			recovering++
		}
	}
	if recovering < s.recovering {
		s.linkUp = s.now
	}
	s.recovering = recovering
}

// Confirm checks which of this node's newly won addresses the speaker now announces, and returns
// these gains sorted by address. owned returns the addresses that the speaker announces as their
// owner, and is called only if needed. rerank reports whether an interface has left its hold-down
// early, in which case the next reconcile pass must follow immediately.
func (s *State) Confirm(owned func() map[netip.Addr]bool) (gains []Gain, rerank bool) {
	var answered map[netip.Addr]bool
	owns := func(address netip.Addr) bool {
		if answered == nil {
			answered = owned()
		}
		return answered[address]
	}
	for address, r := range s.records {
		if r.gain != nil && owns(address) {
			gains = append(gains, *r.gain)
			r.gain = nil
			s.store(address, r)
		}
	}
	slices.SortFunc(gains, func(a, b Gain) int { return a.Address.Compare(b.Address) })
	return gains, s.outages.confirm(owns)
}

// Next returns the earliest time after now at which a timeout requires another Step, or the zero
// time if there is none.
func (s *State) Next(now time.Time) time.Time {
	next := selfstate.EarliestAfter(now, s.next, s.digest.due)
	for _, o := range s.outages.byIndex {
		next = selfstate.EarliestAfter(now, next, o.deadline())
	}
	return next
}

// Digest returns the hash of this node's announced addresses, to be published by gossip.
func (s *State) Digest() plan.Digest { return s.digest.published }

// OthersDue returns the time by which the other nodes should have recovered from this node's last
// carrier loss, if it hit them too. Until then they may be unreachable only because a switch has
// rebooted.
func (s *State) OthersDue() time.Time { return s.outages.othersDue }

// HandoverPending reports whether this node, which is shutting down, still announces an address
// that another node could take over. The keys of answering are the addresses that it announces.
func HandoverPending(o plan.Outcome, answering map[netip.Addr]bool) bool {
	for address := range answering {
		v := o.Verdict(address)
		onlyCandidate := v.Owner == o.Snapshot.Node && v.Eligible == 1
		if v.Owner != "" && !onlyCandidate {
			return true
		}
	}
	return false
}
