// Package sanitize makes untrusted text safe to show: short, on one line, and without terminal
// escapes. Text from objects and files goes in, and text for terminals, events and conditions
// comes out. Read line.go first.
package sanitize

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxQuotedRunes is how many characters a quoted value keeps.
const maxQuotedRunes = 80

// Short returns the beginning of a long text, with "..." after it.
func Short(text string) string {
	if len(text) <= maxQuotedRunes {
		return text
	}
	count := 0
	for i := range text {
		if count == maxQuotedRunes {
			return text[:i] + "..."
		}
		count++
	}
	return text
}

// Quote returns the text in quotes, shortened, with everything escaped that
// does not show.
func Quote(text string) string { return strconv.Quote(Short(text)) }

// Cut returns as much of a text as fits into a number of bytes, with "..." at
// the end if that is not all.
func Cut(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	end := maxBytes - len("...")
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return strings.ToValidUTF8(text[:end], "") + "..."
}
