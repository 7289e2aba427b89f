package config

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// ConditionAllocated is the type of the condition in which a Service's status
// says whether it has its addresses, and why not. Changing it is an API change.
//
// The condition confirms the addresses: announcers announce only those that its message names.
// Trusting the ingress alone would announce whatever another writer put there. Checking the
// pools instead would silence Services whose pool was just removed. This file writes and parses
// the message, and keeps text from annotations from passing for a confirmation.
const ConditionAllocated = "ccm-baremetal.io/Allocated"

// ConditionAnnounced is the type of the condition that says what becomes of a
// Service's addresses. The announcers write it; where there is none,
// ccm-baremetal does, with status Unknown and the reason NoAnnouncer. Changing
// either is an API change.
const (
	ConditionAnnounced = "ccm-baremetal.io/Announced"
	NoAnnouncer        = "NoAnnouncer"
)

// MaxAddressCount is how many addresses of one family a Service can ask for.
// Both conditions name each address, and their messages are bounded.
const MaxAddressCount = 16

// The message of the condition Allocated is more than words: it consists of
// parts, and a part that begins with an address confirms that the Service was
// given this address. Announcers announce no other one, and a controller that
// starts takes no other one for given. So a status that somebody has edited
// confirms nothing. Changing the form is an API change.
const (
	partSeparator = "; "
	fromPool      = " from pool "
	sharingEndsAt = "sharing ends at "
	joinedAs      = ", joined another namespace as number "
)

// A Confirmation is an address that a Service was given.
type Confirmation struct {
	Address netip.Addr
	Pool    string // the pool it was given from; empty: not known
	Note    string // what else there is to say of it, if anything; only KeptIfRoutedVia is read

	// Joined is positive if another namespace had the address when the Service got it. Of two
	// Services on an address, the one with the higher number came later.
	Joined int
}

// String returns for example `192.0.2.10 from pool "public", kept though pool
// "public" is disabled`.
func (c Confirmation) String() string {
	out := c.Address.String()
	if c.Pool != "" {
		out += fmt.Sprintf("%s%q", fromPool, c.Pool)
	}
	if c.Joined > 0 {
		out += joinedAs + strconv.Itoa(c.Joined)
	}
	if c.Note != "" {
		out += ", " + c.Note
	}
	return out
}

// Verdict puts together a message that confirms addresses and nothing else,
// whatever the remarks are: they may quote what users have written.
func Verdict(confirmed []Confirmation, remarks ...string) string {
	parts := make([]string, 0, len(confirmed)+len(remarks))
	for _, c := range confirmed {
		parts = append(parts, onePart(c.String()))
	}
	for _, r := range remarks {
		parts = append(parts, remark(r))
	}
	return strings.Join(parts, partSeparator)
}

// WithRemark adds a remark to a message. It confirms nothing.
func WithRemark(message, text string) string {
	return message + partSeparator + remark(text)
}

// SharingEnds returns the remark on a Service that no longer fits those it shares an
// address with. A new leader reads the time back with SharingEndsIn.
func SharingEnds(at time.Time, why string) string {
	return sharingEndsAt + at.UTC().Format(time.RFC3339) + " unless the Services match again: " + why
}

// SharingEndsIn returns the time of that remark, or the zero time if the message has none.
func SharingEndsIn(message string) time.Time {
	for part := range strings.SplitSeq(message, partSeparator) {
		if rest, ok := strings.CutPrefix(part, sharingEndsAt); ok {
			text, _, _ := strings.Cut(rest, " ")
			if at, err := time.Parse(time.RFC3339, text); err == nil {
				return at
			}
		}
	}
	return time.Time{}
}

// remark makes a part of a text that does not begin with an address.
func remark(text string) string {
	text = onePart(text)
	if _, confirms := confirmation(text); confirms {
		return "address " + text
	}
	return text
}

// onePart takes away from a text what separates parts.
func onePart(text string) string {
	return strings.ReplaceAll(text, partSeparator, ", ")
}

// Confirmed returns what a message confirms, in its order and without notes.
func Confirmed(message string) []Confirmation {
	var out []Confirmation
	for _, part := range VerdictParts(message) {
		if c, ok := confirmation(part); ok {
			out = append(out, c)
		}
	}
	return out
}

// VerdictParts returns the parts of a message.
func VerdictParts(message string) []string {
	return strings.Split(message, partSeparator)
}

// confirmation reads a part. A zone or an IPv4 address in the form of an IPv6
// address is never part of an address that we give.
func confirmation(part string) (Confirmation, bool) {
	text, rest, _ := strings.Cut(part, " ")
	text, noted := strings.CutSuffix(text, ",")
	address, err := netip.ParseAddr(text)
	if err != nil || address.Zone() != "" || address.Is4In6() {
		return Confirmation{}, false
	}
	c := Confirmation{Address: address}
	if quoted, ok := strings.CutPrefix(" "+rest, fromPool); ok && !noted {
		if name, ok := strings.CutPrefix(quoted, `"`); ok {
			c.Pool, _, _ = strings.Cut(name, `"`)
		}
	}
	if before, after, ok := strings.Cut(part, joinedAs); ok && before == c.String() {
		number, _, _ := strings.Cut(after, ",")
		joined, _ := strconv.ParseUint(number, 10, 30) // 0 stands for unknown
		c.Joined = int(joined)
	}
	return c, true
}
