package promises

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestBoundIsExactOnlyOnAnIdleMachine(t *testing.T) {
	p := Promise[time.Duration]{Figure: time.Second, Multiple: 2.5}
	for soak, bound := range map[string]time.Duration{"": 2500 * time.Millisecond, "once": 2500 * time.Millisecond, "exact": time.Second, "1": time.Second} {
		t.Setenv("CCM_SOAK", soak)
		if p.Bound() != bound || p.Check(bound) != nil || p.Check(bound+1) == nil {
			t.Errorf("CCM_SOAK=%q: the bound is %s, want %s. Just above it: %v", soak, p.Bound(), bound, p.Check(bound+1))
		}
	}
}

type recorder struct{ log strings.Builder }

func (*recorder) Helper()                           {}
func (r *recorder) Logf(format string, args ...any) { fmt.Fprintf(&r.log, format+"\n", args...) }

func TestFaultThatIsSeenIsCounted(t *testing.T) {
	outage, longOutage := Fault{Name: "outage"}, Fault{Name: "outage-for-long"}
	var r recorder
	longOutage.Seen(&r, errors.New("for 35 s"))
	longOutage.Seen(&r, errors.New("for 11 s"))
	want := "This run hit these known faults from test/promises/faults.go:\n   2  outage-for-long\n"
	if got := Report([]Fault{outage, longOutage}, r.log.String()); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestEachFigureIsListed(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	declared := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") {
			declared += strings.Count(string(text), "= Promise[")
		}
	}
	if declared != len(figures) {
		t.Errorf("%d promises are declared, and figures lists %d", declared, len(figures))
	}
}

func TestFiguresAreQuotedAndTheirBoundsCanFail(t *testing.T) {
	for _, p := range figures {
		switch p := p.(type) {
		case Promise[time.Duration]:
			checkFigure(t, p, fmt.Sprint(p.Figure.Seconds(), " s"), fmt.Sprint(p.Figure.Milliseconds(), " ms"), fmt.Sprint(p.Figure.Minutes(), " minutes"))
		case Promise[int]:
			checkFigure(t, p, fmt.Sprint(p.Figure))
		case Promise[float64]:
			checkFigure(t, p, fmt.Sprint(p.Figure))
		default:
			t.Errorf("no case for %T", p)
		}
	}
}

// inDigits rewrites the figures that the manual spells out.
var inDigits = strings.NewReplacer("a second or two", "2 s", "three seconds", "3 s")

func checkFigure[T time.Duration | int | float64](t *testing.T, p Promise[T], spellings ...string) {
	t.Helper()
	if !slices.ContainsFunc(spellings, func(s string) bool {
		return regexp.MustCompile(`(^| )` + regexp.QuoteMeta(s) + `\b`).MatchString(inDigits.Replace(p.Words))
	}) {
		t.Errorf("%s: the words %q do not have the figure %v", p.Says, p.Words, p.Figure)
	}
	if p.Multiple < 1 || p.Multiple > 1 && (p.Shared() >= p.Without || p.Evidence == "") {
		t.Errorf("%s: a shared machine may take %v. Show that the product without the feature gives more: %v, %q", p.Says, p.Shared(), p.Without, p.Evidence)
	}
}

func TestKnownFaultsAreNamedOnce(t *testing.T) {
	for _, f := range Faults() {
		if !regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`).MatchString(f.Name) || f.When == "" || f.What == "" || Known(f.Name) != f {
			t.Errorf("%+v needs a description, and a name of its own in lower case with dashes", f)
		}
	}
}

func TestEachSingleFaultHasAMode(t *testing.T) {
	for _, f := range Faults() {
		if !f.Combined && !slices.Contains([]Mode{Layer2, BGP, BothModes}, f.Mode) {
			t.Errorf("%s needs a Mode, or %s omits it", f.Name, ReferencePage)
		}
	}
}
