package installed

import (
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// Each release replaces the other's nftables rules while both clients keep connecting.
func TestSourceRangesHoldThroughUpgradeAndRollback(t *testing.T) {
	c := newExposureCluster(t, "")
	c.deployPrevious(t, "base", dualStackConfiguration)
	c.waitReady(t)
	r := c.createRestricted(t)
	rollOut := func(t *testing.T, deploy func()) {
		const tableHandle = "nft --handle list table ip6 ccm-baremetal | head -1"
		before := c.run(t, "n1", tableHandle)
		c.rangesHoldDuring(t, r, slices.Concat(r.shared, r.others), "", func() {
			deploy()
			c.waitReady(t)
		})
		if c.run(t, "n1", tableHandle) == before {
			t.Errorf("n1 still has the %s", before)
		}
	}
	step(t, "Upgrade", func(t *testing.T) {
		rollOut(t, func() { c.deploy(t, product.Options{}) })
	})
	step(t, "Rollback", func(t *testing.T) {
		rollOut(t, func() { c.deployPrevious(t, "base", "") })
	})
}
