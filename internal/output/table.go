package output

import (
	"fmt"
	"io"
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
