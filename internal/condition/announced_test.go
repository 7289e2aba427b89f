package condition

import (
	"net/netip"
	"testing"
	"time"
)

func TestOwnershipRoundTrip(t *testing.T) {
	for _, address := range []string{"192.0.2.1", "2001:db8::1"} {
		for notes := range 1 << 4 {
			o := Ownership{Address: netip.MustParseAddr(address), Owner: "n1.example.net", Home: "n2", NoSubnet: notes&1 != 0}
			want := OwnerReport{Owner: o.Owner, NoSubnet: o.NoSubnet}
			if notes&2 != 0 {
				o.Links = []string{"bond0.7", "eth0"}
			}
			if notes&4 != 0 {
				o.HomeUnsuitable, want.Unsuitable = "NoInterface", o.Home
			}
			plain := o.String()
			if notes&8 != 0 {
				o.StandIn = "n3"
			}
			if got := OwnersIn(o.String()); len(got) != 1 || got[o.Address] != want {
				t.Errorf("%q is read as %+v, want %+v", o, got, want)
			}
			moved := o
			moved.Owner = "n4"
			if !SameButStandIns(o.String(), plain) || SameButStandIns(moved.String(), plain) {
				t.Errorf("%q must equal %q but for its stand-in, and %q must not", o, plain, moved)
			}
		}
	}
}

// The controller parses these messages, which announcers and former leaders write.
func FuzzConditionMessages(f *testing.F) {
	router, at := netip.MustParseAddr("192.0.2.1"), time.Date(2026, time.March, 1, 8, 0, 31, 0, time.UTC)
	f.Add(NextHopReport(router))
	f.Add("x; " + SharingEnds(at.Add(time.Hour), "y"))
	f.Add("announcing 192.0.2.1 from n1, eth0 (not from its home n2: Draining)")
	f.Fuzz(func(t *testing.T, text string) {
		for address, report := range OwnersIn(text) {
			if !address.IsValid() || report.Owner == "" {
				t.Errorf("%q reports %v: %+v", text, address, report)
			}
		}
		if got := NextHopsIn(NextHopReport(router) + "; " + text); len(got) == 0 || got[0] != router {
			t.Errorf("beside %q, the next hops are %v", text, got)
		}
		given := []Confirmation{{Address: router, Note: text}}
		if got := SharingEndsIn(Allocated(given, SharingEnds(at, text))); !got.Equal(at) {
			t.Errorf("with %q, sharing ends at %v", text, got)
		}
	})
}

func TestForPeopleRewordsConflicts(t *testing.T) {
	for node, want := range map[string]string{
		"":   "192.0.2.1 of n1: another machine, m, claims it on eth0",
		"n2": "192.0.2.1 of n1: the kernel of node n2 (the address is on one of its interfaces), m, claims it on eth0",
	} {
		c := Conflict{Address: netip.MustParseAddr("192.0.2.1"), Owner: "n1", Link: "eth0", MAC: "m", Node: node}
		if got := ForDisplay(c.String()); got != want {
			t.Errorf("got %q", got)
		}
	}
}
