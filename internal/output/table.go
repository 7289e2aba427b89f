package output

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// Table prints header and one line per row, in aligned columns. Tabs separate the cells of header
// and of the text that line returns. Other control characters in a row are escaped, so untrusted
// text cannot forge a row.
func Table[T any](w io.Writer, header string, rows []T, line func(T) string) {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, header)
	for _, row := range rows {
		fmt.Fprintln(t, sanitize.Row(line(row)))
	}
	_ = t.Flush() // w is a buffer, or its reader has exited
}

// If returns text if shown is true, and "" otherwise. It is meant for optional columns.
func If(shown bool, text string) string {
	if shown {
		return text
	}
	return ""
}

// Cell joins items with commas for a table cell. It returns "-" in place of an empty cell.
func Cell(items ...string) string { return cmp.Or(strings.Join(items, ","), "-") }

// HangingIndent sanitizes each line of text, and indents all lines but the first by width spaces.
func HangingIndent(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = sanitize.Line(lines[i])
	}
	return strings.Join(lines, "\n"+strings.Repeat(" ", width))
}
