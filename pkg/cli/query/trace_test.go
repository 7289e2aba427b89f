package query

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// trace writes text to a temporary file for --trace, and returns its path.
func trace(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "night.txt")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestSimulateTrace(t *testing.T) {
	night := trace(t, `# a bad night
1h     n1 restart 4s
1h1m   n1 restart 4s   # again
1h2m   n1 restart 4s
1h3m   n1 restart 4s
1h10m  n1 outage 5s
1h20m  n4 stall 1s

2h     n1 stall 100ms`)
	for file, args := range map[string][]string{
		"simulate-trace.txt":  {"simulate", "--trace", night},
		"simulate-trace.json": {"simulate", "--trace", night, "-o", "json"},
	} {
		out, err := runAgainst(t, page(t), args...)
		if err != nil {
			t.Fatal(err)
		}
		golden.Check(t, filepath.Join("testdata", file), out)
	}
}

func TestSimulateTraceThatMovesNothing(t *testing.T) {
	out, err := runAgainst(t, page(t), "simulate", "--trace", trace(t, "1h n1 stall 100ms"), "-o", "json")
	if err != nil {
		t.Fatal(err)
	}
	var got replayed
	if err := json.Unmarshal([]byte(out), &got); err != nil {
		t.Fatal(err)
	}
	want := replayed{Addresses: 2, Events: 1, Settle: "30s", Moves: []timedMove{}, ByAddress: []moveCounts{}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestSimulateTraceErrors(t *testing.T) {
	for text, want := range map[string][]string{
		"":                       {"no events"},
		"# nothing\n":            {"no events"},
		"1h n1":                  {`line 1: "1h n1" is not TIME NODE restart|stall|outage DURATION`},
		"\nx n9 crash 0s\n1h n1": {`line 2: "x" is not a time`, "no live announcer on n9", `"crash" is not restart`, `"0s" is not a positive duration`, "line 3: "},
		"-1h n1 stall 1s":        {`"-1h" is not a time since the start`},
	} {
		_, err := runAgainst(t, page(t), "simulate", "--trace", trace(t, text))
		for _, part := range want {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%q: %v, without %q", text, err, part)
			}
		}
	}
	if _, err := runAgainst(t, page(t), "simulate", "--trace", "/nowhere"); err == nil || !strings.Contains(err.Error(), "--trace: open /nowhere") {
		t.Errorf("no such file: %v", err)
	}
	if _, err := runAgainst(t, page(t), "simulate", "--trace", "/nowhere", "--lose", "n1"); err == nil || !strings.Contains(err.Error(), "cannot be combined") {
		t.Errorf("two at once: %v", err)
	}
}

func TestTraceIsBounded(t *testing.T) {
	if _, err := parseTrace(strings.Repeat("1h n1 stall 1s\n", maxTraceEvents+1), []string{"n1"}); err == nil || !strings.Contains(err.Error(), "more than 100000") {
		t.Errorf("%v", err)
	}
}
