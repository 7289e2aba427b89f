package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// reasonSubnetBoundary is the reason of a Warning. Changing it is an API change.
const reasonSubnetBoundary = "SubnetBoundary" // a layer 2 address is the first or last of its IPv4 subnet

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

// boundaryWarning returns a warning text if a layer 2 address of svc is the network or broadcast
// address of one of this node's IPv4 subnets, and "" otherwise.
func (in conditionInputs) boundaryWarning(svc *plan.Service) string {
	for _, address := range svc.Addresses {
		if !address.Is4() || in.verdict(address).Owner == "" {
			continue
		}
		for _, subnet := range in.pass.Snapshot.OwnSubnets {
			if role := boundary(subnet, address); role != "" {
				return fmt.Sprintf("%s is the %s address of %s, so some or all clients there cannot reach it: "+
					"exclude it from its pool, and recreate the Service or request another address", address, role, subnet)
			}
		}
	}
	return ""
}

// boundary returns "network" if address is the first address of the IPv4 subnet, "broadcast" if it
// is the last, and "" otherwise. A /31 has neither (RFC 3021).
func boundary(subnet netip.Prefix, address netip.Addr) string {
	switch {
	case subnet.Bits() > 30 || !subnet.Contains(address):
		return ""
	case address == subnet.Addr():
		return "network"
	case address == netipx.PrefixLastIP(subnet):
		return "broadcast"
	}
	return ""
}
