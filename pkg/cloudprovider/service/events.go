package service

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// Reasons of events on Services, in addition to the Allocated condition's reasons. Changing one is
// an API change.
const (
	reasonReleased      = "Released"             // ccm-baremetal no longer manages the Service
	reasonDuplicate     = "DuplicateAddress"     // an address in its status is allocated to another Service
	reasonSharingEnded  = "SharingEnded"         // it has left a shared address, because it no longer matches the other Services
	reasonJoined        = "OtherNamespaceJoined" // a Service of another namespace has the same sharing key, and now shares its address
	reasonRenumbered    = "Renumbered"           // its pool has a new subnet, and the message names the old and the new address
	reasonDeclined      = "AddressDeclined"      // another host uses its new address, or it is a subnet's first or last, so it gets the next free one
	reasonRangesIgnored = "SourceRangesIgnored"  // its source ranges may not be enforced
	reasonFamilyClosed  = "FamilyClosed"         // it serves nobody in a family for which it has no source range
	reasonUnknown       = "UnknownAnnotation"    // an annotation with our prefix is unknown or has an invalid value, or a name is a near miss of a request
	reasonExternalIP    = "ExternalIPConflict"   // an external IP of one Service is, or may become, the address of another
)

// An event is a Kubernetes event about a Service.
type event struct {
	kind, reason, message string
}

// firstFew truncates list to 20 items, so that one Service cannot crowd out the events of others.
func firstFew[T any](list []T) []T {
	const maxReported = 20
	return list[:min(len(list), maxReported)]
}

// eventsFor returns the events to emit when the status of svc changes to want, based on the
// allocator's answer. A mere change of wording causes none.
func eventsFor(svc *v1.Service, want status, answer balancer.Answer) []event {
	var out []event
	if answer.Duplicate != "" {
		out = append(out, event{v1.EventTypeWarning, reasonDuplicate, answer.Duplicate})
	}
	if answer.Parted != "" {
		out = append(out, event{v1.EventTypeWarning, reasonSharingEnded, sanitize.Event("this Service has left its shared address: " + answer.Parted)})
	}
	if answer.Renumbered != "" {
		out = append(out, event{v1.EventTypeNormal, reasonRenumbered, sanitize.Event(answer.Renumbered)})
	}
	for _, text := range answer.Declined {
		out = append(out, event{v1.EventTypeWarning, reasonDeclined, sanitize.Event(text)})
	}
	old := balancer.Allocated(svc)
	moved := !sameIngress(svc.Status.LoadBalancer.Ingress, want.ingress)
	if answer.Reason == ipam.Allocated && answer.Unmet != "" {
		moved = moved || !hasMessageParts(old, condition.Parts(answer.Message)...)
	}
	if old == nil || old.Reason != string(answer.Reason) || moved {
		out = append(out, eventOf(answer))
	}
	for _, notice := range notices(svc, answer) {
		if !hasMessageParts(old, notice.message) {
			out = append(out, event{notice.kind, notice.reason, sanitize.Event(notice.message)})
		}
	}
	return out
}

// eventOf returns the event for an allocation result: Normal if it is a plain success, and
// otherwise a Warning.
func eventOf(a balancer.Answer) event {
	out := event{v1.EventTypeWarning, string(a.Reason), sanitize.Event(a.Message)}
	switch {
	case a.Reason == ipam.Allocated && a.Unmet == "":
		out.kind = v1.EventTypeNormal
	case a.Reason == ipam.Allocated:
		out.reason = string(a.Unmet) // the Service has an IP, but its request is not fully met
	}
	return out
}

// warningOf returns the Warning event to repeat while an allocation problem persists. It returns
// nil if there is no problem, or if another controller serves the Service.
func warningOf(a balancer.Answer) *event {
	if e := eventOf(a); e.kind == v1.EventTypeWarning && a.Reason != ipam.ForeignAddress {
		return &e
	}
	return nil
}

// releasedEvents returns the Released event for a Service that we no longer manage, or nil if it
// has no Allocated condition.
func releasedEvents(svc *v1.Service) []event {
	if balancer.Allocated(svc) == nil {
		return nil
	}
	return []event{{v1.EventTypeNormal, reasonReleased, "ccm-baremetal no longer manages this Service"}}
}

// joinedMessage returns the text of the event on holder when joiner, a Service of another namespace,
// starts to share its IP. Local Services may share an IP if their selectors are equal, but in two
// namespaces these select different pods.
func joinedMessage(holder *v1.Service, joiner ipam.Key, ip netip.Addr) string {
	text := fmt.Sprintf("%s now shares %s, because it has the same sharing key: if that is not intended, give it another key", joiner, ip)
	if holder.Spec.ExternalTrafficPolicy == v1.ServiceExternalTrafficPolicyLocal {
		text += "; with externalTrafficPolicy Local, one of the two Services is unreachable unless a node has pods of both"
	}
	return text
}

// hasMessageParts reports whether c is not nil and its message contains all the given
// semicolon-separated parts.
func hasMessageParts(c *metav1.Condition, parts ...string) bool {
	if c == nil {
		return false
	}
	present := condition.Parts(c.Message)
	return !slices.ContainsFunc(parts, func(part string) bool { return !slices.Contains(present, part) })
}

// String summarizes the ingress and conditions, for logs and for comparison.
func (s status) String() string {
	addresses := make([]string, 0, len(s.ingress))
	for _, entry := range s.ingress {
		addresses = append(addresses, entry.IP+entry.Hostname)
	}
	if s.condition == nil {
		return fmt.Sprintf("[%s] not ours", strings.Join(addresses, ","))
	}
	text := fmt.Sprintf("[%s] %s: %s", strings.Join(addresses, ","), s.condition.Reason, s.condition.Message)
	for _, c := range []*metav1.Condition{s.placed, s.announced} {
		if c != nil {
			text += "; " + c.Message
		}
	}
	return text
}
