package status

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// The condition Announced names each address conflict in a part of its message.
// Only the owner of an address sees the conflict. Everybody else reads it there.

// conflictPart matches what Describe returns.
var conflictPart = regexp.MustCompile(`^(\S+) of \S+: .*, claims it on \S+$`)

// Describe puts a conflict into the words of the condition Announced. Owner is
// the node that sees it. Other programs read this form: changing it is an API
// change.
func (c Conflict) Describe(owner string) string {
	whose := "a foreign station"
	switch {
	case c.Node == "":
	case c.Cause == memberAnnounces:
		whose = "the announcer of node " + c.Node
	default:
		whose = "the kernel of node " + c.Node + " (kube-proxy in IPVS mode without strictARP?)"
	}
	return fmt.Sprintf("%s of %s: %s, %s, claims it on %s", c.Address, owner, whose, c.MAC, c.Link)
}

// ConflictsIn returns the conflicts that a message of the condition Announced
// describes, by address.
func ConflictsIn(message string) map[netip.Addr]string {
	if !strings.Contains(message, "claims it") { // each pass asks for each Service
		return nil
	}
	found := map[netip.Addr]string{}
	for part := range strings.SplitSeq(message, "; ") {
		if match := conflictPart.FindStringSubmatch(part); match != nil {
			if address, err := netip.ParseAddr(match[1]); err == nil {
				found[address] = part
			}
		}
	}
	return found
}

// correctsConflict tells whether this node owns an address of a Service and sees
// a conflict that is not the reported one, or no longer sees the reported one.
func (f facts) correctsConflict(svc *plan.Service, reported map[netip.Addr]string) bool {
	return slices.ContainsFunc(svc.Addresses, func(address netip.Addr) bool {
		v, seen := f.verdict(address), ""
		if c, ok := f.conflicts[address]; ok {
			seen = c.Describe(v.Owner)
		}
		return seen != reported[address] && v.Answerer() == f.plan.Snapshot.Node
	})
}
