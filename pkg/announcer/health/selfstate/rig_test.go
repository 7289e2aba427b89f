package selfstate

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// crashed is the history of a node whose last announcer did not stop cleanly.
var crashed = settling.History{{At: noon.Add(-time.Hour), Kind: settling.Start}}

// clusterOf returns n0's snapshot. nodes has one letter per node: y reaches the API server, n does
// not, a has its announcer down, - is not a member, and x is neither a member nor Ready.
func clusterOf(nodes string) plan.Snapshot {
	s := plan.Snapshot{Node: "n0", Isolated: len(nodes) > 1 && !strings.ContainsAny(nodes[1:], "yn")}
	s.Config.Advertisements = []config.Advertisement{{}}
	for i, letter := range nodes {
		name := fmt.Sprint("n", i)
		s.Nodes = append(s.Nodes, plan.Node{Name: name, Ready: letter != 'x'})
		if letter != '-' && letter != 'x' {
			s.Members = append(s.Members, plan.Member{Name: name, Away: letter == 'a', Standing: plan.Standing{NoAPI: letter == 'n'}})
		}
	}
	return s
}

// node runs a State as the loop does.
type node struct {
	*State
	Inputs
	t         *testing.T
	now       time.Time
	pingsLost bool // no member answers its pings
}

func newNode(t *testing.T, nodes string, h settling.History) *node {
	n := &node{State: New(noon, h, settling.BootRecord{}), Inputs: Inputs{Cluster: clusterOf(nodes)}, t: t, now: noon}
	n.Cluster.Config.Membership.Settle = 30 * time.Second
	return n
}

// after runs a step now and at each deadline that the State returns, until d has passed.
func (n *node) after(d time.Duration) SelfState {
	for end := n.now.Add(d); ; n.now = n.self.Next {
		if !n.pingsLost {
			n.LastPingAnswered = n.now
		}
		if state := n.Step(n.now, n.Inputs); state.Next.IsZero() || state.Next.After(end) {
			n.now = end
			return state
		}
	}
}

// publishes advances the clock by d, and checks the state that the node then publishes.
func (n *node) publishes(d time.Duration, want string) {
	n.t.Helper()
	state := n.after(d)
	if got := describe(state); got != want {
		n.t.Errorf("after %s it says %q, want %q", n.now.Sub(noon), got, want)
	}
	if state.Snapshot.Self != state.Standing {
		n.t.Errorf("the election gets %+v, and the gossip %+v", state.Snapshot.Self, state.Standing)
	}
}

func describe(s SelfState) string {
	return strings.TrimSpace(s.Phase.String() + " " + words(s.Standing))
}

func words(s plan.Standing) string {
	out := []string{string(s.Unfit)}
	for word, is := range map[string]bool{"NoAPI": s.NoAPI, "Stale": s.Stale, "Settling": s.Settling, "Keeping": s.Keeping, "NoSession": s.NoSession, "Stranded": s.Stranded, "Booted": s.Booted} {
		if is {
			out = append(out, word)
		}
	}
	slices.Sort(out)
	return strings.TrimSpace(strings.Join(out, " "))
}
