package condition

import (
	"net/netip"
	"slices"
	"testing"
)

var broadcast = Boundary{netip.MustParseAddr("192.0.2.255"), "broadcast", netip.MustParsePrefix("192.0.2.0/24")}

func TestBoundaryIsNoConflict(t *testing.T) {
	const before, after = "announcing 192.0.2.9 from n1, eth0", "a note"
	message := Join(before, broadcast.Report("n1"), after)
	if got := BoundariesIn(message); !slices.Equal(got, []Boundary{broadcast}) || len(ConflictsIn(message)) > 0 || len(TakenIn(message)) != 1 {
		t.Errorf("%q has the boundaries %v, the conflicts %v and the announced IPs %v", message, got, ConflictsIn(message), TakenIn(message))
	}
	if got, want := ForDisplay(message), Join(before, "192.0.2.255 is the broadcast address of 192.0.2.0/24", after); got != want {
		t.Errorf("it is shown as %q, want %q", got, want)
	}
}
