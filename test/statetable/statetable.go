// Package statetable keeps the state tables in docs/design.md equal to the code.
// A test binary that imports it has the flag -update, which rewrites them.
package statetable

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// Check fails the test unless the first table under a heading of docs/design.md
// has exactly these rows. The heading is a whole line, such as "### Claims", and
// the first row names the columns. With -update, Check rewrites the table, which
// must exist: a line with a single "|" will do.
func Check(t testing.TB, heading string, rows [][]string) {
	t.Helper()
	page, err := openDesign()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = page.Close() }() // it is only read
	// Packages are tested in parallel, and each rewrites its own table.
	if err := syscall.Flock(int(page.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(page)
	if err != nil {
		t.Fatal(err)
	}
	want, err := replace(string(text), heading, rows)
	if err != nil {
		t.Fatalf("%s: %v", page.Name(), err)
	}
	if want != string(text) {
		golden.Check(t, page.Name(), want)
	}
}

// openDesign opens docs/design.md in the working directory or the nearest one above it.
func openDesign() (*os.File, error) {
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	for {
		page, err := os.Open(filepath.Join(dir, "docs", "design.md"))
		if !errors.Is(err, os.ErrNotExist) || dir == filepath.Dir(dir) {
			return page, err
		}
		dir = filepath.Dir(dir)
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
