package finding

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// List joins the first ten items with commas, and counts the rest. A large cluster may have
// thousands.
func List(items []string) string { return output.FirstN(items, 10) }

// ListOrNone is like List, but returns "there is none" for an empty list.
func ListOrNone(items []string) string { return cmp.Or(List(items), "there is none") }

// Lines joins the first five sentences with newlines, and counts the rest.
func Lines(sentences []string) string {
	const most = 5
	if len(sentences) <= most {
		return strings.Join(sentences, "\n")
	}
	return fmt.Sprintf("%s\nand %d more", strings.Join(sentences[:most], "\n"), len(sentences)-most)
}

// Distinct returns a sorted copy of names without duplicates.
func Distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// OnLink formats a node's interface as "NODE (INTERFACE)".
func OnLink(node, link string) string { return node + " (" + link + ")" }

// AddressList joins IPs with commas.
func AddressList(addresses []netip.Addr) string {
	texts := make([]string, len(addresses))
	for i, a := range addresses {
		texts[i] = a.String()
	}
	return strings.Join(texts, ", ")
}

// NodesByText groups node names by a message about them, so that nodes with the same problem share
// one sentence.
type NodesByText map[string][]string

// Add adds node to the group for text.
func (b NodesByText) Add(text, node string) { b[text] = append(b[text], node) }

// Sentences returns one sentence per group, sorted by message. format receives a short list of the
// nodes, and then the message.
func (b NodesByText) Sentences(format string) []string {
	var out []string
	for _, text := range slices.Sorted(maps.Keys(b)) {
		out = append(out, fmt.Sprintf(format, output.ShortList(b[text]), text))
	}
	return out
}

// First returns the first node of the group whose message sorts first, or "" if b is empty.
func (b NodesByText) First() string {
	if len(b) == 0 {
		return ""
	}
	return b[slices.Min(slices.Collect(maps.Keys(b)))][0]
}
