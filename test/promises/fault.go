package promises

import (
	"fmt"
	"slices"
	"strings"
)

// A Fault is a known way in which the product fails its users. It stays on the list until it is
// fixed. Tests never relax a bound for it: they report it by name when it occurs.
type Fault struct {
	Name string // in lower case with dashes, as runs print it
	When string // the cause
	What string // what a user sees, in a sentence or two
	Test string // the test that reproduces it, as "directory TestName"; may be empty
}

// Faults returns the list of known faults.
func Faults() []Fault { return slices.Clone(known) }

// Known returns the fault of that name. It panics if there is none, so a fault cannot leave
// the list while a test still excuses it.
func Known(name string) Fault {
	for _, f := range Faults() {
		if f.Name == name {
			return f
		}
	}
	panic(fmt.Sprintf("%q is not on the list of known faults in test/promises", name))
}

// T is the part of testing.TB that a fault reports to.
type T interface {
	Helper()
	Logf(format string, args ...any)
}

const seenPrefix = "KNOWN FAULT "

// Seen logs that a test has met the fault. Report counts these lines.
func (f Fault) Seen(t T, how error) {
	t.Helper()
	t.Logf("%s%s: %v", seenPrefix, f.Name, how)
}

// Report returns the faults that the log of a run has, and how often.
func Report(faults []Fault, log string) string {
	var b strings.Builder
	for _, f := range faults {
		if count := strings.Count(log, seenPrefix+f.Name+":"); count > 0 {
			fmt.Fprintf(&b, "%4d  %s\n", count, f.Name)
		}
	}
	if b.Len() == 0 {
		return "This run met none of the faults in docs/reference/known-faults.md.\n"
	}
	return "Of the faults in docs/reference/known-faults.md, this run met:\n" + b.String()
}
