package diagnose

import (
	"strings"
	"testing"
	"time"
)

func TestUnreachableNodeGetsTheHintAboutItsSessionOnlyWithBGP(t *testing.T) {
	for name, tt := range map[string]struct {
		configuration string
		wantHint      bool
	}{
		"layer 2": {"", false},
		"BGP":     {routed(""), true},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy(t)
			s.configure(tt.configuration)
			s.kill("n3", time.Minute)
			do := find(Doctor(s.read()), NodesCheck).Do
			if !strings.HasPrefix(do, "check power and cables of n3") || strings.Contains(do, "BGP session") != tt.wantHint {
				t.Errorf("got %q, want the hint: %t", do, tt.wantHint)
			}
		})
	}
}
