package diagnose

import (
	"slices"
	"strings"
	"testing"
)

func TestLongStandInNamesEVPNAndTheRemedy(t *testing.T) {
	for _, c := range []struct {
		view View
		want Verdict // empty: no check
		says string
	}{
		{View{}, "", ""},
		{View{StandsInFor: []string{"n3"}}, "", ""},
		{View{HeldLong: []string{"n3"}, WereHeldLong: []string{"n4"}}, Warn, "for n3 has lasted over " + LongStandIn.String()},
		{View{WereHeldLong: []string{"n4", "n4"}}, Unknown, "for n4 ended, and may have lasted over " + LongStandIn.String()},
	} {
		checks, got := Run(Facts{Views: []View{c.view, c.view}}), Check{}
		if i := slices.IndexFunc(checks, func(c Check) bool { return c.Name == "stand-ins" }); i >= 0 {
			got = checks[i]
		}
		advises := strings.Contains(got.Seen, "EVPN") && strings.Contains(got.Do, "membership.standIn: "+LongStandIn.String())
		if got.Verdict != c.want || !strings.Contains(got.Seen, c.says) || advises != (c.want != "") {
			t.Errorf("%+v, want %q with %q", got, c.want, c.says)
		}
	}
}
