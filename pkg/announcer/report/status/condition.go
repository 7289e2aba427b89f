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

// ConditionAnnounced is the type of the condition that says what becomes of a
// Service's addresses.
const ConditionAnnounced = config.ConditionAnnounced

// Reasons of the condition, besides the plan's reasons for an address that
// nobody announces. Changing one is an API change.
const (
	AnnouncedByLayer2 = "Layer2"          // True: all addresses are announced by layer 2
	AnnouncedByBGP    = "BGP"             // True: all are told to routers
	AnnouncedByBoth   = "Layer2AndBGP"    // True: all are announced, some of them to routers
	PartlyAnnounced   = "PartlyAnnounced" // False: some are
	AddressConflict   = "AddressConflict" // False: a foreign host claims one
	NotAnswered       = "NotAnswered"     // False: the owner of one does not answer for it
)

// Condition is a condition without its time.
type Condition struct {
	Status  metav1.ConditionStatus
	Reason  string
	Message string
}

// facts are the inputs of the conditions: a pass, and what the speakers of this node really do.
type facts struct {
	pass       Pass
	confidence plan.Confidence
	reporters  plan.Reporters
	answering  []plan.Announcement // sorted by address
	conflicts  map[netip.Addr]Conflict
	egress     map[string]egressNote // by Service
}

func newFacts(p Pass, answering []plan.Announcement, conflicts []Conflict) facts {
	f := facts{pass: p, confidence: p.Snapshot.Confidence(), answering: answering, conflicts: map[netip.Addr]Conflict{}}
	f.reporters = plan.ReportersAmong(p.Snapshot.Members)
	for _, c := range conflicts {
		if !f.conflicts[c.Address].Spared { // of several hosts, name the one that keeps the address
			f.conflicts[c.Address] = c
		}
	}
	return f
}

// verdict returns that about an address which a Service holds.
func (f facts) verdict(address netip.Addr) *plan.Verdict {
	i, _ := plan.FindVerdict(f.pass.Verdicts, address)
	return &f.pass.Verdicts[i]
}

// answers tells whether this node answers for an address as its owner or stand-in.
func (f facts) answers(address netip.Addr) bool {
	i, found := slices.BinarySearchFunc(f.answering, address, func(an plan.Announcement, a netip.Addr) int { return an.Address.Compare(a) })
	return found && !f.answering[i].Yield
}

// addressState is what becomes of one address.
type addressState struct {
	announced bool          // by layer 2, by BGP or by another program
	layer2    bool          // a node answers ARP or NDP for the address
	routers   bool          // nodes advertise the address by BGP
	reason    string        // why the address is not announced; empty if it is
	text      string        // the address's part of the condition's message
	delay     time.Duration // how long this state must last before it is written
}

// proposal is a condition for a Service, and how long it must have been wanted before it is
// written.
type proposal struct {
	Condition
	delay time.Duration
}

// condition returns the condition that a Service should have, and whether this node is to write
// it.
//
// A Service has one writer: the owner of its first address, or without an owner the node that
// plan.Reporters names. The owner of another address writes only when a conflict about that
// address begins or ends. Any node reports its own next hop if no other node has.
//
// A node in a minority writes only what it answers for and what no node can announce, because the
// other nodes may announce the rest.
func (f facts) condition(svc *plan.Service, observed Condition) (proposal, bool) {
	if svc.Deleting {
		return proposal{}, false
	}
	if len(svc.Addresses) == 0 {
		return f.withoutAddress(observed)
	}
	reported := condition.ConflictsIn(observed.Message)
	reporter := f.isReporter(*f.verdict(svc.Addresses[0])) || f.correctsConflict(svc, reported)
	mayWrite := reporter || f.hasReason(svc, plan.NextHop)
	if !mayWrite || f.leftToOthers(svc) {
		return proposal{}, false
	}
	var states []addressState
	for i, address := range svc.Addresses {
		if slices.Contains(svc.Addresses[:i], address) {
			continue
		}
		state, known := f.addressState(f.verdict(address), svc, reported[address].Text)
		if !known {
			return proposal{}, false
		}
		states = append(states, state)
	}
	c := summary(states)
	if !reporter {
		c.delay = max(c.delay, nextHopDelay)
	}
	if note := f.routeNote(svc); note != "" {
		c.Message = condition.Join(c.Message, note)
	}
	if note, asked := f.egress[svc.Namespace+"/"+svc.Name]; asked {
		c.Message = condition.Join(c.Message, note.text)
	}
	if command := unannounced.DeclineCommand(svc.Namespace, svc.Name, svc.Unannounced, c.Message); command != "" {
		const wait = "it is announced once that machine is silent, or with layer2.conflictDetection: warn"
		c.Message = condition.Join(c.Message, wait, "for another address: "+command)
	}
	if f.confidence.HearsNobody() && condition.SameButStandIns(c.Message, observed.Message) {
		return proposal{}, false // it is more likely this announcer that is away
	}
	if len(condition.ConflictsIn(c.Message)) < f.conflictsWithOthers(reported) {
		c.delay = max(c.delay, conflictClearDelay)
	}
	trustworthy := c.Status == metav1.ConditionTrue || !f.confidence.InMinority() || needsNoMembers(c.Reason)
	return c, trustworthy
}

// needsNoMembers tells whether a reason follows from the API's objects alone, so that
// every announcer gives it, whomever it sees.
func needsNoMembers(reason string) bool {
	switch plan.Reason(reason) {
	case plan.NotAllocated, plan.NodeAddress, plan.SpecialPurpose, plan.NextHop, plan.NoEndpoints, plan.NoAdvertisement:
		return true
	}
	return false
}

// isReporter tells whether this node writes the condition for the Services of an address.
func (f facts) isReporter(v plan.Verdict) bool {
	return f.reporters.Reports(f.pass.Snapshot.Node, &v)
}

// withoutAddress returns the condition for a Service that has lost its address. A Service that
// never had one gets none, because the controller's condition explains that.
func (f facts) withoutAddress(observed Condition) (proposal, bool) {
	nobodys := plan.Verdict{Address: netip.IPv4Unspecified()}
	if observed == (Condition{}) || !f.isReporter(nobodys) {
		return proposal{}, false
	}
	return proposal{Condition{metav1.ConditionFalse, string(plan.NotAllocated), "it has no address"}, failureDelay}, true
}

// summary makes one condition of what becomes of each address.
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

// announcedReason returns the condition's reason for the case that all addresses are announced.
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

// addressState returns the state of one address of a Service, by layer 2 and by BGP, and whether
// this node knows it. conflict is what the current condition says about a conflict of the
// address. It stays until the owner removes it.
func (f facts) addressState(v *plan.Verdict, svc *plan.Service, conflict string) (addressState, bool) {
	local, known := f.layer2(v, svc)
	if conflict != "" && local.announced && v.Answerer() != f.pass.Snapshot.Node {
		local = notAnnounced(AddressConflict, conflict)
	}
	key := svc.Namespace + "/" + svc.Name
	switch {
	case v.Routed[key] == 0 || !known || local.reason == AddressConflict:
		return local.awaitingRestart(f.pass.Snapshot, svc, v.Address), known
	case local.reason == NotAnswered || f.pass.Waiting[v.Address]: // it is about to be announced
		return addressState{}, false
	case v.Advertising(key) == 0:
		return local.withoutSession(v.Address).awaitingRestart(f.pass.Snapshot, svc, v.Address), true
	}
	return local.toRouters(v.Address, v.Advertising(key)), true
}

// layer2 returns the layer 2 state of one address of a Service, and whether this node knows it.
func (f facts) layer2(v *plan.Verdict, svc *plan.Service) (addressState, bool) {
	switch v.Reason {
	case plan.NextHop:
		return notAnnounced(v.Reason, condition.NextHopReport(v.Address)), true
	case plan.AnnouncedByOthers: // beside addresses that we announce
		return addressState{announced: true, text: condition.LeftToOthers(v.Address)}, true
	}
	if own := holderReason(v, svc); own != plan.Honoured && own != plan.Overruled {
		return notAnnounced(own, fmt.Sprintf("not announcing %s: %s", v.Address, own.Meaning())), true
	}
	if v.StandIn != "" && f.pass.Snapshot.Awaits(v.Owner) {
		return addressState{}, false // that it serves is a guess
	}
	if slices.Contains(v.Unserved, svc.Namespace+"/"+svc.Name) {
		return overruled(v), true
	}
	switch v.Answerer() {
	case "":
		return f.withoutOwner(v)
	case f.pass.Snapshot.Node:
		return f.ownedHere(v)
	}
	if v.OwnerLinkDown() {
		return linkDown(v), true
	}
	return announced(v), true
}

// holderReason says what a Service has to say about its address.
func holderReason(v *plan.Verdict, svc *plan.Service) plan.Reason {
	for _, h := range v.Holders {
		if h.Service == svc.Namespace+"/"+svc.Name {
			return h.Reason
		}
	}
	return plan.Honoured
}

// ownedHere returns the state of an address that this node is to answer for.
func (f facts) ownedHere(v *plan.Verdict) (addressState, bool) {
	if c, contested := f.conflicts[v.Address]; contested {
		return notAnnounced(AddressConflict, c.Describe(v.Owner)), true
	}
	if f.answers(v.Address) {
		return announced(v), true
	}
	if v.OwnerLinkDown() {
		return linkDown(v), true
	}
	return unanswered(v), true
}

// unanswered returns the state of an address that its owner does not answer for. Usually the
// owner is about to. Otherwise its log says why.
func unanswered(v *plan.Verdict) addressState {
	f := notAnnounced(NotAnswered, fmt.Sprintf("%s does not answer for %s, which it should announce: its log says why", v.Answerer(), v.Address))
	f.delay = unansweredGrace
	return f
}

// overruled is what becomes of a shared address for a Service that its owner cannot serve.
func overruled(v *plan.Verdict) addressState {
	deciding := slices.IndexFunc(v.Holders, func(h plan.Holder) bool { return h.Reason == plan.Honoured })
	return notAnnounced(plan.Overruled, condition.OverruledReport(v.Address, v.Owner, v.Holders[deciding].Service))
}

// announced returns the state of an address that its owner answers for. It counts as not
// announced if clients cannot reach it there.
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

// withoutOwner returns the state of an address that has no owner. A node without a quorum does
// not know what the others do.
func (f facts) withoutOwner(v *plan.Verdict) (addressState, bool) {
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

// notAnnounced returns the state of an address that is not served.
func notAnnounced(reason plan.Reason, text string) addressState {
	return addressState{reason: string(reason), text: text, delay: failureDelay}
}

// countByReason says how many nodes were left out for which reason.
func countByReason(leftOut map[plan.Reason]int) string {
	var counts []string
	for _, reason := range slices.Sorted(maps.Keys(leftOut)) {
		count := fmt.Sprintf("%d %s", leftOut[reason], reason)
		if reason == plan.ExcludeLabel { // kubeadm sets it, mostly to the reader's surprise
			count += " (" + config.LabelExclude + ")"
		}
		counts = append(counts, count)
	}
	return strings.Join(counts, ", ")
}

// ConditionPatch returns a strategic merge patch that changes the condition from was to want, and
// nothing else. The patch has the UID instead of a resourceVersion: unrelated edits cause no
// conflict, and a recreated Service refuses it.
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
