package condition

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// An Announced message has one part for each IP, and a second part if BGP advertises the IP.

// InNoSubnet is the note for an IP that is outside the subnets of all candidate nodes, and so is
// announced on the interface of a default route.
const InNoSubnet = " (in no candidate's subnet: clients need a route to it)"

const (
	announcing  = "announcing "
	notFromHome = " (not from its home "
	standsIn    = " stands in for its announcer)"

	notAnnouncing = "not announcing "
	isNextHop     = ": a node uses it as a next hop, so exclude it from its pool"

	notServing = "not serving this Service on "

	toRouters = " to routers"
	staysWith = " stays with this Service although nodes route via it: "
)

var (
	ownerPart      = regexp.MustCompile(`^` + announcing + `(\S+) from ([^\s,]+)(?:.*` + regexp.QuoteMeta(notFromHome) + `([^\s:]+): )?`)
	standInNote    = regexp.MustCompile(` \(\S+` + regexp.QuoteMeta(standsIn))
	advertisedPart = regexp.MustCompile(` advertises? (\S+)` + toRouters + `$`)
)

// Ownership is the part of an Announced message that names the node announcing an IP on layer 2.
type Ownership struct {
	Address netip.Addr
	Owner   string
	Links   []string // the owner's interfaces that announce the IP

	// Home is the IP's assigned node, and HomeUnsuitable is the reason why the announcers did not
	// elect it. If the reason is empty, the message does not mention Home.
	Home, HomeUnsuitable string

	NoSubnet bool   // see InNoSubnet
	StandIn  string // the node that does proxy ARP for the owner, if any
}

// String formats o as the message part that OwnersIn parses.
func (o Ownership) String() string {
	text := announcing + o.Place()
	if o.HomeUnsuitable != "" {
		text += UnsuitableHome(o.Home, o.HomeUnsuitable)
	}
	if o.NoSubnet {
		text += InNoSubnet
	}
	if o.StandIn != "" {
		text += " (" + o.StandIn + standsIn
	}
	return text
}

// Place formats the IP, its owner and the interfaces, as in "192.0.2.1 from n1, eth0".
func (o Ownership) Place() string {
	text := fmt.Sprintf("%s from %s", o.Address, o.Owner)
	for _, link := range o.Links {
		text += ", " + sanitize.Interface(link)
	}
	return text
}

// UnsuitableHome returns the note for an Announced message that explains why an IP is not announced
// from its home (assigned node). The controller reacts by assigning another home.
func UnsuitableHome(home, why string) string { return notFromHome + home + ": " + why + ")" }

// PassesOverHome reports whether an Announced message contains an UnsuitableHome note, meaning that
// some IP is not announced from its assigned node.
func PassesOverHome(message string) bool { return strings.Contains(message, notFromHome) }

// An OwnerReport contains the fields of an Ownership that OwnersIn parses from a message.
type OwnerReport struct {
	Owner      string // the node that announces the IP
	Unsuitable string // the IP's home, if the announcers found it unsuitable
	NoSubnet   bool   // see InNoSubnet
}

// OwnersIn parses an Announced message and returns the announcing node for each IP. IPs that are
// not announced on layer 2 have no entry.
func OwnersIn(message string) map[netip.Addr]OwnerReport {
	reports := map[netip.Addr]OwnerReport{}
	for part := range strings.SplitSeq(message, separator) {
		if match := ownerPart.FindStringSubmatch(part); match != nil {
			if address, err := netip.ParseAddr(match[1]); err == nil {
				reports[address] = OwnerReport{Owner: match[2], Unsuitable: match[3], NoSubnet: strings.Contains(part, InNoSubnet)}
			}
		}
	}
	return reports
}

// SameButStandIns reports whether two Announced messages are equal, ignoring the notes on stand-ins
// (nodes that do proxy ARP for an owner).
func SameButStandIns(a, b string) bool {
	return standInNote.ReplaceAllString(a, "") == standInNote.ReplaceAllString(b, "")
}

// NextHopReport returns the Announced message part for an IP that is not announced because a node
// uses it as a next hop. It names no node, so all announcers write the same text. NextHopsIn parses
// it.
func NextHopReport(address netip.Addr) string { return notAnnouncing + address.String() + isNextHop }

// NextHopsIn returns the IPs that an Announced message reports as next hops in a node's routes.
func NextHopsIn(message string) []netip.Addr {
	var out []netip.Addr
	for part := range strings.SplitSeq(message, separator) {
		if text, reported := strings.CutSuffix(part, isNextHop); reported {
			out = appendAddress(out, strings.TrimPrefix(text, notAnnouncing))
		}
	}
	return out
}

// OverruledReport returns the Announced message part for a Service that cannot be served on a
// shared IP, because the node owner was elected for another Service, named by deciding.
func OverruledReport(address netip.Addr, owner, deciding string) string {
	return fmt.Sprintf("%s%s: no node can serve all Services that share it, and %s announces it for %s", notServing, address, owner, deciding)
}

// OverruledIn reports whether an Announced message contains an OverruledReport, meaning that the
// node announcing a shared IP cannot serve this Service.
func OverruledIn(message string) bool { return strings.Contains(message, notServing) }

// maxExactCount is the largest number of advertising nodes that a message states exactly. Without
// this cap, every node that joins or leaves would cause a write to every Service.
const maxExactCount = 3

// Advertised returns the Announced message part for an IP that the given number of nodes advertise
// by BGP.
func Advertised(address netip.Addr, nodes int) string {
	who := fmt.Sprintf("%d nodes advertise", nodes)
	switch {
	case nodes == 1:
		who = "1 node advertises"
	case nodes > maxExactCount:
		who = fmt.Sprintf("more than %d nodes advertise", maxExactCount)
	}
	return who + " " + address.String() + toRouters
}

// LeftToOthers returns the Announced message part for an IP that other software announces, because
// its pool sets announcedByOthers.
func LeftToOthers(address netip.Addr) string {
	return "others announce " + address.String() + " (not checked)"
}

// RoutedVia returns the Announced message part for an IP that stays with its Service although the
// given nodes use it as a next hop. It names at most three nodes.
func RoutedVia(address netip.Addr, nodes []string) string {
	const mostNamed = 3
	names := strings.Join(nodes[:min(len(nodes), mostNamed)], ", ")
	if len(nodes) > mostNamed {
		names += " and others"
	}
	return fmt.Sprint(address, staysWith, names)
}

// Evidence classifies a Service's IPs by how its Announced message describes them.
type Evidence struct {
	Served    []netip.Addr // announced by layer 2 or BGP
	Contested []netip.Addr // claimed by a host outside the cluster
	Kept      []netip.Addr // used as a next hop, but served for long enough to stay
}

// EvidenceIn parses an Announced message and returns which IPs are served, claimed by another host,
// or kept despite being a next hop.
func EvidenceIn(message string) Evidence {
	var e Evidence
	for part := range strings.SplitSeq(message, separator) {
		first, rest, _ := strings.Cut(part, " ")
		switch {
		case strings.HasPrefix(part, announcing):
			address, _, _ := strings.Cut(rest, " ")
			e.Served = appendAddress(e.Served, address)
		case strings.Contains(part, staysWith):
			e.Kept = appendAddress(e.Kept, first)
		case strings.Contains(part, ": "+foreignHost+", "):
			e.Contested = appendAddress(e.Contested, first)
		default:
			if match := advertisedPart.FindStringSubmatch(part); match != nil {
				e.Served = appendAddress(e.Served, match[1])
			}
		}
	}
	return e
}

// TakenIn returns the IPs that some node announces according to an Announced message, including IPs
// that are announced despite an address conflict.
func TakenIn(message string) []netip.Addr {
	return append(EvidenceIn(message).Served, addressesInConflict(message, false)...)
}
