// Package finding defines the result of the plugin's checks, and formats the lists in its text. It
// is pure.
package finding

import (
	"errors"
	"slices"
	"strings"
)

// Verdict is the outcome of a check. Changing a value is an API change.
type Verdict string

// The verdicts.
const (
	OK      Verdict = "ok"
	Warn    Verdict = "warn"    // it works, but may not be intended
	Fail    Verdict = "fail"    // something is broken
	Unknown Verdict = "unknown" // the plugin cannot determine it
)

// Finding is the result of a check: its name, its verdict, the observation (Seen) and the advice
// (Do). Changing a JSON key is an API change.
type Finding struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
	Seen    string  `json:"seen"`
	Do      string  `json:"do"` // may be empty; like Seen, it may have several lines
}

// Pass returns a finding with the verdict OK.
func Pass(name, seen string) Finding { return Finding{name, OK, seen, ""} }

// Warning returns a finding with the verdict Warn, the observation seen and the advice do.
func Warning(name, seen, do string) Finding { return Finding{name, Warn, seen, do} }

// Failure returns a finding with the verdict Fail, the observation seen and the advice do.
func Failure(name, seen, do string) Finding { return Finding{name, Fail, seen, do} }

// Inconclusive returns a finding with the verdict Unknown. why is the reason that the check could
// not be made, and do is how the user can find out.
func Inconclusive(name, why, do string) Finding { return Finding{name, Unknown, why, do} }

// Worst returns the most severe verdict of checks, in the order Fail, Warn, Unknown, OK. It returns
// OK if there are none.
func Worst(checks []Finding) Verdict {
	worst := OK
	rank := map[Verdict]int{OK: 0, Unknown: 1, Warn: 2, Fail: 3}
	for _, c := range checks {
		if rank[c.Verdict] > rank[worst] {
			worst = c.Verdict
		}
	}
	return worst
}

// Merge combines findings of the same name into one, with the worst verdict. checks must not be
// empty.
func Merge(checks []Finding) Finding {
	var seen, do []string
	for _, c := range checks {
		seen, do = append(seen, c.Seen), append(do, c.Do)
	}
	return Finding{checks[0].Name, Worst(checks), strings.Join(seen, "\n"), strings.Join(slices.Compact(do), "; ")}
}

// AsError turns a finding and its advice into an error, for a command that cannot continue.
func AsError(c Finding) error {
	if c.Do == "" {
		return errors.New(c.Seen)
	}
	return errors.New(c.Seen + "\n-> " + c.Do)
}

// NoAnnouncer is the message of a check that needs data from an announcer and has none. The nodes
// check reports the reason.
const NoAnnouncer = "no announcer could be queried"
