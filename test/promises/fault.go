package promises

import (
	"fmt"
	"slices"
	"strings"
)

// A Fault is a known way in which the product fails its users. It stays on the list until it is
// fixed. Tests never relax a bound for it: they report it by name when it occurs.
type Fault struct {
	Name string // in lower case with dashes, as runs print it; also its anchor on its page
	When string // the cause
	What string // what a user sees, in a sentence or two
	Test string // the test that reproduces it, as "directory TestName"; may be empty

	// Combined is true if the fault occurs only when several failures coincide.
	Combined bool

	// Mode and Lasting select the fault's table on ReferencePage. A Combined fault sets neither.
	Mode Mode
	// Lasting is true if clients are affected until the failure ends or an operator acts.
	Lasting bool
}

// A Mode is the way of announcing IPs that a fault affects. Its value is a heading of ReferencePage.
type Mode string

// The modes that a fault can affect.
const (
	Layer2    Mode = "Layer 2"
	BGP       Mode = "BGP"
	BothModes Mode = "Layer 2 and BGP"
)

// The generated pages that list the known faults, relative to the repository's root.
const (
	ReferencePage = "docs/reference/known-faults.md"
	CombinedPage  = "test/simulator/known-faults.md"
)

// Page returns the path of the page that lists the fault.
func (f Fault) Page() string {
	if f.Combined {
		return CombinedPage
	}
	return ReferencePage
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

// Seen logs that a test hit the fault, with the symptom in how. Report counts these lines.
func (f Fault) Seen(t T, how error) {
	t.Helper()
	t.Logf("%s%s: %v", seenPrefix, f.Name, how)
}

// Report returns a summary of how often each of the faults appears in a test run's log.
func Report(faults []Fault, log string) string {
	var b strings.Builder
	for _, f := range faults {
		if count := strings.Count(log, seenPrefix+f.Name+":"); count > 0 {
			fmt.Fprintf(&b, "%4d  %s\n", count, f.Name)
		}
	}
	if b.Len() == 0 {
		return "This run hit none of the known faults in test/promises/faults.go.\n"
	}
	return "This run hit these known faults from test/promises/faults.go:\n" + b.String()
}
