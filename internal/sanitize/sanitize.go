// Package sanitize makes untrusted text from API objects and files safe to show in terminals,
// events and conditions. It limits the length, and escapes line breaks and terminal control
// characters.
package sanitize

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxQuotedRunes is the number of characters that Short and Quote keep.
const maxQuotedRunes = 80

// Short truncates text to maxQuotedRunes characters, and appends "..." if it removed any.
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

// Quote truncates text like Short, and returns it in double quotes with non-printable characters
// escaped.
func Quote(text string) string { return strconv.Quote(Short(text)) }

// Cut truncates text to at most maxBytes without splitting a character. A truncated result ends in
// "...", which counts towards the limit.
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
