package selfstate

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Returning members are new processes, unless the step sets merges.
func TestStaleness(t *testing.T) {
	type step struct {
		second int
		nodes  string
		merges bool
		stale  bool
	}
	for what, steps := range map[string][]step{
		"one of five loses it":  {{0, "yyyyy", false, false}, {60, "nyyyy", false, false}, {84, "nyyyy", false, false}, {85, "nyyyy", false, true}, {86, "yyyyy", false, false}},
		"three of five lose it": {{0, "nnnyy", false, false}, {3600, "nnnyy", false, false}},
		"one of two loses it":   {{0, "ny", false, false}, {3600, "ny", false, false}},
		"it is the last one back after an outage": {
			{0, "nnn", false, false}, {600, "nyy", false, false}, {629, "nyy", false, false}, {630, "nyy", false, true},
		},
		// If it were stale, it would stand in for the nodes that are standing in for it.
		"gossip and API server are behind one dead switch": {{0, "naa", false, false}, {3600, "naa", false, false}},
		"another member dies while it is stale":            {{0, "nyy", false, false}, {30, "nyy", false, true}, {40, "ny-", false, true}, {50, "nn-", false, true}},
		"it rejoins a majority, one after the other":       {{0, "n--", false, false}, {11, "ny-", true, false}, {12, "nyy", true, true}, {60, "nyy", false, true}},
		"it rejoins a majority that has none either":       {{0, "n--", false, false}, {60, "nnn", true, false}, {71, "nyy", false, false}},
		"the outage ends just after it has rejoined":       {{0, "n--", false, false}, {60, "nnn", true, false}, {63, "nyy", false, false}},
		"it rejoins the only other after a short cut":      {{0, "n-", false, false}, {10, "ny", true, false}, {60, "ny", false, false}},
		"it rejoins the only other after a long cut":       {{0, "n-", false, false}, {60, "ny", true, true}},
		"the others reboot, and bring the API server back": {{0, "n--", false, false}, {60, "nyy", false, false}},
		"all lose it just after it has rejoined":           {{0, "y--", false, false}, {1, "yyy", true, false}, {10, "nyy", false, false}},
		"it rejoins those that it took for dead":           {{0, "nxx", false, false}, {10, "nyy", true, true}},
		"it is cut off for a moment as an outage ends":     {{0, "nnn", false, false}, {10, "n--", false, false}, {14, "nyy", true, false}},
		"it rejoins, catches up, and all lose it again":    {{0, "n--", false, false}, {60, "n--", false, false}, {61, "yyy", true, false}, {67, "nyy", false, false}},
		"a third member rejoins it":                        {{0, "ny-", false, false}, {60, "nyy", true, false}},
	} {
		n := newNode(t, "yy", nil)
		n.after(0)
		for _, s := range steps {
			returns := n.Cluster.Returns
			n.now, n.Cluster, n.APILostAt = noon.Add(time.Duration(s.second)*sec), clusterOf(s.nodes), time.Time{}
			for i := range n.Cluster.Members {
				n.Cluster.Members[i].Passive = true
			}
			if n.Cluster.Returns = returns; s.merges {
				n.Cluster.Returns++
			}
			if s.nodes[0] == 'n' {
				n.APILostAt = n.now.Add(-plan.NoAPIAfter)
			}
			if got := n.after(0).Stale; got != s.stale {
				t.Errorf("%s: after %d s with %s it is stale: %t", what, s.second, s.nodes, got)
			}
		}
	}
}
