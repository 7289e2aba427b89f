package output

import (
	"fmt"
	"regexp"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// ColourWriter marks a terminal on which Write may use colour.
type ColourWriter struct{ *sanitize.Writer }

// Colour is an ANSI foreground colour. Zero means no colour.
type Colour int

// The colours of bad, good and doubtful results.
const (
	Red    Colour = 31
	Green  Colour = 32
	Yellow Colour = 33
)

// Colours maps the whole text of a table cell to its colour.
type Colours map[string]Colour

// VerdictColours returns the colours for the verdicts of checks.
func VerdictColours() Colours {
	return Colours{"ok": Green, "warn": Yellow, "unknown": Yellow, "fail": Red}
}

// cell matches words that are separated by single spaces.
var cell = regexp.MustCompile(`\S+( \S+)*`)

// paint colours the table cells in text. It runs after the layout, because escape sequences would
// count towards the width of a column.
func (c Colours) paint(text string) string {
	return cell.ReplaceAllStringFunc(text, func(cell string) string {
		if c[cell] == 0 {
			return cell
		}
		return fmt.Sprintf("\x1b[%dm%s\x1b[0m", c[cell], cell)
	})
}
