package finding

import (
	"testing"
)

func TestWorst(t *testing.T) {
	for want, verdicts := range map[Verdict][]Verdict{
		OK: {OK}, Unknown: {OK, Unknown}, Warn: {Warn, Unknown}, Fail: {Warn, Fail, Unknown},
	} {
		var checks []Finding
		for _, v := range verdicts {
			checks = append(checks, Finding{Verdict: v})
		}
		if got := Worst(checks); got != want {
			t.Errorf("%v: %s, want %s", verdicts, got, want)
		}
	}
}
