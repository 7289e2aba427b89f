package selfstate

import (
	"testing"
	"time"
)

// The node has had no carrier for 18 s. It meets the others before its watches have recovered.
func TestNodeThatRejoinsIsStaleOnlyIfItsAddressesWereTaken(t *testing.T) {
	for outcome, want := range map[Reclaim]bool{Reclaimed: false, NoReclaim: true} {
		n := newNode(t, "yyy", nil)
		n.after(0)
		n.Cluster, n.APILostAt, n.Reclaim = clusterOf("n--"), n.now, Reclaiming
		n.after(18 * time.Second)
		n.after(0)
		n.Cluster = clusterOf("nyy")
		n.Cluster.Returns++
		if n.after(200 * time.Millisecond).Stale {
			t.Error("it is stale while it probes for its addresses")
		}
		n.Reclaim = outcome
		if got := n.after(0).Stale; got != want {
			t.Errorf("with outcome %d it is stale: %t", outcome, got)
		}
		n.Reclaim = NoReclaim
		if got := n.after(5 * time.Second).Stale; got != want {
			t.Errorf("5 s after outcome %d it is stale: %t", outcome, got)
		}
		if !n.after(staleGrace).Stale {
			t.Error("it is not stale, though its API server stays away")
		}
	}
}
