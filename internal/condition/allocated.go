package condition

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// In an Allocated message, a part that begins with an IP confirms that the controller allocated
// this IP to the Service. Announcers announce only confirmed IPs, and a starting controller treats
// only confirmed IPs as its own allocations. So editing the ingress in a status confirms nothing.
const (
	fromPool = " from pool "
	joinedAs = ", joined another namespace as number "

	// KeptIfRoutedVia starts a Confirmation's Note if the Service keeps the IP even though nodes
	// use it as a next hop. See KeptNextHopsIn.
	KeptIfRoutedVia = "kept if nodes route via it"
)

// A Confirmation records, in an Allocated message, that an IP is allocated to the Service.
type Confirmation struct {
	Address netip.Addr
	Pool    string // the pool that Address came from; empty if unknown
	Note    string // optional free text; programs parse only KeptIfRoutedVia

	// Joined is positive if a Service in another namespace already had the IP when this Service got
	// it. Among Services that share an IP, a higher number means a later arrival.
	Joined int
}

// String formats c as a message part, such as `192.0.2.10 from pool "public", kept though pool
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

// Allocated builds the message of the Allocated condition from the confirmed IPs and free-text
// notes. The notes may quote user input, so they are escaped and can never confirm an IP.
func Allocated(confirmed []Confirmation, notes ...string) string {
	parts := make([]string, 0, len(confirmed)+len(notes))
	for _, c := range confirmed {
		parts = append(parts, onePart(c.String()))
	}
	for _, r := range notes {
		parts = append(parts, escapeNote(r))
	}
	return Join(parts...)
}

// WithNote appends text to an Allocated message as a note, escaped so that it cannot confirm an
// IP.
func WithNote(message, text string) string { return Join(message, escapeNote(text)) }

// escapeNote escapes text so that it forms a single message part and does not begin with an IP,
// which would be parsed as a Confirmation.
func escapeNote(text string) string {
	text = onePart(text)
	if _, confirms := confirmation(text); confirms {
		return "address " + text
	}
	return text
}

// onePart replaces the separators in text with commas, so that text forms a single message part.
func onePart(text string) string { return strings.ReplaceAll(text, separator, ", ") }

// Confirmed parses an Allocated message and returns its Confirmations in order. Their Note is left
// empty.
func Confirmed(message string) []Confirmation {
	var out []Confirmation
	for part := range strings.SplitSeq(message, separator) {
		if c, ok := confirmation(part); ok {
			out = append(out, c)
		}
	}
	return out
}

// JoinedIn returns the positive values of Confirmation.Joined in an Allocated message, by IP. It
// returns nil if there is none.
func JoinedIn(message string) map[netip.Addr]int {
	if !strings.Contains(message, joinedAs) { // fast path: called for every Service
		return nil
	}
	var out map[netip.Addr]int
	for _, c := range Confirmed(message) {
		if c.Joined == 0 {
			continue
		}
		if out == nil {
			out = map[netip.Addr]int{}
		}
		out[c.Address] = c.Joined
	}
	return out
}

// KeptNextHopsIn returns the IPs that, according to an Allocated message, the Service keeps even
// though nodes use them as next hops.
func KeptNextHopsIn(message string) []netip.Addr {
	var out []netip.Addr
	for part := range strings.SplitSeq(message, separator) {
		if c, ok := confirmation(part); ok && strings.Contains(part, KeptIfRoutedVia) {
			out = append(out, c.Address)
		}
	}
	return out
}

// confirmation parses one part of an Allocated message, and reports whether it is a Confirmation.
// It rejects zoned and IPv4-mapped addresses, which the controller never allocates.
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
		joined, _ := strconv.ParseUint(number, 10, 30) // 0 means unknown
		c.Joined = int(joined)
	}
	return c, true
}
