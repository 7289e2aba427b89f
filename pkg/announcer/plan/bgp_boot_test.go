package plan

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// An announcer that ignores Booted has the same routes as one that reads it, so the order in which
// gossip arrives does not matter.
func TestBootedNodesLeaveEveryAddressAdvertisedAndChangeNoOtherNode(t *testing.T) {
	withheld := 0
	for seed := range uint64(1000) {
		before := variedCluster(t, seed, true)
		after := before
		after.Members = slices.Clone(before.Members)
		r := rand.New(rand.NewPCG(seed, 16))
		for i := range after.Members {
			after.Members[i].Booted = r.IntN(2) == 0
		}

		was, is := Advertising(before), Advertising(after)
		for address := range was {
			if len(is[address]) == 0 {
				t.Errorf("seed %d: no node advertises %s in place of %v", seed, address, was[address])
			}
		}
		if !maps.EqualFunc(was, is, slices.Equal) {
			withheld++
		}
		for _, m := range after.Members {
			if !m.Booted && !reflect.DeepEqual(Peerings(asSeenBy(before, m.Name)), Peerings(asSeenBy(after, m.Name))) {
				t.Errorf("seed %d: the routes of %s change", seed, m.Name)
			}
		}
		if !slices.EqualFunc(Decide(before), Decide(after), func(a, b Verdict) bool { return a.Owner == b.Owner }) {
			t.Errorf("seed %d: an owner changes", seed)
		}
	}
	if withheld < 20 {
		t.Errorf("only %d seeds withhold a route", withheld)
	}
}
