package simulator

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// TestRandomBGPFaults is like TestRandomFaults, for clusters with BGP.
func TestRandomBGPFaults(t *testing.T) {
	generator{
		fixedSeeds: []uint64{1, 10, 127}, // the second one also uses layer 2
		soak:       20 * time.Minute, layout: drawRoutedLayout, faults: layout.routedFaults,
	}.run(t)
}

// drawRoutedLayout returns a cluster with BGP. One in four also uses layer 2.
func drawRoutedLayout(r *rand.Rand) layout {
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	l := layout{
		seed: r.Uint64(), losing: [...]float64{0, 0, 0.01, 0.05}[r.IntN(4)], workers: 2 + r.IntN(4), protocols: onlyBGP,
		gateway: true, ipv6: oneIn(4), secondLink: oneIn(4), majority: oneIn(4), noStandIns: oneIn(5), drainOnCordon: oneIn(3),
	}
	if oneIn(4) {
		l.workers, l.controlPlanes = 2+r.IntN(2), 3
	}
	if oneIn(6) {
		l.detection = config.Rapid
	}
	if oneIn(4) {
		l.protocols = layer2AndBGP
	}
	return l
}

// routedFaults returns the faults that can hit a cluster with BGP.
func (l layout) routedFaults() faultSet {
	set := l.layer2Faults()
	set.ofCluster = append(set.ofCluster, choice[clusterFault]{"routerRestart", 2, routerRestart})
	return set
}

// drawDrain returns the indices of the nodes to drain throughout e. With only BGP a drain is no fault,
// so every other episode gets one, unless it has a drain already.
func (c *cluster) drawDrain(r *rand.Rand, e episode) []int {
	drains := slices.ContainsFunc(e.spans, func(s span) bool { return s.kind == checker.Drain })
	if c.protocols != onlyBGP || drains || r.IntN(2) == 0 {
		return nil
	}
	return []int{r.IntN(c.workers)}
}
