package diagnose

import (
	"net/netip"
	"testing"
)

func TestControlPlane(t *testing.T) {
	address := []netip.Addr{netip.MustParseAddr("192.0.2.10")}
	a, dead := Machine{Node: "a", Owner: "a", Sees: 2}, Machine{Node: "b", Why: "timeout"}
	for _, c := range []struct {
		machines []Machine
		exposed  []netip.Addr
		verdict  Verdict
		seen     string
	}{
		{[]Machine{a, {Node: "b", Owner: "a", Sees: 2}}, nil, OK, "owned by a"},
		{[]Machine{a, dead}, nil, Warn, "owned by a\nb cannot be asked: timeout"},
		{[]Machine{dead}, nil, Unknown, "owner not known\nb cannot be asked: timeout"},
		{[]Machine{{Node: "a", Sees: 1, Problems: []string{"taken"}}}, nil, Warn, "owned by nobody\na: taken"},
		{[]Machine{a, {Node: "b", Sees: 1}}, nil, Fail, "owned by a\nthe machines do not all see each other"},
		{[]Machine{a}, address, Fail, "owned by a\na Service can get 192.0.2.10 from a pool"},
	} {
		got := Installed(Facts{Absent: true, ControlPlane: ControlPlane{address, c.exposed, c.machines}})[1]
		if got.Verdict != c.verdict || got.Seen != "192.0.2.10: "+c.seen {
			t.Errorf("got %+v, want %s and %q", got, c.verdict, c.seen)
		}
	}
}
