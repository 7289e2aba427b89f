package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestVerdicts(t *testing.T) {
	plain := spec{text: "a"}
	idle := spec{text: "a", uncounted: "idle"}
	deviation := spec{text: "a", uncounted: "by design", deviation: "no finalizer"}
	chance := deviation
	chance.byChance = true
	for _, test := range []struct {
		name     string
		spec     spec
		outcomes []outcome
		want     verdict
	}{
		{"passes", plain, []outcome{{"a", "passed", ""}}, passed},
		{"fails", plain, []outcome{{"a", "failed", "no answer"}}, failed},
		{"skips itself", plain, []outcome{{"a", "skipped", "too few nodes"}}, failed},
		{"times out", plain, []outcome{{"a", "timedout", ""}}, failed},
		{"focus matches nothing", plain, nil, failed},
		{"focus matches another", plain, []outcome{{"b", "passed", ""}}, failed},
		{"focus matches two", plain, []outcome{{"a", "passed", ""}, {"a b", "passed", ""}}, failed},
		{"idle spec passes", idle, []outcome{{"a", "passed", ""}}, uncounted},
		{"idle spec fails", idle, []outcome{{"a", "failed", "no answer"}}, failed},
		{"deviation fails as designed", deviation, []outcome{{"a", "failed", "found no finalizer"}}, deviates},
		{"deviation fails otherwise", deviation, []outcome{{"a", "failed", "no address"}}, failed},
		{"deviation passes", deviation, []outcome{{"a", "passed", ""}}, failed},
		{"deviation passes by chance", chance, []outcome{{"a", "passed", ""}}, uncounted},
	} {
		if got, reason := test.spec.evaluate(test.outcomes); got != test.want || (reason == "") != (got == passed) {
			t.Errorf("%s: %s (%q), want %s", test.name, got, reason, test.want)
		}
	}
}

func TestReportKeepsASpecThatSkipsItself(t *testing.T) {
	got, err := parseReport([]byte(`[{"SpecReports": [
		{"LeafNodeType": "It", "LeafNodeText": "out of focus", "State": "skipped"},
		{"LeafNodeType": "It", "LeafNodeText": "a [Slow] [LinuxOnly]", "State": "passed"},
		{"LeafNodeType": "It", "LeafNodeText": "b", "State": "skipped", "Failure": {"Message": "too few nodes"}},
		{"LeafNodeType": "It", "LeafNodeText": "c", "State": "timedout", "Failure": {"Message": "late", "ProgressReport": {"CurrentStepText": "ask"}}},
		{"LeafNodeType": "ReportAfterSuite", "State": "passed"}]}]`))
	want := []outcome{{"a", "passed", ""}, {"b", "skipped", "too few nodes"}, {"c", "timedout", "late; the last step was: ask"}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}

func TestChoiceOfSpecs(t *testing.T) {
	for _, test := range []struct {
		part string
		all  bool
		want int
	}{{"", false, 13}, {"", true, 17}, {"source ranges", false, 1}, {"rolling update", false, 2}, {"no such spec", true, 0}} {
		if got, err := choose(test.part, test.all); len(got) != test.want || (err != nil) != (test.want == 0) {
			t.Errorf("%+v: %d specs, %v", test, len(got), err)
		}
	}
}

func TestChangesOfUpstreamAreNamed(t *testing.T) {
	var texts []string
	for _, s := range specs {
		texts = append(texts, s.text)
	}
	if err := checkComplete(texts); err != nil {
		t.Error(err)
	}
	got := fmt.Sprint(checkComplete(slices.Concat(texts[1:], []string{"should fly"})))
	if !strings.HasSuffix(got, "\ngone: "+texts[0]+"\nnew: should fly") {
		t.Error(got)
	}
}

// passingBut returns a runner that reports state and err for the control spec, and passes all other
// specs.
func passingBut(state string, err error) runner {
	return func(_ context.Context, s spec) ([]outcome, string, error) {
		if s == control {
			return []outcome{{s.text, state, ""}}, "its.log", err
		}
		return []outcome{{s.text, "passed", ""}}, "", nil
	}
}

func TestRunFailsWithOneSpecAndNamesDeviations(t *testing.T) {
	short, err := choose("", false)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		run   runner
		fails bool
		says  string
	}{
		{passingBut("passed", nil), false, "12 passed, 0 failed, 0 deviate by design, 1 not counted, 4 not run"},
		{passingBut("passed", nil), false, "fails by design: the controller sets no finalizer"},
		{passingBut("skipped", nil), true, "11 passed, 1 failed"},
		{passingBut("passed", errors.New("no report")), true, "see its.log"},
	} {
		var out strings.Builder
		if err := runSpecs(t.Context(), short, test.run, &out); (err != nil) != test.fails || !strings.Contains(out.String(), test.says) {
			t.Errorf("%v, want %q in:\n%s", err, test.says, &out)
		}
	}
}

func TestInterruptedRunFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := runSpecs(ctx, specs, passingBut("passed", nil), t.Output()); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want it canceled", err)
	}
}

func TestControlMustFail(t *testing.T) {
	for state, accepted := range map[string]bool{"failed": true, "passed": false, "skipped": false} {
		if err := runControl(t.Context(), passingBut(state, nil), t.Output()); (err == nil) != accepted {
			t.Errorf("%s: %v", state, err)
		}
	}
}

func TestReadmeHasTheExpectedResults(t *testing.T) {
	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	var rows []string
	for _, s := range specs {
		switch {
		case s.deviation != "":
			rows = append(rows, "| "+s.text+" | deviates |")
		case s.uncounted != "":
			rows = append(rows, "| "+s.text+" | not counted |")
		}
	}
	counts := []string{fmt.Sprintf("runs the %d ", len(specs)), fmt.Sprintf("**%d pass.**", len(specs)-len(rows))}
	for _, want := range slices.Concat(rows, counts) {
		if !strings.Contains(string(page), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if got := strings.Count(string(page), "\n| should "); got != len(rows) {
		t.Errorf("the page has %d specs, want %d", got, len(rows))
	}
}
