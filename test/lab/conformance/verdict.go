package main

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// An outcome is Ginkgo's result for one spec.
type outcome struct {
	text    string
	state   string // passed, failed, skipped, timedout and so on
	message string
}

// A failure is Ginkgo's account of why a spec did not pass.
type failure struct {
	Message        string
	ProgressReport struct{ CurrentStepText string } // only after a timeout
}

func (f failure) String() string {
	if step := f.ProgressReport.CurrentStepText; step != "" {
		return f.Message + "; the last step was: " + step
	}
	return f.Message
}

var tags = regexp.MustCompile(` \[[^]]*\]`)

// parseReport returns the outcomes in Ginkgo's JSON report. Ginkgo calls a spec skipped
// both when the focus leaves it out and when it skips itself: only the second has a message.
func parseReport(report []byte) ([]outcome, error) {
	var suites []struct {
		SpecReports []struct {
			LeafNodeType, LeafNodeText, State string
			Failure                           failure
		}
	}
	if err := json.Unmarshal(report, &suites); err != nil {
		return nil, fmt.Errorf("read Ginkgo's report: %w", err)
	}
	var outcomes []outcome
	for _, suite := range suites {
		for _, r := range suite.SpecReports {
			if r.LeafNodeType == "It" && (r.State != "skipped" || r.Failure.Message != "") {
				outcomes = append(outcomes, outcome{tags.ReplaceAllString(r.LeafNodeText, ""), r.State, r.Failure.String()})
			}
		}
	}
	return outcomes, nil
}

// A verdict classifies an outcome from the product's point of view.
type verdict string

const (
	passed    verdict = "passed"
	uncounted verdict = "not counted" // it passed, and proves nothing
	deviates  verdict = "deviates"    // it failed as the product's design has it
	failed    verdict = "FAILED"
	notRun    verdict = "not run"
)

// evaluate returns the verdict on a run of one spec, and the reason unless it passed.
func (s spec) evaluate(outcomes []outcome) (verdict, string) {
	if len(outcomes) != 1 || outcomes[0].text != s.text {
		return failed, fmt.Sprintf("the focus must match this spec alone, and it matched %q", outcomes)
	}
	o := outcomes[0]
	switch {
	case o.state == "failed" && s.deviation != "" && strings.Contains(o.message, s.deviation):
		return deviates, s.uncounted
	case o.state != "passed":
		return failed, o.state + ": " + o.message
	case s.deviation != "" && !s.byChance:
		return failed, "it passes, and is listed as a deviation: update specs.go and the manual"
	case s.uncounted != "":
		return uncounted, s.uncounted
	}
	return passed, ""
}
