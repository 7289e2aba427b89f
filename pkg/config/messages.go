package config

import (
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// These names let programs outside of this module write and parse the messages of conditions.
// Our own programs call internal/condition, which has the formats.

const (
	// InNoSubnet is the note on an address that is outside the nodes' subnets, and so is announced
	// on the interface of a default route.
	InNoSubnet = " (in no candidate's subnet: clients need a route to it)"

	// KeptIfRoutedVia is the prefix of Confirmation.Note that KeptNextHopsIn looks for.
	KeptIfRoutedVia = "kept if nodes route via it"
)

// Verdict builds the message of the Allocated condition from the allocated addresses and free-text
// remarks. Text in a remark is never parsed as an allocated address.
func Verdict(confirmed []Confirmation, remarks ...string) string {
	converted := make([]condition.Confirmation, len(confirmed))
	for i, c := range confirmed {
		converted[i] = condition.Confirmation(c)
	}
	return condition.Allocated(converted, remarks...)
}

// VerdictParts splits a condition message into its entries, such as addresses and notes.
func VerdictParts(message string) []string { return condition.Parts(message) }

// WithRemark appends text as a note to the message of an Allocated condition. The note is never
// parsed as an allocated address.
func WithRemark(message, text string) string { return condition.WithNote(message, text) }

// SharingEnds returns the note for the Allocated condition of a Service that is no longer
// compatible with the Services sharing its address. at is when the sharing ends, and why is the
// reason.
func SharingEnds(at time.Time, why string) string { return condition.SharingEnds(at, why) }

// SharingEndsIn returns the time at which a Service stops sharing its address, from the SharingEnds
// note in message. It returns the zero time if there is no such note.
func SharingEndsIn(message string) time.Time { return condition.SharingEndsIn(message) }

// KeptNextHopsIn parses the message of an Allocated condition, and returns the addresses that the
// Service keeps even if nodes use them as a next hop.
func KeptNextHopsIn(message string) []netip.Addr { return condition.KeptNextHopsIn(message) }

// Ownership is the entry for one layer 2 address in the Announced condition.
type Ownership struct {
	Address netip.Addr
	Owner   string
	Links   []string // the owner's interfaces that announce the address

	// HomeUnsuitable is why the announcers did not elect Home, the assigned node. If it is empty,
	// the message omits Home.
	Home, HomeUnsuitable string

	NoSubnet bool   // see InNoSubnet
	StandIn  string // the node that does proxy ARP for the owner, if any
}

// String formats o as an entry of the Announced condition's message, which ParseOwnerReports
// parses.
func (o Ownership) String() string { return condition.Ownership(o).String() }

// Place formats the address, its owner and the interfaces, as in "192.0.2.1 from n1, eth0".
func (o Ownership) Place() string { return condition.Ownership(o).Place() }

// An OwnerReport contains the fields of an Ownership that the controller parses back from the
// message.
type OwnerReport struct {
	Owner      string // the node that announces the address
	Unsuitable string // the assigned node, if the announcers found it unsuitable
	NoSubnet   bool   // see InNoSubnet
}

// ParseOwnerReports parses the message of an Announced condition, and returns the announcing node
// of each address. Addresses that no node announces by layer 2 have no entry.
func ParseOwnerReports(message string) map[netip.Addr]OwnerReport {
	reports := map[netip.Addr]OwnerReport{}
	for address, report := range condition.OwnersIn(message) {
		reports[address] = OwnerReport(report)
	}
	return reports
}

// UnsuitableHome returns the note for the Announced condition that explains why home, an address's
// assigned node, is unsuitable. It prompts the controller to assign another node.
func UnsuitableHome(home, why string) string { return condition.UnsuitableHome(home, why) }

// PassesOverHome reports whether the message of an Announced condition marks an address's assigned
// node as unsuitable. See UnsuitableHome.
func PassesOverHome(message string) bool { return condition.PassesOverHome(message) }

// SameButStandIns reports whether two messages of the Announced condition are equal apart from
// their stand-ins, the nodes that do proxy ARP for an owner.
func SameButStandIns(a, b string) bool { return condition.SameButStandIns(a, b) }

// NextHopReport returns the entry for the Announced condition stating that nodes use address as a
// next hop. NextHopsIn parses it.
func NextHopReport(address netip.Addr) string { return condition.NextHopReport(address) }

// NextHopsIn returns the addresses that a message of the condition Announced reports as
// next hops of nodes.
func NextHopsIn(message string) []netip.Addr { return condition.NextHopsIn(message) }

// RoutedVia returns the entry for the Announced condition that lists the nodes with a route via
// address, when the Service has had that address long enough to keep it. See EstablishedAfter.
func RoutedVia(address netip.Addr, nodes []string) string { return condition.RoutedVia(address, nodes) }

// OverruledReport returns the entry for the Announced condition of a Service that shares address
// but cannot be served by the announcing node, owner. deciding names the other Service, for which
// that node was elected.
func OverruledReport(address netip.Addr, owner, deciding string) string {
	return condition.OverruledReport(address, owner, deciding)
}

// OverruledIn reports whether the message of an Announced condition states that the node announcing
// a shared address cannot serve this Service. See OverruledReport.
func OverruledIn(message string) bool { return condition.OverruledIn(message) }

// LeftToOthers returns the entry for the Announced condition stating that another program announces
// address, because its pool sets announcedByOthers.
func LeftToOthers(address netip.Addr) string { return condition.LeftToOthers(address) }
