package status

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/unannounced"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ConditionAnnounced is the type of the condition that shows whether and where a Service's
// addresses are announced.
const ConditionAnnounced = config.ConditionAnnounced

// Reasons of the Announced condition, in addition to the plan.Reason values for an unannounced
// address. Changing one is an API change.
const (
	AnnouncedByLayer2 = "Layer2"          // True: all addresses are announced by layer 2
	AnnouncedByBGP    = "BGP"             // True: all addresses are advertised by BGP
	AnnouncedByBoth   = "Layer2AndBGP"    // True: all addresses are announced, using both layer 2 and BGP
	PartlyAnnounced   = "PartlyAnnounced" // False: only some addresses are announced
	AddressConflict   = "AddressConflict" // False: another host claims an address
	NotAnswered       = "NotAnswered"     // False: an address's owner does not respond to ARP or NDP for it
)

// Condition is the Announced condition without its type and timestamp.
type Condition struct {
	Status  metav1.ConditionStatus
	Reason  string
	Message string
}

// conditionInputs contains the inputs for computing conditions: a reconcile pass, and the actual
// state of this node's speakers.
type conditionInputs struct {
	pass       Pass
	confidence plan.Confidence
	missing    string // see missingOfTwo
	reporters  plan.Reporters
	answering  []plan.Announcement // sorted by address
	conflicts  map[netip.Addr]Conflict
	egress     map[string]egressNote // by Service
}

func newConditionInputs(p Pass, answering []plan.Announcement, conflicts []Conflict) conditionInputs {
	in := conditionInputs{pass: p, confidence: p.Snapshot.Confidence(), answering: answering, conflicts: map[netip.Addr]Conflict{}}
	in.missing = missingOfTwo(p.Snapshot)
	in.reporters = plan.ReportersAmong(p.Snapshot.Members)
	for _, c := range conflicts {
		if !in.conflicts[c.Address].Spared { // among several hosts, report the host that keeps the address
			in.conflicts[c.Address] = c
		}
	}
	return in
}

// verdict returns the election result for address, which must belong to a Service.
func (in conditionInputs) verdict(address netip.Addr) *plan.Verdict {
	i, _ := plan.FindVerdict(in.pass.Verdicts, address)
	return &in.pass.Verdicts[i]
}

// answers reports whether this node responds to ARP or NDP for address as its owner or stand-in,
// and is not handing it over.
func (in conditionInputs) answers(address netip.Addr) bool {
	i, found := slices.BinarySearchFunc(in.answering, address, func(an plan.Announcement, a netip.Addr) int { return an.Address.Compare(a) })
	return found && in.answering[i].Action != plan.Yield
}

// addressState describes whether and how one address is announced.
type addressState struct {
	announced bool          // by layer 2, by BGP or by another program
	layer2    bool          // a node responds to ARP or NDP for the address
	routers   bool          // nodes advertise the address by BGP
	reason    string        // why the address is not announced; empty if it is
	text      string        // the address's part of the condition's message
	delay     time.Duration // how long this state must last before it is written
}

// proposal is the desired condition of a Service, and how long it must remain desired before it is
// written.
type proposal struct {
	Condition
	delay time.Duration
}

// condition returns the desired Announced condition of svc, whose current condition is observed,
// and reports whether this node should write it.
//
// A Service has one writer: the owner of its first address or, without an owner, the node that
// plan.Reporters chooses. The owner of another address writes only when a conflict for that address
// starts or ends. Any node may report that an address is its next hop if no other node has.
//
// A node in a minority writes only success, or failures that do not depend on the membership,
// because unreachable nodes may be announcing the address. One of two announcers may write Unknown.
func (in conditionInputs) condition(svc *plan.Service, observed Condition) (proposal, bool) {
	if svc.Deleting {
		return proposal{}, false
	}
	if len(svc.Addresses) == 0 {
		return in.withoutAddress(observed)
	}
	reported := condition.ConflictsIn(observed.Message)
	reporter := in.isReporter(*in.verdict(svc.Addresses[0])) || in.correctsConflict(svc, reported)
	mayWrite := reporter || in.hasReason(svc, plan.NextHop)
	if !mayWrite || in.leftToOthers(svc) {
		return proposal{}, false
	}
	var states []addressState
	for i, address := range svc.Addresses {
		if slices.Contains(svc.Addresses[:i], address) {
			continue
		}
		state, known := in.addressState(in.verdict(address), svc, reported[address].Text)
		if !known {
			return proposal{}, false
		}
		states = append(states, in.rejectBoundary(state, svc, address, observed))
	}
	c := summary(states)
	if !reporter {
		c.delay = max(c.delay, nextHopDelay)
	}
	if note := in.routeNote(svc); note != "" {
		c.Message = condition.Join(c.Message, note)
	}
	if note, requested := in.egress[svc.Namespace+"/"+svc.Name]; requested {
		c.Message = condition.Join(c.Message, note.text)
	}
	if command := unannounced.DeclineCommand(svc.Namespace, svc.Name, svc.Unannounced, c.Message); command != "" {
		const wait = "it is announced once that machine is silent, or with layer2.conflictDetection: warn"
		c.Message = condition.Join(c.Message, wait, "for another address: "+command)
	}
	if !in.isTrustworthy(c.Condition) {
		return in.unknown(svc, observed)
	}
	if in.confidence.HearsNobody() && condition.SameButStandIns(c.Message, observed.Message) {
		return proposal{}, false // it is more likely this announcer that is unreachable
	}
	if len(condition.ConflictsIn(c.Message)) < in.conflictsWithOthers(reported) {
		c.delay = max(c.delay, conflictClearDelay)
	}
	return c, true
}

// isTrustworthy reports whether this node may write c, although it may be partitioned from the others.
func (in conditionInputs) isTrustworthy(c Condition) bool {
	switch {
	case c.Status == metav1.ConditionTrue, needsNoMembers(c.Reason):
		return true
	case in.confidence.HearsNobody() && lacksAdvertisers(c.Reason):
		// Members that still respond to pings keep this node out of a minority. But they count only
		// for layer 2, so every route of theirs would seem to be missing.
		return false
	}
	return !in.confidence.InMinority()
}

// needsNoMembers reports whether a condition reason is independent of the gossip membership, so
// that it is valid even if this announcer is partitioned.
func needsNoMembers(reason string) bool {
	switch plan.Reason(reason) {
	case plan.NotAllocated, plan.NodeAddress, plan.SpecialPurpose, plan.NextHop, plan.NoEndpoints, plan.NoAdvertisement:
		return true
	}
	return false
}

// isReporter reports whether this node writes the Announced condition for the Services on v's
// address.
func (in conditionInputs) isReporter(v plan.Verdict) bool {
	return in.reporters.Reports(in.pass.Snapshot.Node, &v)
}

// withoutAddress returns the Announced condition for a Service that has lost its address, and
// whether this node should write it. A Service with no observed condition gets none, because the
// controller's condition explains the missing address.
func (in conditionInputs) withoutAddress(observed Condition) (proposal, bool) {
	nobodys := plan.Verdict{Address: netip.IPv4Unspecified()}
	if observed == (Condition{}) || !in.isReporter(nobodys) {
		return proposal{}, false
	}
	return proposal{Condition{metav1.ConditionFalse, string(plan.NotAllocated), "it has no address"}, failureDelay}, true
}

// summary combines the states of a Service's addresses into one Announced condition, which is True
// only if all of them are announced.
func summary(states []addressState) proposal {
	c := proposal{Condition: Condition{Status: metav1.ConditionTrue, Reason: announcedReason(states)}}
	var texts []string
	announced := 0
	for _, state := range states {
		texts = append(texts, state.text)
		if state.announced {
			announced++
			continue
		}
		c.delay = max(c.delay, state.delay)
		if c.Status == metav1.ConditionTrue {
			c.Status = metav1.ConditionFalse
			c.Reason = state.reason
		}
	}
	if announced > 0 && announced < len(states) {
		c.Reason = PartlyAnnounced
	}
	c.Message = condition.Join(texts...)
	return c
}

// announcedReason returns the reason for a True condition, depending on whether the addresses use
// layer 2, BGP or both.
func announcedReason(states []addressState) string {
	layer2, routers := false, false
	for _, f := range states {
		layer2 = layer2 || f.layer2
		routers = routers || f.routers
	}
	switch {
	case layer2 && routers:
		return AnnouncedByBoth
	case routers:
		return AnnouncedByBGP
	default:
		return AnnouncedByLayer2
	}
}

// addressState returns how v's address is announced for svc, by layer 2 and by BGP, or false if
// this node cannot determine that yet. conflict is the current condition's text about an address
// conflict, if any. That text is preserved until the address's owner removes it.
func (in conditionInputs) addressState(v *plan.Verdict, svc *plan.Service, conflict string) (addressState, bool) {
	local, known := in.layer2(v, svc)
	if conflict != "" && local.announced && v.Answerer() != in.pass.Snapshot.Node {
		local = notAnnounced(AddressConflict, conflict)
	}
	key := svc.Namespace + "/" + svc.Name
	switch {
	case v.Routed[key] == 0 || !known || local.reason == AddressConflict:
		return local.awaitingRestart(in.pass.Snapshot, svc, v.Address), known
	case in.pass.Waiting[v.Address], local.reason == NotAnswered && v.Advertising(key) > 0:
		return addressState{}, false // it is about to be announced
	case v.Advertising(key) == 0:
		return local.withoutSession(v.Address).awaitingRestart(in.pass.Snapshot, svc, v.Address), true
	}
	return local.withAdvertisers(v.Address, v.Advertising(key)), true
}

// layer2 returns how v's address is announced for svc by layer 2, or false if this node cannot
// determine that.
func (in conditionInputs) layer2(v *plan.Verdict, svc *plan.Service) (addressState, bool) {
	switch v.Reason {
	case plan.NextHop:
		return notAnnounced(v.Reason, condition.NextHopReport(v.Address)), true
	case plan.AnnouncedByOthers: // the Service also has addresses that we announce
		return addressState{announced: true, text: condition.LeftToOthers(v.Address)}, true
	}
	if own := holderReason(v, svc); own != plan.Honoured && own != plan.Overruled {
		return notAnnounced(own, fmt.Sprintf("not announcing %s: %s", v.Address, own.Meaning())), true
	}
	if v.StandIn != "" && in.pass.Snapshot.Awaits(v.Owner) {
		return addressState{}, false // the owner is only presumed to be serving
	}
	if slices.Contains(v.Unserved, svc.Namespace+"/"+svc.Name) {
		return overruled(v), true
	}
	switch v.Answerer() {
	case "":
		return in.withoutOwner(v)
	case in.pass.Snapshot.Node:
		return in.ownedHere(v)
	}
	if v.OwnerLinkDown() {
		return linkDown(v), true
	}
	return announced(v), true
}

// holderReason returns why the election for v's address ignored svc, or plan.Honoured if it did
// not.
func holderReason(v *plan.Verdict, svc *plan.Service) plan.Reason {
	for _, h := range v.Holders {
		if h.Service == svc.Namespace+"/"+svc.Name {
			return h.Reason
		}
	}
	return plan.Honoured
}

// ownedHere returns the state of an address that this node is elected to announce, based on the
// speaker's actual state and on conflicts. The second result is always true.
func (in conditionInputs) ownedHere(v *plan.Verdict) (addressState, bool) {
	if c, contested := in.conflicts[v.Address]; contested {
		return notAnnounced(AddressConflict, c.Describe(v.Owner)), true
	}
	if in.answers(v.Address) {
		return announced(v), true
	}
	if v.OwnerLinkDown() {
		return linkDown(v), true
	}
	return unanswered(v), true
}

// unanswered returns the failure state for an address whose elected node does not respond to ARP or
// NDP for it. The state is reported only after unansweredGrace, because the node is usually about
// to start.
func unanswered(v *plan.Verdict) addressState {
	f := notAnnounced(NotAnswered, fmt.Sprintf("%s does not answer for %s, which it should announce: its log says why", v.Answerer(), v.Address))
	f.delay = unansweredGrace
	return f
}

// overruled returns the failure state of a shared address for a Service that the owner cannot
// serve, because another Service took precedence in the election.
func overruled(v *plan.Verdict) addressState {
	deciding := slices.IndexFunc(v.Holders, func(h plan.Holder) bool { return h.Reason == plan.Honoured })
	return notAnnounced(plan.Overruled, condition.OverruledReport(v.Address, v.Owner, v.Holders[deciding].Service))
}

// announced returns the state of an address for which its owner responds to ARP or NDP. The address
// still counts as not announced if clients cannot reach the owner's interface or subnet.
func announced(v *plan.Verdict) addressState {
	if state, unreachable := unreachableLink(v); unreachable {
		return state
	}
	if v.LostSubnet.IsValid() {
		return notAnnounced(plan.NotInSubnet, fmt.Sprintf("no node is left to announce in %s: %s is outside of that subnet", v.LostSubnet, ownership(v).Place()))
	}
	return addressState{announced: true, layer2: true, text: ownership(v).String()}
}

func ownership(v *plan.Verdict) condition.Ownership {
	return condition.Ownership{
		Address: v.Address, Owner: v.Owner, Links: v.OwnerLinks, Home: v.Home,
		HomeUnsuitable: string(v.HomeUnsuitable), NoSubnet: v.NoSubnet, StandIn: v.StandIn,
	}
}

func linkDown(v *plan.Verdict) addressState {
	return notAnnounced(plan.NoInterface, fmt.Sprintf("not announcing %s: no candidate's link is up", ownership(v).Place()))
}

// withoutOwner returns the failure state for an address that has no owner. It returns false if this
// node lacks a quorum, because another node may then be announcing the address.
func (in conditionInputs) withoutOwner(v *plan.Verdict) (addressState, bool) {
	if v.Reason == plan.NoQuorum {
		return addressState{}, false
	}
	reason := v.Reason
	if len(v.LeftOut) == 1 && v.LeftOut[plan.NoInterface] > 0 {
		reason = plan.NoInterface
	}
	text := fmt.Sprintf("not announcing %s: %s", v.Address, reason.Meaning())
	if counts := countByReason(v.LeftOut); counts != "" {
		text += ": " + counts
	}
	return notAnnounced(reason, text), true
}

// notAnnounced returns a failure state with the given reason and message, to be written after
// failureDelay.
func notAnnounced(reason plan.Reason, text string) addressState {
	return addressState{reason: string(reason), text: text, delay: failureDelay}
}

// countByReason formats the number of excluded nodes per reason, such as "1 NoAnnouncer, 2
// NotSelected".
func countByReason(leftOut map[plan.Reason]int) string {
	var counts []string
	for _, reason := range slices.Sorted(maps.Keys(leftOut)) {
		count := fmt.Sprintf("%d %s", leftOut[reason], reason)
		if reason == plan.ExcludeLabel { // kubeadm sets this label, which often surprises users
			count += " (" + config.LabelExclude + ")"
		}
		counts = append(counts, count)
	}
	return strings.Join(counts, ", ")
}

// ConditionPatch returns a strategic merge patch that changes only a Service's Announced condition,
// from was to want. The patch contains the UID instead of a resourceVersion, so unrelated edits
// cause no conflict, but it fails for a recreated Service.
func ConditionPatch(uid string, was, want Condition, now time.Time) ([]byte, error) {
	fields := map[string]string{
		"type": ConditionAnnounced, "status": string(want.Status), "reason": want.Reason, "message": want.Message,
	}
	if was.Status != want.Status {
		fields["lastTransitionTime"] = now.UTC().Format(time.RFC3339)
	}
	return json.Marshal(map[string]any{
		"metadata": map[string]string{"uid": uid},
		"status":   map[string]any{"conditions": []any{fields}},
	})
}
