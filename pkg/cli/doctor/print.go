package doctor

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

// Print prints a summary, then failures and warnings, then the checks that could not run, and last
// the checks that passed. Failures and warnings keep their order, which has the likeliest cause
// first.
func (d Diagnosis) Print(w io.Writer) {
	fmt.Fprintln(w, d.summary())
	printGroup(w, d.with(finding.Fail, finding.Warn))
	printGroup(w, mergeSameReasons(d.with(finding.Unknown)))
	printGroup(w, d.with(finding.OK))
}

// Colours returns the terminal colours for the verdicts of the checks.
func (Diagnosis) Colours() output.Colours { return output.VerdictColours() }

// with returns the checks that have any of the given verdicts.
func (d Diagnosis) with(verdicts ...finding.Verdict) []finding.Finding {
	return slices.DeleteFunc(slices.Clone(d.Checks), func(c finding.Finding) bool { return !slices.Contains(verdicts, c.Verdict) })
}

// summary returns the first line of the output: the overall result, and the number of checks with
// each verdict.
func (d Diagnosis) summary() string {
	var counts []string
	for _, verdict := range []finding.Verdict{finding.Fail, finding.Warn, finding.Unknown, finding.OK} {
		if n := len(d.with(verdict)); n > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", n, verdict))
		}
	}
	headline := map[finding.Verdict]string{
		finding.Fail:    "Something does not work",
		finding.Warn:    "Something needs attention",
		finding.Unknown: "No problem found, but not everything could be checked",
		finding.OK:      "No problem found",
	}[d.Verdict]
	return headline + ". Checks: " + strings.Join(counts, ", ") + "."
}

// mergeSameReasons merges checks that could not run for the same reason into one row, which names
// them all.
func mergeSameReasons(checks []finding.Finding) (rows []finding.Finding) {
	others := map[string][]string{} // the names of all checks but the first, by reason
	for _, c := range checks {
		if slices.ContainsFunc(rows, func(row finding.Finding) bool { return row.Seen == c.Seen }) {
			others[c.Seen] = append(others[c.Seen], c.Name)
		} else {
			rows = append(rows, c)
		}
	}
	for i, row := range rows {
		if names := others[row.Seen]; len(names) > 0 {
			rows[i].Seen += "\nthe same for " + strings.Join(names, ", ")
		}
	}
	return rows
}

// printGroup prints a blank line and then checks, with advice for each check that did not pass. It
// prints nothing if checks is empty.
func printGroup(w io.Writer, checks []finding.Finding) {
	if len(checks) > 0 {
		fmt.Fprintln(w)
	}
	for _, c := range checks {
		fmt.Fprintf(w, "%-7s  %-18s  %s\n", c.Verdict, c.Name, output.HangingIndent(finding.Shorten(c.Seen), 29))
		if c.Do != "" && c.Verdict != finding.OK {
			fmt.Fprintf(w, "%29s-> %s\n", "", output.HangingIndent(c.Do, 32))
		}
	}
}
