package suite

import "testing"

func TestEachLevelIncludesTheLowerLevels(t *testing.T) {
	type choices struct {
		runsSlow, runsSoakOnly bool
		bound, length          string
	}
	for value, want := range map[string]choices{
		"":      {bound: "shared", length: "short"},
		"once":  {runsSlow: true, bound: "shared", length: "short"},
		"exact": {runsSlow: true, bound: "exact", length: "short"},
		"1":     {runsSlow: true, runsSoakOnly: true, bound: "exact", length: "long"},
	} {
		t.Setenv("CCM_SOAK", value)
		got := choices{runsSlow: runs(Slow), runsSoakOnly: runs(SoakOnly), bound: Bound("shared", "exact"), length: Length("short", "long")}
		if got != want {
			t.Errorf("CCM_SOAK=%s: got %+v, want %+v", value, got, want)
		}
	}
}

func TestUnknownLevelIsRefused(t *testing.T) {
	t.Setenv("CCM_SOAK", "yes")
	defer func() {
		const want = "CCM_SOAK=yes: want once, exact or 1"
		if got := recover(); got != want {
			t.Errorf("got %v, want the panic %q", got, want)
		}
	}()
	All()
}

// runs reports whether guard lets a test run.
func runs(guard func(testing.TB, string)) bool {
	var r skipRecorder
	guard(&r, "a reason")
	return !r.skipped
}

type skipRecorder struct {
	testing.TB
	skipped bool
}

func (*skipRecorder) Helper()                {}
func (r *skipRecorder) Skipf(string, ...any) { r.skipped = true }
