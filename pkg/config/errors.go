package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// Error is a single error or warning about a configuration.
type Error struct {
	Path    string `json:"path"` // such as "pools[2] (gold).addresses[0]"; empty for the whole file
	Line    int    `json:"line"` // 1-based; 0 if unknown
	Message string `json:"message"`
}

// Error formats e as "line N: path: message", omitting the line and path if they are unset.
func (e Error) Error() string {
	text := e.Message
	if e.Path != "" {
		text = e.Path + ": " + text
	}
	if e.Line > 0 {
		text = fmt.Sprintf("line %d: %s", e.Line, text)
	}
	return text
}

// Errors lists the errors in a configuration, in file order and without duplicates.
type Errors []Error

// Error returns one line for each error.
func (e Errors) Error() string {
	lines := make([]string, len(e))
	for i, one := range e {
		lines[i] = one.Error()
	}
	return strings.Join(lines, "\n")
}

// place is the position of a value in the configuration file.
type place struct {
	path         string
	line, column int
}

// String formats p as "path, line N", for errors that refer to a second position.
func (p place) String() string {
	return fmt.Sprintf("%s, line %d", p.path, p.line)
}

// maxErrors limits the number of reported errors, so that they stay readable and fit in a log line.
const maxErrors = 100

// maxMessageBytes limits the size of one message, because a library's error may quote an entire
// value.
const maxMessageBytes = 1500

// errorCollector accumulates the errors in a configuration.
type errorCollector struct {
	list []positionedError // in the order in which they were found
	more int               // how many errors did not fit into list
}

// count returns the number of errors so far, including any that did not fit in the list.
func (c *errorCollector) count() int { return len(c.list) + c.more }

// positionedError is an Error with its column, by which errors of one line are sorted.
type positionedError struct {
	Error
	column int
}

// fail records a formatted error at the given position in the file.
func (c *errorCollector) fail(at place, format string, args ...any) {
	if len(c.list) == 10*maxErrors {
		c.more++
		return
	}
	c.list = append(c.list, positionedError{
		Error:  Error{Path: at.path, Line: at.line, Message: sanitize.Cut(fmt.Sprintf(format, args...), maxMessageBytes)},
		column: at.column,
	})
}

// sorted returns the recorded errors in file order and without duplicates, or nil if there are
// none. Errors beyond maxErrors are replaced by a single entry that counts them.
func (c *errorCollector) sorted() Errors {
	slices.SortStableFunc(c.list, func(a, b positionedError) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.column, b.column))
	})
	var errs Errors
	seen := map[Error]bool{}
	for _, one := range c.list {
		if !seen[one.Error] {
			seen[one.Error] = true
			errs = append(errs, one.Error)
		}
	}
	if rest := len(errs) - maxErrors + c.more; rest > 0 && len(errs) > maxErrors {
		errs = append(errs[:maxErrors], Error{Line: errs[maxErrors].Line, Message: fmt.Sprintf("%d more errors not shown", rest)})
	}
	return errs
}
