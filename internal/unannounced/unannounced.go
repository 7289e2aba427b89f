// Package unannounced writes and reads what the conditions of a Service say about an address that
// no node has announced yet.
//
// A pool may overlap the addresses of running machines. So the controller marks an address that it
// has chosen itself as unannounced, in the condition Allocated. Announcers withhold such an
// address while a foreign host answers for it, and say so in the condition Announced. The
// controller removes the mark once that condition shows the address as taken.
package unannounced

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Releases before v0.5.0 skip the mark. Changing these texts is an API change.
const (
	remark = "not announced yet: "

	// WithheldNote stands before the other host in a conflict whose address is left to that host.
	WithheldNote = "withheld: "
)

// conflictPart matches a conflict in the condition Announced, with its address and WithheldNote.
var conflictPart = regexp.MustCompile(`^(\S+) of \S+: (` + WithheldNote + `)?.*, claims it on \S+$`)

// SparesHosts reports whether an unannounced address stays with a foreign host that answers for it.
func SparesHosts(d config.ConflictDetection) bool {
	return d == config.ConflictAuto || d == config.ConflictRefuse
}

// SparesHostsAt reports whether an advertisement that spares hosts covers the pool of an address.
func SparesHostsAt(c config.Config, address netip.Addr) bool {
	pool, inPool := c.PoolOf(address)
	return !c.OthersAnnounce(address) && slices.ContainsFunc(c.Advertisements, func(a config.Advertisement) bool {
		// Every advertisement announces an address that has left its pool.
		covers := !inPool || len(a.Pools) == 0 || slices.Contains(a.Pools, pool.Name)
		return covers && a.Layer2 != nil && SparesHosts(a.Layer2.ConflictDetection)
	})
}

// Mark marks addresses in a message of the condition Allocated.
func Mark(message string, addresses []netip.Addr) string {
	if len(addresses) == 0 {
		return message
	}
	texts := make([]string, len(addresses))
	for i, address := range addresses {
		texts[i] = address.String()
	}
	return config.WithRemark(message, remark+strings.Join(texts, ", "))
}

// MarkedIn returns the addresses that a message of the condition Allocated marks.
func MarkedIn(message string) []netip.Addr {
	var out []netip.Addr
	for _, part := range config.VerdictParts(message) {
		if list, ok := strings.CutPrefix(part, remark); ok {
			out = appendAddresses(out, list)
		}
	}
	return out
}

// TakenIn returns the addresses that nodes announce by a message of the condition Announced,
// with a conflict or without.
func TakenIn(message string) []netip.Addr {
	return append(config.EvidenceIn(message, time.Time{}).Served, conflictsIn(message, "")...)
}

// WithheldIn returns the addresses that are left to other hosts by a message of the condition
// Announced.
func WithheldIn(message string) []netip.Addr { return conflictsIn(message, WithheldNote) }

// conflictsIn returns the addresses of the conflicts that have a note, which may be empty.
func conflictsIn(message, note string) []netip.Addr {
	var out []netip.Addr
	for _, part := range config.VerdictParts(message) {
		if match := conflictPart.FindStringSubmatch(part); match != nil && match[2] == note {
			out = appendAddresses(out, match[1])
		}
	}
	return out
}

// DeclineCommand returns the command that replaces the first of a Service's unannounced addresses
// that is withheld, by the message of its condition Announced. It is empty if none is.
func DeclineCommand(namespace, name string, marked []netip.Addr, message string) string {
	for _, address := range marked {
		if slices.Contains(WithheldIn(message), address) {
			return fmt.Sprintf("kubectl -n %s annotate service %s --overwrite %s=%s", namespace, name, config.AnnotationDecline, address)
		}
	}
	return ""
}

// appendAddresses appends the addresses in a comma-separated list.
func appendAddresses(out []netip.Addr, list string) []netip.Addr {
	for text := range strings.SplitSeq(list, ", ") {
		if address, err := netip.ParseAddr(text); err == nil {
			out = append(out, address)
		}
	}
	return out
}
