package condition

import (
	"net/netip"
	"regexp"
	"slices"
	"testing"
)

var broadcast = Boundary{netip.MustParseAddr("192.0.2.255"), "broadcast", netip.MustParsePrefix("192.0.2.0/24")}

func TestBoundaryIsAWithheldIPForThePreviousRelease(t *testing.T) {
	released := regexp.MustCompile(`^(\S+) of (\S+): (withheld: )?(.*), (\S*), claims it on \S+$`)
	if match := released.FindStringSubmatch(broadcast.Report("n1")); match == nil || match[1] != "192.0.2.255" || match[3] == "" {
		t.Errorf("v0.16.0 parses %q as %q", broadcast.Report("n1"), match)
	}
}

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
