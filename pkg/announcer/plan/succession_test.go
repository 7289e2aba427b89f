package plan

import (
	"maps"
	"net/netip"
	"testing"
)

func TestSuccessionsCompareClaimsWithVerdicts(t *testing.T) {
	a, b, c := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("2001:db8::1")
	verdicts := []Verdict{{Address: a, Owner: "n1"}, {Address: b, Owner: "n2"}, {Address: c, Owner: "away", StandIn: "n1"}}
	got := successions(verdicts, []Member{
		{Name: "n1", Claims: DigestOf([]Announcement{{Address: c}, {Address: b, Action: Yield}, {Address: a}})},
		{Name: "n2", Claims: DigestOf(nil)},
		{Name: "earlier"},
	})
	if want := map[string]Succession{"n1": TakenOver, "n2": Pending}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Pools consist of consecutive addresses, for which a linear checksum would collide.
func TestDigestsOfNeighbouringAddressesDiffer(t *testing.T) {
	seen := map[Digest]bool{0: true}
	for set := range 1 << 12 {
		d := noAddresses
		for i := range byte(12) {
			if set>>i&1 == 1 {
				d = d.With(netip.AddrFrom4([4]byte{192, 0, 2, i}))
			}
		}
		if seen[d] {
			t.Fatalf("the set %012b has the digest of another, or zero", set)
		}
		seen[d] = true
	}
}
