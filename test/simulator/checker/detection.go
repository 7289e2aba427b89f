package checker

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// detection is a row of docs/reference/timings.md: how long a preset needs to find a dead node.
type detection struct{ byPing, byGossip time.Duration }

// presets has the rows that are slower than the default. The others have to keep its figures.
var presets = map[string]detection{
	"vm":  {1100 * time.Millisecond, 2 * time.Second},
	"lan": {5 * time.Second, 6 * time.Second},
	"wan": {30 * time.Second, 45 * time.Second},
}

// The figures of the default preset. Each is twice its time in the table.
var (
	byPing   = promises.SlowestFailover.Figure
	byGossip = promises.FailoverByGossip.Figure
)

// slowerPing is how much later than byPing the cluster's preset may find a silent machine.
func (c *Cluster) slowerPing() time.Duration { return max(0, 2*presets[c.Detection].byPing-byPing) }

// slowerGossip is the same for byGossip.
func (c *Cluster) slowerGossip() time.Duration {
	if c.SlowGossip {
		return max(c.slowerPreset(), 2*amongForty-byGossip)
	}
	return c.slowerPreset()
}

// amongForty is how long gossip needs among 40 Nodes, by the same page.
const amongForty = 8 * time.Second

// slowerPreset is slowerGossip for what does not depend on the size of the cluster.
func (c *Cluster) slowerPreset() time.Duration {
	return max(0, 2*presets[c.Detection].byGossip-byGossip)
}

// detected is byGossip with the cluster's preset.
func (c *Cluster) detected() time.Duration { return byGossip + c.slowerGossip() }

// regrouped is regroupWithin with the cluster's preset.
func (c *Cluster) regrouped() time.Duration { return regroupWithin + c.slowerGossip() }
