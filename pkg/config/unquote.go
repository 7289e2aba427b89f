package config

import (
	"bytes"
	"cmp"
	"slices"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Template tools such as Ansible and Flux write numbers in quotes. The quotes are removed from the
// text before it is hashed or stored. That must not change: hashes are stored, and releases that run
// side by side compare them.

// UnquoteNumbers removes the quotes around the values of numeric keys in a configuration. Comments,
// layout and strings that only look like numbers are preserved. Input that fails to decode is
// returned unchanged. Load returns the same Config for both texts.
func UnquoteNumbers(document []byte) []byte {
	d := &decoder{root: &documentShape.spec}
	root, ok := d.parse(document)
	if !ok {
		return document
	}
	documentShape.from(d, root)
	unquoted := d.unquoteNumbers(document)
	if d.count() > 0 {
		return document
	}
	return unquoted
}

// isQuotedNumber reports whether n is a decimal number in single or double quotes, without a tag.
func (n node) isQuotedNumber() bool {
	inQuotes := n.Style == yaml.DoubleQuotedStyle || n.Style == yaml.SingleQuotedStyle
	return n.isText() && inQuotes && decimal.MatchString(n.Value)
}

// unquoteNumbers removes the quotes of the numbers that the decoder has read from document. It
// records an error for a number that is not plainly written, for example with an escape sequence.
func (d *decoder) unquoteNumbers(document []byte) []byte {
	if len(d.quotedNumbers) == 0 {
		return document
	}
	slices.SortFunc(d.quotedNumbers, func(a, b node) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	var out []byte
	copied := 0
	at := newCursor(document)
	for _, n := range d.quotedNumbers {
		start := at.advanceTo(n.Line, n.Column)
		rest := document[start:]
		if !bytes.HasPrefix(rest, []byte(`"`+n.Value+`"`)) && !bytes.HasPrefix(rest, []byte(`'`+n.Value+`'`)) {
			d.fail(n.place(), "write the number without quotes: %s: %s", n.name, n.Value)
			continue
		}
		out = append(out, document[copied:start]...)
		out = append(out, n.Value...)
		copied = start + len(n.Value) + len(`""`)
		if bytes.HasPrefix(document[copied:], []byte("#")) {
			out = append(out, ' ') // or the comment would become part of the number
		}
	}
	return append(out, document[copied:]...)
}

// cursor converts the YAML parser's lines and columns, which count characters from 1, to byte
// offsets.
type cursor struct {
	text                 []byte
	offset, line, column int
}

func newCursor(text []byte) *cursor {
	byteOrderMark := len(text) - len(bytes.TrimPrefix(text, []byte("\ufeff")))
	return &cursor{text: text, offset: byteOrderMark, line: 1, column: 1}
}

// advanceTo moves forward to a position, and returns its offset.
func (c *cursor) advanceTo(line, column int) int {
	for c.offset < len(c.text) && (c.line < line || c.line == line && c.column < column) {
		r, size := utf8.DecodeRune(c.text[c.offset:])
		if bytes.HasPrefix(c.text[c.offset:], []byte("\r\n")) {
			size = 2
		}
		c.offset += size
		switch r {
		case '\n', '\r', '\u0085', '\u2028', '\u2029': // the line breaks of YAML 1.1
			c.line++
			c.column = 1
		default:
			c.column++
		}
	}
	return c.offset
}
