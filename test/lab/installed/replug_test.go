package installed

import (
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// The connections begin while n3 is unplugged, so their nodes and pods keep running. Afterwards the
// router sends a third of them to n3.
func TestRepluggedNodeResetsNoOtherNodesConnections(t *testing.T) {
	suite.Slow(t, "needs a cluster of its own")
	s := newShop(t, lab.Options{}, product.Options{Config: multipathConfiguration})
	s.startMultipathRouter(t)
	s.waitNextHops(t, 3)
	s.waitServed(t)

	// replug also waits until n3's interface has recovered.
	replug := func(t *testing.T) {
		expect.Must(t, s.Heal(t.Context(), "n3"))
		s.waitNextHops(t, 3)
		time.Sleep(10 * time.Second)
		s.waitNextHops(t, 3)
	}
	openWithoutN3 := func(t *testing.T) (end func() brokenConnections) {
		expect.Must(t, s.Cut(t.Context(), "n3"))
		s.waitNextHops(t, 2)
		return s.keepOpen(t, slices.Repeat(s.ofLocal, 6))
	}
	t.Run("LongCut", func(t *testing.T) {
		end := openWithoutN3(t)
		replug(t)
		expect.Must(t, end().beyond(0))
	})
	t.Run("Flap", func(t *testing.T) {
		end := openWithoutN3(t)
		replug(t)
		expect.Must(t, s.Cut(t.Context(), "n3"))
		time.Sleep(400 * time.Millisecond)
		replug(t)
		expect.Must(t, end().beyond(0))
	})
}
