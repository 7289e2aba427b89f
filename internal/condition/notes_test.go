package condition

import (
	"slices"
	"testing"
)

func TestMismatchesIn(t *testing.T) {
	for part, isMismatch := range map[string]bool{
		`192.0.2.1 from pool "shop", kept though pool "shop" is not for namespace blog (namespaces: shop)`: true,
		`2001:db8::1, kept though it is in no pool any more`:                                               true,
		`192.0.2.1 from pool "a", joined another namespace as number 2, kept though pool "a" is disabled`:  true,
		`192.0.2.1 from pool "a", kept if nodes route via it, kept though pool "a" is disabled`:            true,

		`192.0.2.1`:               false,
		`192.0.2.1 from pool "a"`: false,
		`192.0.2.1 from pool "a", joined another namespace as number 2`: false,
		`192.0.2.1 from pool "a", kept if nodes route via it`:           false,
		`address 192.0.2.1, kept though a user wrote this`:              false,
		``: false,
	} {
		var want []string
		if isMismatch {
			want = []string{part}
		}
		if got := MismatchesIn(Join(`192.0.2.9 from pool "b"`, part, "a note")); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", part, got, want)
		}
	}
}
