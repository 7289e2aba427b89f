package config

import (
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// These names let programs outside of this module write and parse the messages of conditions.
// Our own programs call internal/condition, which has the formats.

const (
	// InNoSubnet is the note on an address that is announced on the link of a default route.
	InNoSubnet = " (in no candidate's subnet: clients need a route to it)"

	// KeptIfRoutedVia begins the Note of a Confirmation that KeptNextHopsIn reads.
	KeptIfRoutedVia = "kept if nodes route via it"
)

// Verdict returns a message of the condition Allocated that confirms these addresses and no
// others, whatever the remarks are.
func Verdict(confirmed []Confirmation, remarks ...string) string {
	converted := make([]condition.Confirmation, len(confirmed))
	for i, c := range confirmed {
		converted[i] = condition.Confirmation(c)
	}
	return condition.Allocated(converted, remarks...)
}

// VerdictParts returns the parts of a message.
func VerdictParts(message string) []string { return condition.Parts(message) }

// WithRemark adds a remark to a message of the condition Allocated. The remark confirms nothing.
func WithRemark(message, text string) string { return condition.WithRemark(message, text) }

// SharingEnds returns the remark on a Service that no longer fits those it shares an address with.
func SharingEnds(at time.Time, why string) string { return condition.SharingEnds(at, why) }

// SharingEndsIn returns the time of that remark, or the zero time if the message has none.
func SharingEndsIn(message string) time.Time { return condition.SharingEndsIn(message) }

// KeptNextHopsIn returns the addresses that stay with a Service although nodes route via
// them, by the message of its condition Allocated.
func KeptNextHopsIn(message string) []netip.Addr { return condition.KeptNextHopsIn(message) }

// Ownership is what the condition Announced says of an address that a node
// announces by layer 2.
type Ownership struct {
	Address netip.Addr
	Owner   string
	Links   []string // of the owner

	// HomeUnsuitable is why the announcers pass over Home. If it is empty, Home is
	// not mentioned.
	Home, HomeUnsuitable string

	NoSubnet bool   // see InNoSubnet
	StandIn  string // the node that answers for the owner, if any
}

// String returns the part of the message that ParseOwnerReports reads.
func (o Ownership) String() string { return condition.Ownership(o).String() }

// Place returns the address, its owner and the links: "192.0.2.1 from n1, eth0".
func (o Ownership) Place() string { return condition.Ownership(o).Place() }

// An OwnerReport is what the controller reads of an Ownership.
type OwnerReport struct {
	Owner      string // the node that announces it
	Unsuitable string // a home that the announcers pass over; empty: none
	NoSubnet   bool   // see InNoSubnet
}

// ParseOwnerReports reads the message of the condition Announced. Addresses that
// no node announces by layer 2 have no entry.
func ParseOwnerReports(message string) map[netip.Addr]OwnerReport {
	reports := map[netip.Addr]OwnerReport{}
	for address, report := range condition.OwnersIn(message) {
		reports[address] = OwnerReport(report)
	}
	return reports
}

// UnsuitableHome returns the note that asks the controller for another home.
func UnsuitableHome(home, why string) string { return condition.UnsuitableHome(home, why) }

// PassesOverHome reports whether a message of the condition Announced has such a note.
func PassesOverHome(message string) bool { return condition.PassesOverHome(message) }

// SameButStandIns reports whether two messages of the condition Announced differ
// at most in their stand-ins.
func SameButStandIns(a, b string) bool { return condition.SameButStandIns(a, b) }

// NextHopReport returns the part of the condition Announced that NextHopsIn reads.
func NextHopReport(address netip.Addr) string { return condition.NextHopReport(address) }

// NextHopsIn returns the addresses that a message of the condition Announced reports as
// next hops of nodes.
func NextHopsIn(message string) []netip.Addr { return condition.NextHopsIn(message) }

// RoutedVia returns the part of the condition Announced that names the nodes which route via
// an established address.
func RoutedVia(address netip.Addr, nodes []string) string { return condition.RoutedVia(address, nodes) }

// OverruledReport returns the part of the condition Announced for a Service that the owner of a
// shared address cannot serve. The owner was elected for the deciding Service.
func OverruledReport(address netip.Addr, owner, deciding string) string {
	return condition.OverruledReport(address, owner, deciding)
}

// OverruledIn reports whether a message of the condition Announced has such a part.
func OverruledIn(message string) bool { return condition.OverruledIn(message) }

// LeftToOthers returns the part of the condition Announced for an address in a pool with
// announcedByOthers.
func LeftToOthers(address netip.Addr) string { return condition.LeftToOthers(address) }
