// Package condition formats and parses the messages of a Service's Allocated, Placed and Announced
// conditions.
//
// These messages are stored data. Other releases parse them during an upgrade and after a rollback,
// so rewording a message can stop an IP from being announced. Every text that a program parses is
// therefore in this package, and testdata/released.txt records how each release wrote it.
//
// A message consists of parts separated by semicolons. Parsers skip parts that they do not
// recognize, so parts meant only for people are written elsewhere, and may change.
package condition

import (
	"net/netip"
	"strings"
)

const separator = "; "

// Join joins parts into a condition message.
func Join(parts ...string) string { return strings.Join(parts, separator) }

// Parts splits a condition message into its parts.
func Parts(message string) []string { return strings.Split(message, separator) }

// appendAddress parses text as an IP and appends it to list. It ignores invalid text.
func appendAddress(list []netip.Addr, text string) []netip.Addr {
	address, err := netip.ParseAddr(text)
	if err != nil {
		return list
	}
	return append(list, address)
}
