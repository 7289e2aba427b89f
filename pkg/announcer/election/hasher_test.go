package election

import (
	"crypto/sha256"
	"net/netip"
	"strings"
	"testing"
)

// The hasher pads by hand and reads the hash's internal state. The result must equal sha256.Sum256
// for every input length.
func TestHasherSumsLikeSHA256(t *testing.T) {
	for _, a := range []string{"0.0.0.0", "192.0.2.10", "2001:db8:51::40", "2001:db8:1111:2222:3333:4444:5555:6666"} {
		address := netip.MustParseAddr(a)
		b := newHasher(address)
		for length := range 254 { // no Node has a longer name
			for _, letter := range []string{"n", "m"} { // two names of each length
				node := strings.Repeat(letter, length)
				b.add(node)
				if want := sha256.Sum256([]byte(node + "#" + a)); [sha256.Size]byte(b.sum) != want {
					t.Fatalf("a name of %d letters and %s: %x, want %x", length, a, b.sum, want)
				}
			}
		}
	}
}
