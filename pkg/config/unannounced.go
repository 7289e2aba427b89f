package config

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A pool may overlap the addresses of running machines. So the controller marks an address that it
// has chosen itself as unannounced, in the condition Allocated. Announcers withhold such an
// address while a foreign host answers for it, and say so in the condition Announced. The
// controller removes the mark once that condition shows the address as taken.
//
// Releases before v0.5.0 skip the mark. Changing these texts is an API change.
const (
	unannouncedRemark = "not announced yet: "

	// WithheldNote stands before the other host in a conflict whose address is left to that host.
	WithheldNote = "withheld: "
)

// conflictPart matches a conflict in the condition Announced, with its address and WithheldNote.
var conflictPart = regexp.MustCompile(`^(\S+) of \S+: (` + WithheldNote + `)?.*, claims it on \S+$`)

// SparesHosts reports whether an unannounced address stays with a foreign host that answers for it.
func (d ConflictDetection) SparesHosts() bool { return d == ConflictAuto || d == ConflictRefuse }

// SparesHostsAt reports whether an advertisement that spares hosts covers the pool of an address.
func (c Config) SparesHostsAt(address netip.Addr) bool {
	pool, inPool := c.PoolOf(address)
	return !c.OthersAnnounce(address) && slices.ContainsFunc(c.Advertisements, func(a Advertisement) bool {
		// Every advertisement announces an address that has left its pool.
		covers := !inPool || len(a.Pools) == 0 || slices.Contains(a.Pools, pool.Name)
		return covers && a.Layer2 != nil && a.Layer2.ConflictDetection.SparesHosts()
	})
}

// WithUnannounced marks addresses in a message of the condition Allocated.
func WithUnannounced(message string, addresses []netip.Addr) string {
	if len(addresses) == 0 {
		return message
	}
	texts := make([]string, len(addresses))
	for i, address := range addresses {
		texts[i] = address.String()
	}
	return WithRemark(message, unannouncedRemark+strings.Join(texts, ", "))
}

// UnannouncedIn returns the addresses that a message of the condition Allocated marks.
func UnannouncedIn(message string) []netip.Addr {
	var out []netip.Addr
	for part := range strings.SplitSeq(message, partSeparator) {
		if list, ok := strings.CutPrefix(part, unannouncedRemark); ok {
			for text := range strings.SplitSeq(list, ", ") {
				out = appendAddress(out, text)
			}
		}
	}
	return out
}

// TakenIn returns the addresses that nodes announce by a message of the condition Announced,
// with a conflict or without.
func TakenIn(message string) []netip.Addr {
	return append(EvidenceIn(message, time.Time{}).Served, conflictsIn(message, "")...)
}

// WithheldIn returns the addresses that are left to other hosts by a message of the condition
// Announced.
func WithheldIn(message string) []netip.Addr { return conflictsIn(message, WithheldNote) }

// conflictsIn returns the addresses of the conflicts that have a note, which may be empty.
func conflictsIn(message, note string) []netip.Addr {
	var out []netip.Addr
	for part := range strings.SplitSeq(message, partSeparator) {
		if match := conflictPart.FindStringSubmatch(part); match != nil && match[2] == note {
			out = appendAddress(out, match[1])
		}
	}
	return out
}

// DeclineCommand returns the command that replaces the first of a Service's unannounced addresses
// that is withheld, by the message of its condition Announced. It is empty if none is.
func DeclineCommand(namespace, name string, unannounced []netip.Addr, message string) string {
	for _, address := range unannounced {
		if slices.Contains(WithheldIn(message), address) {
			return fmt.Sprintf("kubectl -n %s annotate service %s --overwrite %s=%s", namespace, name, AnnotationDecline, address)
		}
	}
	return ""
}
