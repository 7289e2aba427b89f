package debugapi

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/unannounced"
)

// Layer2 is what the layer 2 speaker counts and knows.
type Layer2 struct {
	Frames    map[string]Frames // by protocol: arp, ndp
	Links     []Layer2Link
	Conflicts []Conflict
	Withheld  []Withheld
}

// Frames counts the frames of one protocol since the start.
type Frames struct {
	Requests   uint64 // for an address that is answered for
	Replies    uint64 // to them
	Unsent     uint64 // frames that the kernel would not take
	Gratuitous uint64 // announcements
	Probes     uint64
	Foreign    uint64            // frames by which another host answered for an address of ours
	Dropped    map[string]uint64 // frames that passed the filter for nothing, by cause
}

// Layer2Link is a link that addresses are announced on.
type Layer2Link struct {
	Name     string
	Open     bool   // every socket that it needs is open
	Errors   uint64 // sockets that failed to open or read, frames that could not be sent
	Overflow uint64 // frames that the kernel threw away because they were not read in time

	// Broadcasts are the ARP frames to all that came from others since the link
	// is answered on by ARP, Filtered those of them that woke no reader: the
	// kernel saw that they are about no address near ours. Of NDP there is no
	// such figure: what a link has not joined a group for does not arrive.
	Broadcasts, Filtered uint64

	// Deaf: no broadcast came for half an hour, so requests may not arrive either.
	Deaf bool
}

// ConflictCause says which kind of host also answers for an address of ours. Changing one is an
// API change.
type ConflictCause string

// The causes.
const (
	// ForeignStation: no node of this cluster.
	ForeignStation ConflictCause = "ForeignStation"

	// KernelAnswers: a member's link answers although its announcer does not
	// want the address, so it is the kernel: kube-proxy in IPVS mode without
	// strictARP does that.
	KernelAnswers ConflictCause = "KernelAnswers"

	// MemberAnnounces: a member's announcer takes itself for the owner, long
	// after any change of owner.
	MemberAnnounces ConflictCause = "MemberAnnounces"
)

// Conflict is another host that answers for an address of ours on a link.
type Conflict struct {
	Address netip.Addr
	Link    string
	MAC     string
	Node    string // that the MAC belongs to, empty if it is none of this cluster
	Cause   ConflictCause
	Since   time.Time
	Refused bool // the address is not announced on the link because of it

	// Spared is set with Refused if no node has ever announced the address. A new owner of any
	// other address may refuse it too, until the former owner has confirmed the move.
	Spared bool `json:",omitempty"`
}

// Withheld is an address that is wanted on a link and not announced there: the speaker still
// probes for it, or leaves it to a host that has answered.
type Withheld struct {
	Address netip.Addr
	Link    string
	MAC     string // of that host, empty while nobody has answered
	Node    string // that the MAC belongs to, empty if it is none of this cluster
	Since   time.Time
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
	if c.Spared {
		whose = unannounced.WithheldNote + whose
	}
	return fmt.Sprintf("%s of %s: %s, %s, claims it on %s", c.Address, owner, whose, c.MAC, c.Link)
}

// ReportedConflict is a conflict as the condition Announced describes it.
type ReportedConflict struct {
	Text  string // what Describe returned
	Owner string // the node that sees it
	MAC   string // of the host that also answers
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
