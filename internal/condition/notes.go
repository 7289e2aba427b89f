package condition

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Prefixes of the notes in an Allocated message that programs parse.
const (
	sharingEndsAt   = "sharing ends at "
	notAnnouncedYet = "not announced yet: "
	notUnderstood   = "not understood: "
)

// NotesIn returns the parts of an Allocated message that are notes for the user: everything
// except the confirmed IPs and the "not announced yet" mark.
func NotesIn(message string) []string {
	return slices.DeleteFunc(Parts(message), func(part string) bool {
		_, confirms := confirmation(part)
		return part == "" || confirms || strings.HasPrefix(part, notAnnouncedYet)
	})
}

// MismatchesIn returns the parts of an Allocated message that confirm an IP although it violates a
// rule, such as its pool's namespaces.
func MismatchesIn(message string) []string {
	return slices.DeleteFunc(Parts(message), func(part string) bool {
		c, confirms := confirmation(part)
		note := strings.TrimPrefix(strings.TrimPrefix(part, c.String()), ", ")
		return !confirms || note == "" || note == KeptIfRoutedVia
	})
}

// afterPrefix finds the first part of message that begins with prefix and returns the rest of that
// part, or "" if there is no such part.
func afterPrefix(message, prefix string) string {
	for part := range strings.SplitSeq(message, separator) {
		if rest, ok := strings.CutPrefix(part, prefix); ok {
			return rest
		}
	}
	return ""
}

// SharingEnds returns the Allocated note for a Service that no longer matches the other Services on
// its shared IP. The note gives the reason and the time when sharing ends, which a new leader
// parses with SharingEndsIn.
func SharingEnds(at time.Time, why string) string {
	return sharingEndsAt + at.UTC().Format(time.RFC3339) + " unless the Services match again: " + why
}

// SharingEndsIn returns the time when a Service must stop sharing its IP, according to its
// Allocated message. It returns the zero time if the message has no SharingEnds note.
func SharingEndsIn(message string) time.Time {
	text, _, _ := strings.Cut(afterPrefix(message, sharingEndsAt), " ")
	if text == "" {
		return time.Time{}
	}
	at, _ := time.Parse(time.RFC3339, text) // the zero time after an error
	return at
}

// MarkUnannounced appends a note to an Allocated message that lists addresses as not yet announced
// by any node. Package unannounced describes the effect.
func MarkUnannounced(message string, addresses []netip.Addr) string {
	if len(addresses) == 0 {
		return message
	}
	texts := make([]string, len(addresses))
	for i, address := range addresses {
		texts[i] = address.String()
	}
	return WithNote(message, notAnnouncedYet+strings.Join(texts, ", "))
}

// UnannouncedIn returns the IPs that an Allocated message lists as not announced yet. See
// MarkUnannounced.
func UnannouncedIn(message string) []netip.Addr {
	list := afterPrefix(message, notAnnouncedYet)
	if list == "" {
		return nil
	}
	var out []netip.Addr
	for text := range strings.SplitSeq(list, ", ") {
		out = appendAddress(out, text)
	}
	return out
}

// NotUnderstood returns the Allocated note that lists unknown or invalid annotations, which have no
// effect.
func NotUnderstood(annotations []string) string {
	return notUnderstood + strings.Join(annotations, ", ")
}

// NotUnderstoodIn returns the comma-separated annotations in the NotUnderstood note of an Allocated
// message, or "" if there is no such note.
func NotUnderstoodIn(message string) string { return afterPrefix(message, notUnderstood) }

// NoRangeFor returns the phrase by which an Allocated note records that the controller has closed
// address, because the Service has no source range of its family.
func NoRangeFor(address netip.Addr) string {
	if address.Is4() {
		return "spec.loadBalancerSourceRanges has no IPv4 range"
	}
	return "spec.loadBalancerSourceRanges has no IPv6 range"
}

// NoRangeForIn reports whether an Allocated message contains the phrase NoRangeFor(address).
func NoRangeForIn(message string, address netip.Addr) bool {
	return strings.Contains(message, NoRangeFor(address))
}
