package condition

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
)

// today returns the messages of testdata/released.txt as this release writes them, by name.
func today() map[string]string {
	v4, v6 := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")
	both := []Confirmation{{Address: v4, Pool: "public"}, {Address: v6, Pool: "six"}}
	conflict := func(c Conflict) string {
		c.Address, c.Owner, c.Link, c.MAC = v4, "n1", "eth0", "02:00:00:00:00:99"
		return c.String()
	}
	return map[string]string{
		"Allocated/pools": Allocated(both),
		"Allocated/notes": Allocated([]Confirmation{
			{Address: v4, Pool: "public", Note: `kept though pool "public" is disabled`},
			{Address: v6, Note: "kept though it is in no pool any more"},
		}),
		"Allocated/remark":      Allocated(nil, "192.0.2.1 is in use by web/other"),
		"Allocated/annotations": WithNote(Allocated(both[:1]), NotUnderstood([]string{"ccm-baremetal.io/adresses", "ccm-baremetal.io/pol"})),
		"Allocated/sharing":     Allocated(both[:1], SharingEnds(time.Date(2026, time.March, 1, 8, 0, 31, 0, time.UTC), "ports clash")),
		"Allocated/routed-via":  Allocated([]Confirmation{{Address: v4, Pool: "public", Note: KeptIfRoutedVia}}),
		"Allocated/joined":      Allocated([]Confirmation{{Address: v4, Pool: "public", Joined: 2, Note: KeptIfRoutedVia}}),
		"Allocated/unannounced": MarkUnannounced(Allocated(both), []netip.Addr{v4, v6}),
		"Allocated/closed": Allocated(both, "it serves nobody over IPv6, because "+NoRangeFor(v6)+
			": add the IPv6 ranges of its clients, or ::/0 to admit every IPv6 client"),

		"Placed/homes": Join(Home{v4, "n1"}.String(), Home{v6, "n2.example.net"}.String()),

		"Announced/owner": Join(
			Ownership{Address: v4, Owner: "n1", Links: []string{"eth0", "eth1"}}.String(),
			Ownership{Address: v6, Owner: "n2.example.net"}.String(),
		),
		"Announced/notes": Ownership{
			Address: v4, Owner: "n2", Links: []string{"eth0"}, Home: "n3", HomeUnsuitable: "NoInterface", NoSubnet: true, StandIn: "n4",
		}.String(),
		"Announced/routers":         Join(Advertised(v4, 1), Advertised(v6, 3)),
		"Announced/many-routers":    Advertised(v4, 4),
		"Announced/foreign-host":    conflict(Conflict{}),
		"Announced/other-announcer": conflict(Conflict{Node: "n2", ByAnnouncer: true}),
		"Announced/other-kernel":    conflict(Conflict{Node: "n2"}),
		"Announced/other-program":   conflict(Conflict{Node: "n2", ByProgram: true}),
		"Announced/withheld":        conflict(Conflict{Withheld: true}),
		"Announced/boundary":        broadcast.Report("n1"),
		"Announced/next-hop":        NextHopReport(v4),
		"Announced/others":          LeftToOthers(v4),
		"Announced/routed-via":      RoutedVia(v4, []string{"n1", "n2", "n3", "n4"}),
		"Announced/overruled":       OverruledReport(v4, "n1", "web/first"),
	}
}

// read runs all parsers for conditionType on message, and returns one line per result.
func read(conditionType, message string) string {
	var lines strings.Builder
	found := func(label string, value any) {
		text := fmt.Sprint(value)
		if !slices.Contains([]string{"", "[]", "false", time.Time{}.String()}, text) {
			fmt.Fprintf(&lines, "%s: %s\n", label, text)
		}
	}
	switch conditionType {
	case "Allocated":
		for _, c := range Confirmed(message) {
			found("confirmed", fmt.Sprintf("%s pool %q joined %d", c.Address, c.Pool, c.Joined))
			found("closed", NoRangeForIn(message, c.Address))
		}
		found("remarks", NotesIn(message))
		found("not understood", NotUnderstoodIn(message))
		found("sharing ends", SharingEndsIn(message))
		found("kept next hops", KeptNextHopsIn(message))
		found("unannounced", UnannouncedIn(message))
	case "Placed":
		var homes []string
		for _, h := range HomesIn(message) {
			homes = append(homes, fmt.Sprint(h.Address, "=", h.Node))
		}
		found("homes", homes)
	case "Announced":
		owners, evidence := OwnersIn(message), EvidenceIn(message)
		for _, a := range slices.SortedFunc(maps.Keys(owners), netip.Addr.Compare) {
			found("owner", fmt.Sprintf("%s %s unsuitable %q no subnet %t", a, owners[a].Owner, owners[a].Unsuitable, owners[a].NoSubnet))
		}
		for a, c := range ConflictsIn(message) {
			found("conflict", fmt.Sprint(a, " ", c.Owner, " ", c.MAC))
			found("other program on", c.ProgramNode)
		}
		found("passes over a home", PassesOverHome(message))
		found("has a stand-in", standInNote.MatchString(message))
		found("served", evidence.Served)
		found("contested", evidence.Contested)
		found("kept", evidence.Kept)
		found("taken", TakenIn(message))
		found("withheld", WithheldIn(message))
		found("boundaries", BoundariesIn(message))
		found("next hops", NextHopsIn(message))
		found("overruled", OverruledIn(message))
	}
	return lines.String()
}

func TestReleasedMessagesAreWrittenAndReadAsBefore(t *testing.T) {
	archive, err := txtar.ParseFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	written := today()
	for _, section := range archive.Files {
		release, name, _ := strings.Cut(section.Name, " ")
		message, want, _ := strings.Cut(string(section.Data), "\n")
		if written[name] != message {
			t.Errorf("%s is written as\n%s\nand %s parses\n%s", name, written[name], release, message)
		}
		conditionType, _, _ := strings.Cut(name, "/")
		if got := read(conditionType, message); got != want {
			t.Errorf("%s of %s is read as\n%swant\n%s", name, release, got, want)
		}
		delete(written, name)
	}
	for name := range written {
		t.Errorf("testdata/released.txt lacks %s", name)
	}
}
