package simulator

import (
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// If the halves declared each other dead, all nodes would settle. The first to finish would take
// all addresses, and give them back a moment later.
func TestEvenSplitMovesNothingAfterItsHeal(t *testing.T) {
	run := keepsPromises(t, layout{workers: 6, hash: true}, func(c *cluster) episode {
		return episode{[]span{{c.partition(c.nodes[:3], false), 0, 8 * sec}}, 35 * sec}
	})
	if i := slices.IndexFunc(run.Moves, func(m checker.Move) bool { return m.At > run.Faults[0].Until+5*sec }); i >= 0 {
		t.Errorf("an address moves long after the heal: %+v", run.Moves[i])
	}
}
