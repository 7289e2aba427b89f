// Package statetable checks that the state tables in a package's README.md match the code. Run
// `make update` to rewrite them.
package statetable

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// Check fails the test unless the first table under a heading of the package's README.md
// has exactly these rows. The heading is a whole line, such as "## Claims", and
// the first row names the columns. In `make update`, Check rewrites the table, which
// must exist: a line with a single "|" will do.
func Check(t testing.TB, heading string, rows [][]string) {
	t.Helper()
	const page = "README.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	want, err := replace(string(text), heading, rows)
	if err != nil {
		t.Fatalf("%s: %v", page, err)
	}
	if want != string(text) {
		golden.Check(t, page, want)
	}
}

// replace returns the page with rows in place of the first table under a heading.
func replace(page, heading string, rows [][]string) (string, error) {
	lines := strings.Split(page, "\n")
	at := slices.Index(lines, heading)
	if at < 0 {
		return "", fmt.Errorf("no heading %q", heading)
	}
	start := at + 1
	for start < len(lines) && !isRow(lines[start]) && !strings.HasPrefix(lines[start], "#") {
		start++
	}
	end := start
	for end < len(lines) && isRow(lines[end]) {
		end++
	}
	if start == end {
		return "", fmt.Errorf("no table under %q", heading)
	}
	return strings.Join(slices.Replace(lines, start, end, render(rows)...), "\n"), nil
}

func isRow(line string) bool { return strings.HasPrefix(line, "|") }

func render(rows [][]string) []string {
	var lines []string
	for i, row := range rows {
		lines = append(lines, "| "+strings.Join(row, " | ")+" |")
		if i == 0 {
			lines = append(lines, strings.Repeat("|---", len(row))+"|")
		}
	}
	return lines
}
