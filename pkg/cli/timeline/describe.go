package timeline

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Describe formats a journal entry as one line that lists no more than limit IPs. It returns "" for
// an unknown kind of entry, which a newer release may have written.
func Describe(e debugapi.Entry, limit int) string {
	switch e.Kind {
	case debugapi.Moved:
		return Move(e) + ": " + addresses(e, limit)
	case debugapi.StandIn:
		return fmt.Sprintf("%s stands in for %s: %s", e.To, e.Node, addresses(e, limit))
	case debugapi.Down:
		return fmt.Sprintf("%s: %s", e.Node, e.Cause)
	case debugapi.Up:
		if e.Detail == "" {
			return e.Node + ": announcer back"
		}
		return e.Node + ": announcer started, " + output.ShortCommits(e.Detail)
	case debugapi.Drained:
		return e.Node + ": drain requested"
	case debugapi.Undrained:
		return e.Node + ": drain ended"
	case debugapi.CutOff:
		return e.Node + ": lost contact with the majority of announcers"
	case debugapi.Rejoined:
		return e.Node + ": in contact with the majority again"
	case debugapi.Forwarding:
		if e.Detail == "" {
			return e.Node + ": forwarding fault ended"
		}
		return e.Node + ": does not forward: " + e.Detail
	case debugapi.Conflicted:
		return "conflict: " + condition.ForDisplay(e.Detail)
	case debugapi.ConflictEnded:
		return "conflict ended: " + addresses(e, limit)
	case debugapi.Configured:
		return "configuration " + e.Detail + " activated"
	case debugapi.SessionDown:
		return session(e) + " down: " + e.Detail
	case debugapi.SessionUp:
		return session(e) + " up again"
	case debugapi.SessionRemoved:
		return session(e) + " no longer needed"
	case debugapi.NoRoute:
		return fmt.Sprintf("no route from any node, %s: %s", e.Cause, addresses(e, limit))
	case debugapi.NoRouteEnded:
		if e.Cause == plan.CauseReleased {
			return "released: " + addresses(e, limit)
		}
		return "announced again: " + addresses(e, limit)
	}
	return ""
}

// session returns "NODE: BGP session with PEER" for e. A stored journal may have entries without a
// peer.
func session(e debugapi.Entry) string {
	return fmt.Sprintf("%s: BGP session with %s", e.Node, cmp.Or(e.Peer, "a peer"))
}

// Move formats the journal entry of a move as "FROM -> TO, CAUSE".
func Move(e debugapi.Entry) string {
	return fmt.Sprintf("%s -> %s, %s", cmp.Or(e.From, "nobody"), cmp.Or(e.To, "nobody"), e.Cause)
}

func addresses(e debugapi.Entry, limit int) string {
	var words []string
	for _, ip := range e.Addresses[:min(limit, len(e.Addresses))] {
		word := ip.Address.String()
		if len(ip.Services) > 0 {
			word += " (" + strings.Join(ip.Services, ", ") + ")"
		}
		words = append(words, word)
	}
	if more := len(e.Addresses) - len(words); more > 0 {
		words = append(words, fmt.Sprintf("%d more", more))
	}
	return output.List(words)
}

// About returns the entries that list an IP for which wanted is true, with all other IPs removed
// from them. Configuration changes are always included.
func About(entries []debugapi.Entry, wanted func(debugapi.ServiceAddress) bool) (out []debugapi.Entry) {
	for _, e := range entries {
		e.Addresses = slices.DeleteFunc(slices.Clone(e.Addresses), func(h debugapi.ServiceAddress) bool { return !wanted(h) })
		if len(e.Addresses) > 0 || e.Kind == debugapi.Configured {
			out = append(out, e)
		}
	}
	return out
}

// Concerns reports whether e involves node. A configuration change involves every node.
func Concerns(e debugapi.Entry, node string) bool {
	return e.Node == node || e.From == node || e.To == node || e.Kind == debugapi.Configured
}

// LastMoves returns the latest move of each IP in entries, which must be sorted by time. The
// Addresses field of each result is cleared.
func LastMoves(entries []debugapi.Entry) map[netip.Addr]debugapi.Entry {
	last := map[netip.Addr]debugapi.Entry{}
	for _, e := range entries {
		moved := e.Addresses
		e.Addresses = nil
		if e.Kind == debugapi.Moved {
			for _, ip := range moved {
				last[ip.Address] = e
			}
		}
	}
	return last
}
