package sanitize

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line returns a text as one line: what breaks it, what a terminal would obey,
// and what reorders letters is shown as an escape, \n or \u001b for instance.
func Line(text string) string { return escape(text, "") }

// Row is like Line, but keeps the tabs that separate the cells of a table row.
func Row(text string) string { return escape(text, "\t") }

// escape shows the harmful characters of a text as JSON does, but those in kept.
func escape(text, kept string) string {
	harms := func(r rune) bool { return harmful(r) && !strings.ContainsRune(kept, r) }
	if utf8.ValidString(text) && !strings.ContainsFunc(text, harms) {
		return text
	}
	var b strings.Builder
	for _, r := range strings.ToValidUTF8(text, "\ufffd") {
		switch {
		case !harms(r):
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

// harmful tells whether a character is obeyed instead of shown: control
// characters, line separators, and marks that change the direction of text.
func harmful(r rune) bool {
	return unicode.IsControl(r) || r == '\u2028' || r == '\u2029' || unicode.Is(unicode.Bidi_Control, r)
}

// Writer lets text through to a terminal and shows as escapes what that would
// obey, line breaks and tabs aside. JSON stays the same value.
type Writer struct {
	to          io.Writer
	partialRune []byte // the beginning of a character whose end is still to come
}

// NewWriter returns a Writer to w.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w} }

// Raw returns what a Writer writes to, for what is no text, and any other
// writer as it is.
func Raw(w io.Writer) io.Writer {
	if p, ok := w.(interface{ raw() io.Writer }); ok {
		return p.raw()
	}
	return w
}

func (w *Writer) raw() io.Writer { return w.to }

// Write writes p as text.
func (w *Writer) Write(p []byte) (int, error) {
	text := append(w.partialRune, p...)
	whole := len(text) - unfinished(text)
	w.partialRune = append([]byte(nil), text[whole:]...)
	if _, err := io.WriteString(w.to, escape(string(text[:whole]), "\n\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// unfinished counts the bytes at the end that begin a character and do not end it.
func unfinished(text []byte) int {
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
