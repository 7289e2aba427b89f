package config

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
)

func TestOwnerReportsAreRead(t *testing.T) {
	got := ParseOwnerReports("announcing 192.0.2.1 from n1; 2 nodes advertise 192.0.2.1 to routers; " +
		"announcing 2001:db8::1 from n2.example.net, eth0, eth1 (not from its home n3: NoInterface)" + InNoSubnet +
		"; not announcing 192.0.2.3 from n1, eth0: no candidate's link is up; announcing nothing from n1")
	want := map[netip.Addr]OwnerReport{
		netip.MustParseAddr("192.0.2.1"):   {Owner: "n1"},
		netip.MustParseAddr("2001:db8::1"): {Owner: "n2.example.net", Unsuitable: "n3", NoSubnet: true},
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHomesAreRead(t *testing.T) {
	got := ParseHomes("192.0.2.1 has its home on n1; nonsense; 192.0.2.2; 2001:db8::1 has its home on n2")
	want := Homes{{netip.MustParseAddr("192.0.2.1"), "n1"}, {netip.MustParseAddr("2001:db8::1"), "n2"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Homes must survive a round trip. Otherwise the controller, which writes back the homes that it
// parsed, would update the status forever.
func FuzzHomes(f *testing.F) {
	f.Add("192.0.2.1 has its home on n1;; 2001:DB8::1 has its home on n2; ")
	f.Fuzz(func(t *testing.T, message string) {
		homes := ParseHomes(message)
		if again := ParseHomes(homes.String()); !slices.Equal(again, homes) {
			t.Errorf("%q became %q", homes, again)
		}
	})
}
