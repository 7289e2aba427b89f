package owner

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Steps are one second apart, and each lists the members with their terms. This host is c, and "!"
// marks a host that is leaving.
func TestSuccessionFindsOnlyADeadOwner(t *testing.T) {
	for name, c := range map[string]struct{ steps, want string }{
		"another machine takes over":      {"a2 b0 c0, a2 b0 c0, b0 c0, b3 c0, b3 c0", "at 3, led until 1"},
		"this machine takes over":         {"a2 b0 c0, b0 c3", "at 1, led until 0"},
		"the successor has noticed first": {"a2 b0 c0, a2 b3 c0, b3 c0", "at 2, led until 0"},
		"two die in turn":                 {"a2 b0 c0, b3 c0, c4", "at 1, led until 0; at 2, led until 1"},
		"a handover":                      {"a2 b0 c0, a2! b0 c0, a2! b3 c0, b3 c0", ""},
		"its API server has failed":       {"a2 b0 c0, a2 b3 c0, a0 b3 c0, b3 c0", ""},
		"the owner is back":               {"a2 b0 c0, b0 c0, a2 b0 c0", ""},
		"its process has restarted":       {"a2 b0 c0, b0 c0, a3 b0 c0", ""},
		"another machine dies":            {"a2 b0 c0, a2 c0", ""},
		"a rival in doubt dies":           {"a2 b1 c0, a2 c0", ""},
		"this machine is cut off":         {"a2 b0 c0, c0, c1, a2 b0 c1, a2 b0 c0", ""},
	} {
		var s Succession
		var got []string
		for second, step := range strings.Split(c.steps, ", ") {
			var all []Machine
			for word := range strings.FieldsSeq(step) {
				term, _ := strconv.Atoi(word[1:2])
				all = append(all, Machine{Name: word[:1], Term: uint32(term), Leaving: strings.HasSuffix(word, "!")})
			}
			if led, died := s.Step(time.Unix(int64(second), 0), all[len(all)-1], View{Others: all[:len(all)-1]}); died {
				got = append(got, fmt.Sprintf("at %d, led until %d", second, led.Unix()))
			}
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
