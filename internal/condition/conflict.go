package condition

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"regexp"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// An Announced message has one part for each address conflict. Only the node that owns the IP can
// detect the conflict, so all other programs read it from the message.
const (
	withheld    = "withheld: "
	foreignHost = "a foreign station"
	ipvsGuess   = "(kube-proxy in IPVS mode without strictARP?)"
	claimsItOn  = ", claims it on "

	otherProgram = "another program on node "
)

var conflictPart = regexp.MustCompile(`^(\S+) of (\S+): (` + withheld + `)?(.*), (\S*)` + claimsItOn + `\S+$`)

// A Conflict describes another host that responds to ARP or NDP for a Service IP.
type Conflict struct {
	Address netip.Addr
	Owner   string // the node that detected the conflict
	Link    string // the owner's interface
	MAC     string // the other host's MAC

	Node        string // the node with that MAC; empty for a host outside the cluster
	ByAnnouncer bool   // Node's announcer responds, not its kernel
	ByProgram   bool   // another program on Node announces the IP
	Withheld    bool   // no node has ever announced the IP, so it is left to the other host
}

// String formats c as the message part that ConflictsIn parses.
func (c Conflict) String() string {
	whose := foreignHost
	switch {
	case c.Node == "":
	case c.ByAnnouncer:
		whose = "the announcer of node " + c.Node
	case c.ByProgram:
		whose = otherProgram + c.Node
	default:
		whose = "the kernel of node " + c.Node + " " + ipvsGuess
	}
	if c.Withheld {
		whose = withheld + whose
	}
	return fmt.Sprintf("%s of %s: %s, %s%s%s", c.Address, c.Owner, whose, c.MAC, claimsItOn, sanitize.Interface(c.Link))
}

// ForDisplay rewords the conflicts and boundaries in an Announced message for display. The stored
// wording cannot change, because other releases parse it.
func ForDisplay(message string) string {
	return strings.NewReplacer(
		foreignHost, "another machine",
		ipvsGuess, "(the address is on one of its interfaces)",
	).Replace(displayBoundaries(message))
}

// A ConflictReport contains the fields of a Conflict that ConflictsIn parses from a message.
type ConflictReport struct {
	Text     string // the whole message part
	Owner    string
	MAC      string
	Withheld bool

	// ProgramNode is the node on which another program announces the address. It is empty for
	// every other cause.
	ProgramNode string
}

// conflicts yields the address conflicts in an Announced message, in order.
func conflicts(message string) iter.Seq2[netip.Addr, ConflictReport] {
	return func(yield func(netip.Addr, ConflictReport) bool) {
		for part := range strings.SplitSeq(message, separator) {
			match := conflictPart.FindStringSubmatch(part)
			if match == nil || strings.Contains(part, subnetWithThis) {
				continue
			}
			address, err := netip.ParseAddr(match[1])
			if err != nil {
				continue
			}
			report := ConflictReport{Text: part, Owner: match[2], MAC: match[5], Withheld: match[3] != ""}
			if node, ok := strings.CutPrefix(match[4], otherProgram); ok {
				report.ProgramNode = node
			}
			if !yield(address, report) {
				return
			}
		}
	}
}

// ConflictsIn returns the address conflicts in an Announced message, keyed by IP.
func ConflictsIn(message string) map[netip.Addr]ConflictReport {
	if !strings.Contains(message, claimsItOn) { // fast path: called for every Service in every pass
		return nil
	}
	return maps.Collect(conflicts(message))
}

// WithheldIn returns the IPs that, according to an Announced message, are not announced because
// another host already uses them.
func WithheldIn(message string) []netip.Addr { return addressesInConflict(message, true) }

func addressesInConflict(message string, areWithheld bool) []netip.Addr {
	var out []netip.Addr
	for address, c := range conflicts(message) {
		if c.Withheld == areWithheld {
			out = append(out, address)
		}
	}
	return out
}
