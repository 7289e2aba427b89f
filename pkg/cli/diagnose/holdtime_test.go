package diagnose

import (
	"strings"
	"testing"
	"time"
)

func TestHoldTimeWarnsOnlyOfSlowPeersWithoutBFD(t *testing.T) {
	fine := []Peer{{Name: "short", HoldTime: 30 * time.Second}, {Name: "bfd", HoldTime: 90 * time.Second, BFD: true}}
	for name, tt := range map[string]struct {
		config  Known[Configuration]
		verdict Verdict
		seen    string
	}{
		"no peers": {Known[Configuration]{}, OK, "no BGP peers"},
		"fine":     {Known[Configuration]{Value: Configuration{Peers: fine}}, OK, "at most 30s"},
		"slow":     {Known[Configuration]{Value: Configuration{Peers: append(fine, Peer{Name: "tor", HoldTime: 90 * time.Second})}}, Warn, "hold time: tor (90s)"},
		"unknown":  {Known[Configuration]{Why: "forbidden"}, Unknown, "forbidden"},
	} {
		f := sound()
		f.Config = tt.config
		if c := find(t, Run(f), "hold-time"); c.Verdict != tt.verdict || !strings.Contains(c.Seen, tt.seen) {
			t.Errorf("%s: got %+v, want %s and %q", name, c, tt.verdict, tt.seen)
		}
	}
}
