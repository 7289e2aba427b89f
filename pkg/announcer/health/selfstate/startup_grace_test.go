package selfstate

import (
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// coldStart returns n0 in a cluster in which n1 and n2 are Ready and have no announcer yet.
func coldStart(t *testing.T, h settling.History, c Condition) *node {
	n := newNode(t, "y--", h)
	n.Cluster.Services, n.Cluster.Config.Membership.StandIn = []plan.Service{{Allocated: true}}, time.Minute
	n.Announced = func(string) Condition { return c }
	return n
}

func meets(name string, passive bool) func(*node) {
	return func(n *node) {
		n.Cluster.Members = append(n.Cluster.Members, plan.Member{Name: name, Passive: passive})
	}
}

// A plus marks a node that keeps serving its IPs, instead of only remaining their home.
func TestWhoIsAwaited(t *testing.T) {
	byN1 := func(string) Condition {
		return Condition{Status: "True", Message: "announcing 192.0.2.100 from n1, eth0"}
	}
	nothing := func(*node) {}
	for name, c := range map[string]struct {
		history       settling.History
		before, after func(*node) // run before and after the first step
		at            time.Duration
		want          string
	}{
		"the first of all":       {nil, nothing, nothing, newNodeGrace - 1, "n1+ n2+"},
		"the wait is over":       {nil, nothing, nothing, newNodeGrace, ""},
		"one has arrived":        {nil, nothing, meets("n1", false), sec, "n2+"},
		"one has not synced":     {nil, nothing, meets("n1", true), sec, "n1+ n2+"},
		"a host dies":            {nil, nothing, func(n *node) { delete(n.Kubelets, "n1") }, 2 * sec, "n1 n2+"},
		"a Node is not Ready":    {nil, func(n *node) { n.Cluster.Nodes[1].Ready = false }, nothing, 2 * sec, "n2+"},
		"a Node expects none":    {nil, func(n *node) { n.Cluster.Nodes[1].Deleting = true }, nothing, 2 * sec, "n2+"},
		"stand-ins are off":      {nil, func(n *node) { n.Cluster.Config.Membership.StandIn = 0 }, nothing, 2 * sec, "n1 n2"},
		"only one has addresses": {nil, func(n *node) { n.Announced = byN1 }, nothing, 2 * sec, "n1+"},
		"an observer":            {nil, func(n *node) { n.Announced = nil }, nothing, 2 * sec, ""},
		"a restart among others": {crashed, meets("n1", false), nothing, restartGrace - 1, "n2+"},
		"which waits less long":  {crashed, meets("n1", false), nothing, restartGrace, ""},
		"a restart alone":        {crashed, nothing, nothing, FirstContactTimeout, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := coldStart(t, c.history, Condition{})
			c.before(n)
			if state := n.after(0); len(state.KubeletsToProbe) > 0 {
				if state.Phase != Awaiting {
					t.Errorf("it is %s before it has probed the kubelets", state.Phase)
				}
				n.Kubelets = map[string][]plan.Link{}
				for _, name := range state.KubeletsToProbe {
					n.Kubelets[name] = []plan.Link{{}}
				}
			}
			c.after(n)
			n.after(c.at)
			state := n.after(0)
			var got, alive []string
			for _, m := range state.Snapshot.Awaited {
				if got = append(got, m.Name+strings.Repeat("+", len(m.Links))); m.Links != nil {
					alive = append(alive, m.Name)
				}
			}
			if state.Phase != Serving || strings.Join(got, " ") != c.want || strings.Join(state.KubeletsToProbe, " ") != strings.Join(alive, " ") {
				t.Errorf("it is %s, awaits %v and asks %v; want %q", state.Phase, got, state.KubeletsToProbe, c.want)
			}
		})
	}
}

func TestAwaitedNodeNeedNotSettle(t *testing.T) {
	for _, c := range []struct {
		home, status string
		history      settling.History
		want         string
	}{{"n0", "", nil, "Serving"}, {"n1", "", nil, "Serving Settling"}, {"n0", "True", nil, "Serving Settling"}, {"n0", "", crashed, "Serving Settling"}} {
		n := coldStart(t, c.history, Condition{Status: c.status})
		n.Cluster.Members, n.Cluster.Arrival.Preceded = clusterOf("yyy").Members, true
		n.Cluster.Services[0].Homes = config.Homes{{Node: c.home}}
		n.publishes(0, c.want)
	}
}

// Only the controller's Unknown means that no announcer has run, so that the node may have clients.
func TestUnknownFromAnotherAnnouncerSkipsNoHoldDown(t *testing.T) {
	for message, want := range map[string]string{
		"no announcer has been ready for a minute":                          "Serving",
		"the announcer on n0 is down; announcing 192.0.2.100 from n0, eth0": "Serving Settling",
	} {
		n := coldStart(t, nil, Condition{Status: "Unknown", Message: message})
		n.Cluster.Members, n.Cluster.Arrival.Preceded = clusterOf("yyy").Members, true
		n.Cluster.Services[0].Homes = config.Homes{{Node: "n0"}}
		n.publishes(0, want)
	}
}
