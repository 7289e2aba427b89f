package kernel

import (
	"os/exec"
	"testing"
)

func TestOnlyAPassedTestCounts(t *testing.T) {
	const passed = "--- PASS: TestA (0.10s)\n"
	for _, c := range []struct {
		output, status string
		ok             bool
	}{
		{passed, "0", true},
		{passed, "2", false},
		{passed + "    --- SKIP: TestA/b (0.00s)\n", "0", false},
		{"--- PASS: TestAB (0.10s)\n", "0", false},
		{"testing: warning: no tests to run\nPASS\n", "0", false},
	} {
		if err := checkPassed("TestA", c.output, c.status); (err == nil) != c.ok {
			t.Errorf("status %s after %q: %v", c.status, c.output, err)
		}
	}
}

func TestPatternKeepsTheChoiceOfSubtests(t *testing.T) {
	for _, c := range [][3]string{
		{"TestA", "", `^TestA$`},
		{"TestA", "A|B/bond", `^TestA$/bond`},
		{"TestA/eth0.20", "A/eth/IPv4", `^TestA$/^eth0\.20$/IPv4`},
	} {
		if got := pattern(c[0], c[1]); got != c[2] {
			t.Errorf("%s with -run %q: %s, want %s", c[0], c[1], got, c[2])
		}
	}
}

func TestQuotedWordsSurviveAShell(t *testing.T) {
	const word = "it's $HOME `x` \\ \"\n*"
	if got, err := exec.Command("sh", "-c", quote("printf", "%s", word)).Output(); err != nil || string(got) != word {
		t.Errorf("%q (%v), want %q", got, err, word)
	}
}
