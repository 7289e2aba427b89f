package sanitize

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line makes text safe to print on a single line. It replaces line breaks, terminal control
// characters and bidirectional marks with visible escapes such as \n and \u001b.
func Line(text string) string { return escape(text, "") }

// Row is like Line, but keeps the tabs that separate the cells of a table row.
func Row(text string) string { return escape(text, "\t") }

// escape replaces the control characters in text with JSON-style escapes, except for the characters
// in kept. Invalid UTF-8 becomes U+FFFD.
func escape(text, kept string) string {
	needsEscape := func(r rune) bool { return isControl(r) && !strings.ContainsRune(kept, r) }
	if utf8.ValidString(text) && !strings.ContainsFunc(text, needsEscape) {
		return text
	}
	var b strings.Builder
	for _, r := range strings.ToValidUTF8(text, "\ufffd") {
		switch {
		case !needsEscape(r):
			b.WriteRune(r)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.String()
}

// isControl reports whether a terminal would interpret r instead of displaying it. That is true of
// control characters, line separators and bidirectional marks.
func isControl(r rune) bool {
	return unicode.IsControl(r) || r == '\u2028' || r == '\u2029' || unicode.Is(unicode.Bidi_Control, r)
}

// Writer escapes terminal control characters, except newlines and tabs, in the text written to it.
// JSON that passes through it still decodes to the same value.
type Writer struct {
	to          io.Writer
	partialRune []byte // an incomplete UTF-8 sequence left by the previous Write
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w} }

// Raw returns the underlying writer if w is or embeds a Writer, and w itself otherwise. Use it for
// output that must not be escaped, such as binary data.
func Raw(w io.Writer) io.Writer {
	if p, ok := w.(interface{ raw() io.Writer }); ok {
		return p.raw()
	}
	return w
}

func (w *Writer) raw() io.Writer { return w.to }

// Write escapes p and passes it on. An incomplete UTF-8 sequence at the end of p is buffered until
// the next call.
func (w *Writer) Write(p []byte) (int, error) {
	text := append(w.partialRune, p...)
	whole := len(text) - partialRuneLen(text)
	w.partialRune = append([]byte(nil), text[whole:]...)
	if _, err := io.WriteString(w.to, escape(string(text[:whole]), "\n\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// partialRuneLen returns the length of the incomplete UTF-8 sequence at the end of text, or 0 if there
// is none.
func partialRuneLen(text []byte) int {
	for n := 1; n < utf8.UTFMax && n <= len(text); n++ {
		if end := text[len(text)-n:]; utf8.RuneStart(end[0]) {
			if utf8.FullRune(end) {
				return 0
			}
			return n
		}
	}
	return 0
}
