package bgp

import (
	"fmt"
	"testing"
)

// Routers further on restore the path from AS4_PATH, so that must be as long as AS_PATH.
func TestASPathPrependOfALongNumberForAnOldRouter(t *testing.T) {
	const want = "[{AsPath: 23456 23456} 4200000000 4200000000]"
	if got := fmt.Sprint(sender{localASN: 4200000000}.path(2)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
