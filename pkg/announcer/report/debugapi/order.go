package debugapi

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Order explains why an announcer stays silent, waits or probes first instead of announcing an
// address.
type Order struct {
	Address netip.Addr
	Action  plan.Action
	Row     string // the matching row of the decision table in package takeover
	Why     string // explanation for users
}

// String describes the action and its reason as a phrase that follows a node's name, such as
// "waits: ...".
func (o Order) String() string {
	does := "stays silent"
	switch {
	case o.Action == plan.Wait, o.Action == plan.Yield:
		does = "waits"
	case o.Action.ProbesFirst():
		does = "announces only if no other host responds"
	}
	return fmt.Sprintf("%s: %s (%s)", does, o.Why, o.Row)
}

// FindOrder returns the entry for address in orders, and whether it was found.
func FindOrder(orders []Order, address netip.Addr) (Order, bool) {
	i := slices.IndexFunc(orders, func(o Order) bool { return o.Address == address })
	if i < 0 {
		return Order{}, false
	}
	return orders[i], true
}
