package selfstate

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The first announcers to start wait for the nodes whose announcers have not started yet. Otherwise
// they would take all IPs, and reset the connections through those nodes. The failure detector
// cannot treat such a node as held, because it has never seen the node's announcer.

const (
	// newNodeGrace is how long the first announcer that ever runs on a node waits for the others,
	// whose pods are being created.
	newNodeGrace = 20 * time.Second

	// restartGrace is how long a later announcer waits, provided that it finds another announcer.
	// Otherwise it is most likely the cluster's only survivor.
	restartGrace = 5 * time.Second
)

// Condition is a Service's Announced condition. The zero value means that the Service has none.
type Condition struct {
	Status, Message string
	ServedSince     time.Time // see config.ServedSince; zero unless the Status is True
}

// unwritten reports whether no announcer has set the condition: it is missing, or the controller has
// set it to Unknown. An announcer's Unknown still names the last owners.
func (c Condition) unwritten() bool {
	return c.Status == "" || (c.Status == "Unknown" && len(condition.OwnersIn(c.Message)) == 0)
}

// startupGrace is the period after startup in which this node waits for other nodes' announcers to
// start.
type startupGrace struct {
	newNode bool      // no announcer has run on this node before
	began   time.Time // the time of the first step; zero before it
	nodes   []string  // the nodes that are still awaited; empty once the period is over
	resumes bool      // the other members have awaited this node
}

// deadline returns when this node stops waiting for other announcers to start, or zero if it is not
// waiting.
func (g *startupGrace) deadline() time.Time {
	switch {
	case len(g.nodes) == 0:
		return time.Time{}
	case g.newNode:
		return g.began.Add(newNodeGrace)
	}
	return g.began.Add(restartGrace)
}

// updateStartupGrace maintains the list of nodes whose announcers this node waits for at startup.
// The first step fills the list. Later steps remove announcers that have appeared, and clear the
// list on timeout.
func (s *step) updateStartupGrace() {
	a := &s.startup
	if s.self.Phase == Syncing && s.Announced != nil {
		a.began = s.now
		a.nodes = s.toAwait()
		a.resumes = a.newNode && s.wasAwaited()
	}
	if len(a.nodes) > 0 {
		met := s.knownNodes()
		a.nodes = slices.DeleteFunc(a.nodes, func(node string) bool { return met[node] })
	}
	metNobody := len(s.Cluster.Members) == 1 && s.lasted(a.began, FirstContactTimeout)
	lastSurvivor := !a.newNode && metNobody
	if s.lasted(a.deadline(), 0) || lastSurvivor {
		a.nodes = nil
	}
}

// kubeletsToProbe returns the nodes whose announcers have not started yet, and which keep their IPs
// as long as their kubelet responds. A node whose kubelet has failed is not probed again, because
// its IPs have moved. It returns nil if stand-ins are disabled, or the network drops their replies.
func (s *step) kubeletsToProbe() []string {
	dropped := func(m plan.Member) bool {
		return slices.ContainsFunc(m.Links, func(l plan.Link) bool { return l.NoStandIn })
	}
	if s.Cluster.Config.Membership.StandIn == 0 || slices.ContainsFunc(s.Cluster.Members, dropped) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.startup.nodes), func(node string) bool { return s.Kubelets != nil && s.Kubelets[node] == nil })
}

// kubeletsProbed reports whether the kubelet of every node that this node waits for at startup has
// been probed once.
func (s *step) kubeletsProbed() bool { return s.Kubelets != nil || len(s.kubeletsToProbe()) == 0 }

// awaited returns placeholder members for the nodes whose announcers have not started yet. A
// placeholder has an interface only if the node's kubelet responds.
func (s *step) awaited() (out []plan.Member) {
	for _, node := range s.startup.nodes {
		out = append(out, plan.Member{Name: node, Links: s.Kubelets[node]})
	}
	return out
}

// resumed reports whether this node kept its IPs while it had no announcer, before this process
// started.
func (s *step) resumed() bool {
	wasHeld := s.Cluster.Arrival.Resumed && !s.heldInVain
	return wasHeld || s.startup.resumes
}

// toAwait returns the other Ready Nodes that should run an announcer and may be receiving client
// traffic, so that this node waits for them at startup. These are the owners named in Announced
// conditions, or all such Nodes if an allocated Service has no condition yet.
func (s *step) toAwait() (out []string) {
	w := &s.Cluster
	owners := map[string]bool{}
	all := false
	for i := range w.Services {
		svc := &w.Services[i]
		c := s.Announced(svc.Namespace + "/" + svc.Name)
		if svc.Allocated && c.unwritten() {
			all = true
		}
		for _, report := range condition.OwnersIn(c.Message) {
			owners[report.Owner] = true
		}
	}
	expected := setOf(w.Missing())
	for i := range w.Members {
		expected[w.Members[i].Name] = true // updateStartupGrace then drops all but the passive ones
	}
	for _, n := range w.Nodes {
		mayHaveClients := all || owners[n.Name]
		mayServe := n.Ready && mayHaveClients
		isExpected := expected[n.Name] && n.Name != w.Node
		if mayServe && isExpected {
			out = append(out, n.Name)
		}
	}
	return out
}

// wasAwaited reports whether this node may already be serving a Service that has no Announced
// condition yet, as the IP's home or through local endpoints. It must then skip the hold-down
// (settling), or it would lose those clients.
func (s *step) wasAwaited() bool {
	node := s.Cluster.Node
	return slices.ContainsFunc(s.Cluster.Services, func(svc plan.Service) bool {
		isHome := slices.ContainsFunc(svc.Homes, func(h config.Home) bool { return h.Node == node })
		placedLocal := svc.Local && len(svc.Homes) > 0
		servesLocal := placedLocal && slices.Contains(svc.Endpoints.Ready, node)
		here := isHome || servesLocal
		return here && s.Announced(svc.Namespace+"/"+svc.Name).unwritten()
	})
}

// knownNodes returns the set of nodes that this node need not wait for at startup, because their
// announcer is active or has left.
func (s *step) knownNodes() map[string]bool {
	met := plan.MemberNames(s.Cluster.Members, func(m *plan.Member) bool { return !m.Passive })
	for _, node := range s.Cluster.Left {
		met[node] = true
	}
	return met
}
