package promises

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestBoundIsExactOnlyInASoak(t *testing.T) {
	p := Promise[time.Duration]{Figure: time.Second, Multiple: 2.5}
	for soak, bound := range map[string]time.Duration{"": 2500 * time.Millisecond, "1": time.Second} {
		t.Setenv("CCM_SOAK", soak)
		if p.Bound() != bound || p.Check(bound) != nil || p.Check(bound+1) == nil {
			t.Errorf("CCM_SOAK=%q: the bound is %s, want %s. Just above it: %v", soak, p.Bound(), bound, p.Check(bound+1))
		}
	}
}

type recorder struct {
	log    strings.Builder
	failed bool
}

func (*recorder) Helper()                           {}
func (r *recorder) Logf(format string, args ...any) { fmt.Fprintf(&r.log, format+"\n", args...) }
func (r *recorder) Errorf(string, ...any)           { r.failed = true }

func TestStoryOfAFaultMustFailAndIsCounted(t *testing.T) {
	dark, darker := Fault{Name: "dark", What: "It is dark."}, Fault{Name: "dark-for-long", What: "It stays dark."}
	var r recorder
	darker.MustStillFail(&r, errors.New("for 35 s"))
	darker.Seen(&r, errors.New("for 11 s"))
	if r.failed {
		t.Error("a story that still fails is an error")
	}
	if dark.MustStillFail(&r, nil); !r.failed {
		t.Error("a story that passes is no error")
	}
	want := "Known faults, and how often this run met each:\n   0  dark: It is dark.\n   2  dark-for-long: It stays dark.\n"
	if got := Report([]Fault{dark, darker}, r.log.String()); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
