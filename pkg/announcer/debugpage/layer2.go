package debugpage

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"
)

// Layer2 is what the layer 2 speaker counts and knows.
type Layer2 struct {
	Frames    map[string]Frames // by protocol: arp, ndp
	Links     []Layer2Link
	Conflicts []Conflict
	Withheld  []Withheld
}

// Frames counts the frames of one protocol.
type Frames struct {
	Requests, Replies, Unsent, Gratuitous, Probes, Foreign uint64
	Dropped                                                map[string]uint64 // by cause
}

// Layer2Link is a link that addresses are announced on.
type Layer2Link struct {
	Name                 string
	Open                 bool // every socket of it is open
	Errors, Overflow     uint64
	Broadcasts, Filtered uint64 // ARP frames to all, and those of them that woke nobody
	Deaf                 bool   // it has received no broadcast for half an hour
}

// MemberAnnounces is the cause of a Conflict that another announcer makes.
const MemberAnnounces = "MemberAnnounces"

// Conflict is a station that claims an address of ours.
type Conflict struct {
	Address, Link, MAC, Node string
	Cause                    string // ForeignStation, KernelAnswers or MemberAnnounces
	Since                    time.Time
	Refused                  bool // the address is not announced because of it
}

// Withheld is an address that this node should announce and does not: it asks
// the wire for it, or has left it to the station that answered.
type Withheld struct {
	Address, Link string
	MAC, Node     string // empty: nobody has answered yet; no member
	Since         time.Time
}

// The condition Announced names each address conflict in a part of its message.
// Only the owner of an address sees the conflict. Everybody else reads it there.

// conflictPart matches what Describe returns.
var conflictPart = regexp.MustCompile(`^(\S+) of (\S+): .*, (\S*), claims it on \S+$`)

// Describe puts a conflict into the words of the condition Announced. Owner is
// the node that sees it. Other programs read this form: changing it is an API
// change.
func (c Conflict) Describe(owner string) string {
	whose := "a foreign station"
	switch {
	case c.Node == "":
	case c.Cause == MemberAnnounces:
		whose = "the announcer of node " + c.Node
	default:
		whose = "the kernel of node " + c.Node + " (kube-proxy in IPVS mode without strictARP?)"
	}
	return fmt.Sprintf("%s of %s: %s, %s, claims it on %s", c.Address, owner, whose, c.MAC, c.Link)
}

// ReportedConflict is a conflict as the condition Announced describes it.
type ReportedConflict struct {
	Text  string // what Describe returned
	Owner string // the node that sees it
	MAC   string // of the station that claims the address
}

// ConflictsIn returns the conflicts that a message of the condition Announced
// describes, by address.
func ConflictsIn(message string) map[netip.Addr]ReportedConflict {
	if !strings.Contains(message, "claims it") { // each pass asks for each Service
		return nil
	}
	found := map[netip.Addr]ReportedConflict{}
	for part := range strings.SplitSeq(message, "; ") {
		if match := conflictPart.FindStringSubmatch(part); match != nil {
			if address, err := netip.ParseAddr(match[1]); err == nil {
				found[address] = ReportedConflict{Text: part, Owner: match[2], MAC: match[3]}
			}
		}
	}
	return found
}
