package config

import (
	"net/netip"
	"slices"
	"testing"
)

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
