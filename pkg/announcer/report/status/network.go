package status

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/unannounced"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// reasonSubnetBoundary is the reason of a Warning, and of the Announced condition; see
// rejectBoundary. Changing it is an API change.
const reasonSubnetBoundary = "SubnetBoundary" // a layer 2 address is the first or last of its IPv4 subnet

// The consequence and the remedy of a boundary that the controller does or does not replace.
const (
	boundaryIsReplaced = "some or all clients there cannot reach it, so it is replaced once its pool has another free address: add one, or request another address"
	boundaryStays      = "some or all clients there cannot reach it: exclude it from its pool, and recreate the Service or request another address"
)

// nextHopDelay is how long a node waits before it reports that an address is its next hop. The
// Service's regular writer goes first, but may have different routes.
const nextHopDelay = 10 * time.Second

// hasReason reports whether the election result for any address of svc has the given reason.
func (in conditionInputs) hasReason(svc *plan.Service, reason plan.Reason) bool {
	return slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return in.verdict(a).Reason == reason })
}

// routeNote returns the condition text that lists the nodes that use an address of svc as a next
// hop, or "" if there are none.
func (in conditionInputs) routeNote(svc *plan.Service) string {
	var parts []string
	for _, address := range svc.Addresses {
		v := in.verdict(address)
		if len(v.NextHopOf) > 0 {
			parts = append(parts, condition.RoutedVia(address, v.NextHopOf))
		}
		if slices.Contains(v.NextHopOf, v.Owner) {
			parts = append(parts, "the route on "+v.Owner+" cannot work, because it announces the address itself")
		}
	}
	return strings.Join(parts, "; ")
}

// leftToOthers reports whether all addresses of svc are in pools that another program announces.
// The controller writes the Service's condition in that case.
func (in conditionInputs) leftToOthers(svc *plan.Service) bool {
	return !slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return !in.pass.Snapshot.Config.OthersAnnounce(a) })
}

// boundaryWarning returns a warning text if an address of svc is a boundary, and "" otherwise.
func (in conditionInputs) boundaryWarning(svc *plan.Service) string {
	for _, address := range svc.Addresses {
		if b, is := in.boundary(address); is {
			return b.String() + ", so " + boundaryStays
		}
	}
	return ""
}

// rejectBoundary returns the state to report for an address of svc instead of state. It concerns a
// boundary that the controller has chosen, and that was never announced:
//
//   - If the controller may replace it, it never counts as announced, because that would end the
//     controller's right to replace it.
//   - Otherwise only a broadcast address fails. Many hosts can reach a network address.
//
// The owner responds to ARP for it all the same. With a BGP route, clients need no ARP.
func (in conditionInputs) rejectBoundary(state addressState, svc *plan.Service, address netip.Addr, observed Condition) addressState {
	v := in.verdict(address)
	if !state.announced || state.routers || !v.NeverAnnounced() {
		return state
	}
	b, is := in.boundary(address)
	if !is {
		return state
	}
	if slices.Contains(condition.TakenIn(observed.Message), address) {
		return state // it was announced, and the controller has not removed the mark yet
	}
	switch {
	case len(v.Services) == 1 && unannounced.Replaceable(in.pass.Snapshot.Config, address, svc.Labels):
		return notAnnounced(reasonSubnetBoundary, condition.Join(b.Report(v.Owner), boundaryIsReplaced))
	case address != b.Subnet.Addr():
		return notAnnounced(reasonSubnetBoundary, condition.Join(b.Report(v.Owner), boundaryStays))
	}
	return state
}

// boundary reports whether address is announced by layer 2, and is the network or broadcast address of
// one of this node's IPv4 subnets. A /31 has neither (RFC 3021).
func (in conditionInputs) boundary(address netip.Addr) (condition.Boundary, bool) {
	if !address.Is4() || in.verdict(address).Owner == "" {
		return condition.Boundary{}, false
	}
	for _, subnet := range in.pass.Snapshot.OwnSubnets {
		switch {
		case subnet.Bits() > 30:
		case address == subnet.Addr():
			return condition.Boundary{Address: address, Role: "network", Subnet: subnet}, true
		case address == netipx.PrefixLastIP(subnet):
			return condition.Boundary{Address: address, Role: "broadcast", Subnet: subnet}, true
		}
	}
	return condition.Boundary{}, false
}
