package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// One of two announcers cannot determine whether the other is down, or only unreachable by gossip. So
// if only the other could serve a Service, it changes Announced from True to Unknown, once until it has
// a majority again. If the other announcer runs, it sees that and restores True at once.
//
// This does not work for larger minorities. Their members would take turns, and keep a working Service
// Unknown for minutes.

// unknownInterval is the minimum time between two writes of Unknown. It is longer than the interval of
// conditionsPerSecond, so that the other announcer can restore each Service before the next is written.
const unknownInterval = time.Second

// unknownWrites records this node's writes of Unknown. The zero value has none.
type unknownWrites struct {
	services map[string]bool // the Services that were set to Unknown since this node last had a majority
	last     time.Time
}

// record notes a write of a Service's condition, if the status is Unknown.
func (u *unknownWrites) record(service string, written Condition, now time.Time) {
	if written.Status != metav1.ConditionUnknown {
		return
	}
	if u.services == nil {
		u.services = map[string]bool{}
	}
	u.services[service] = true
	u.last = now
}

// prune forgets the Services that no longer exist, and all Services once this node has a majority.
func (u *unknownWrites) prune(existing []plan.Service, inMinority bool) {
	recorded := u.services
	u.services = nil
	if !inMinority || len(recorded) == 0 {
		return
	}
	u.services = map[string]bool{}
	for i := range existing {
		if key := existing[i].Namespace + "/" + existing[i].Name; recorded[key] {
			u.services[key] = true
		}
	}
}

// repeats reports whether writing want would set a Service to Unknown for the second time.
func (u *unknownWrites) repeats(service string, want Condition) bool {
	return want.Status == metav1.ConditionUnknown && u.services[service]
}

// notBefore returns the earliest time at which want may be written, or the zero time unless want is
// Unknown.
func (u *unknownWrites) notBefore(want Condition) time.Time {
	if want.Status != metav1.ConditionUnknown {
		return time.Time{}
	}
	return u.last.Add(unknownInterval)
}

// hidesFailure reports whether want would replace a condition that is not True by Unknown.
func hidesFailure(was, want Condition) bool {
	return want.Status == metav1.ConditionUnknown && was.Status != metav1.ConditionTrue
}

// missingOfTwo returns the node of the missing announcer if exactly two are expected and this one is
// alone, and otherwise "".
func missingOfTwo(s plan.Snapshot) string {
	if len(s.Members) != 1 {
		return ""
	}
	if missing := s.Missing(); len(missing) == 1 {
		return missing[0]
	}
	return ""
}

// unknown returns the Unknown condition for a Service that only the missing one of two announcers could
// serve. It returns false for any other Service, and unless the observed condition is True.
//
// The message includes the observed message, so that its readers still find the last owner.
func (in conditionInputs) unknown(svc *plan.Service, observed Condition) (proposal, bool) {
	if in.missing == "" || observed.Status != metav1.ConditionTrue {
		return proposal{}, false
	}
	if slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return !in.dependsOnMissing(svc, a) }) {
		return proposal{}, false
	}
	text := fmt.Sprintf("the announcer on %s is down or unreachable, and %s cannot serve this Service, so the following may no longer be true",
		in.missing, in.pass.Snapshot.Node)
	return proposal{Condition{metav1.ConditionUnknown, config.NoAnnouncer, condition.Join(text, observed.Message)}, failureDelay}, true
}

// dependsOnMissing reports whether an address of svc can work only through the missing announcer, which
// would then also report it as announced.
func (in conditionInputs) dependsOnMissing(svc *plan.Service, address netip.Addr) bool {
	if mayBeRouted(&in.pass.Snapshot.Config, svc, address) {
		return false // routers can keep a route without its announcer
	}
	state, _ := in.layer2(in.verdict(address), svc)
	switch plan.Reason(state.reason) {
	case plan.NoEligibleNode, plan.NoInterface, plan.NotInSubnet, plan.Unheard, ReversePathFilter:
		return true
	case plan.Overruled:
		return in.answers(address) // otherwise this node has left the shared address to the other
	}
	return false
}
