package promises

import (
	"fmt"
	"slices"
	"strings"
)

// A Fault is a known way in which the product breaks a promise. It stays on the list until
// it is mended. No test widens a bound for it: a test names the fault where it meets it.
type Fault struct {
	Name string // in lower case with dashes, as runs print it
	What string // what a user sees, in a sentence or two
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

// Report returns the list for the end of a run, with how often its log has each fault.
func Report(faults []Fault, log string) string {
	if len(faults) == 0 {
		return "There are no known faults.\n"
	}
	var b strings.Builder
	b.WriteString("Known faults, and how often this run met each:\n")
	for _, f := range faults {
		fmt.Fprintf(&b, "%4d  %s: %s\n", strings.Count(log, seenPrefix+f.Name+":"), f.Name, f.What)
	}
	return b.String()
}
