package decide

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// DeadRound is how often DeadNodes wants a Step while it watches a node. An endpoint that
// answers again is used within two rounds.
const DeadRound = 400 * time.Millisecond

const (
	// resetAfter spares established connections in a pause of their pod's machine.
	resetAfter = 10 * time.Second

	// An endpoint that has answered is asked again after askAgainAfter. The node is avoided
	// again if none has answered for answerLasts.
	askAgainAfter = 2 * time.Second
	answerLasts   = 4 * time.Second

	// staleFor is how long kube-proxy may use endpoints that are not ready, because its
	// watch led to the dead machine.
	staleFor = 2 * time.Minute

	// gatewayHeardFor lets one echo reply get lost.
	gatewayHeardFor = 5 * DeadRound / 2

	askAtOnce = 4 // endpoints of a node, or gateways
)

// DeadState says what the table does about a node that is gone. Changing one is an API change.
type DeadState string

// The states.
const (
	Unsure    DeadState = "Unsure"    // new connections avoid it, but this node may be the one that is cut off
	Avoided   DeadState = "Avoided"   // new connections avoid it, and the time until their reset counts for the others
	Reset     DeadState = "Reset"     // new connections avoid it, and the others have been reset
	Answering DeadState = "Answering" // one of its endpoints answers, so all get their packets
	Over      DeadState = "Over"      // Kubernetes took its endpoints out long ago
)

// forgets spares all that may survive if the fault is here, such as a switch's reboot.
func (s DeadState) forgets() Flows {
	switch s {
	case Avoided:
		return UDPFlows
	case Reset:
		return AllFlows
	}
	return UnansweredFlows
}

// deadFacts are what one step shows of a node that is gone.
type deadFacts struct {
	answered  bool // one of its endpoints has, since the last step
	ready     bool // a slice has a ready endpoint on it
	connected bool // this node has carrier, and hears its gateway or a third member
	inState   time.Duration
}

// deadTable has the changes of state. The first row that fits applies. An empty from is any state.
var deadTable = []struct {
	from DeadState
	when func(deadFacts) bool
	to   DeadState
}{
	{"", func(f deadFacts) bool { return f.answered }, Answering},
	{"", func(f deadFacts) bool { return !f.ready && f.inState >= staleFor }, Over},
	{Answering, func(f deadFacts) bool { return f.inState >= answerLasts }, Unsure},
	{Unsure, func(f deadFacts) bool { return f.connected }, Avoided},
	{Avoided, func(f deadFacts) bool { return !f.connected }, Unsure},
	{Avoided, func(f deadFacts) bool { return f.inState >= resetAfter }, Reset},
}

// DeadNodes follows the nodes that are gone. Its zero value knows of none.
type DeadNodes struct {
	nodes        map[string]*deadNode
	stepped      time.Time
	gatewayHeard time.Time
}

type deadNode struct {
	state    DeadState
	inState  time.Duration
	answerer netip.Addr // the endpoint that answered last
	asked    int        // how many endpoints, so that all get their turn
}

// Sight is what a node knows at one step.
type Sight struct {
	Snapshot plan.Snapshot
	Gone     map[string]bool
	Backends plan.Backends       // of those nodes
	Answered map[netip.Addr]bool // of those that the last step wanted asked
}

// Avoidance is the outcome of a step.
type Avoidance struct {
	Targets []Target         // sorted
	Ask     []netip.AddrPort // by a TCP connection, or with port 0 by an echo request
	Nodes   []DeadNode       // sorted by name; without those that are Over
}

// DeadNode is what the table does about one node.
type DeadNode struct {
	Name     string
	State    DeadState
	Services map[string]Outcome // those with a ready endpoint on it
}

// Step takes in what is known now. A stall of this process counts as two rounds at most, so
// a machine that was paused itself resets nothing when it resumes.
func (d *DeadNodes) Step(now time.Time, in Sight) Avoidance {
	passed := min(now.Sub(d.stepped), 2*DeadRound)
	connected, gateways := d.connected(now, in)
	before := d.nodes
	d.nodes, d.stepped = map[string]*deadNode{}, now
	var out Avoidance
	for _, name := range slices.Sorted(maps.Keys(in.Gone)) {
		n := before[name]
		if n == nil {
			n = &deadNode{state: Unsure}
		} else {
			n.inState += passed
		}
		if d.nodes[name] = n; n.state != Over {
			n.follow(surveyNode(name, in), in.Answered, connected, &out)
		}
		if n.state == Unsure || n.state == Avoided {
			out.Ask, gateways = append(out.Ask, gateways...), nil
		}
	}
	slices.SortFunc(out.Targets, Target.Compare)
	out.Targets = slices.Compact(out.Targets)
	return out
}

// follow moves a node to its next state, and adds what that means to out.
func (n *deadNode) follow(s nodeSurvey, answered map[netip.Addr]bool, connected bool, out *Avoidance) {
	f := deadFacts{ready: len(s.services) > 0, connected: connected, inState: n.inState}
	for _, e := range s.askable {
		if answered[e.Addr()] {
			f.answered, n.answerer = true, e.Addr()
		}
	}
	for _, row := range deadTable {
		if (row.from == "" || row.from == n.state) && row.when(f) {
			n.state, n.inState = row.to, 0
			break
		}
	}
	if n.state == Over {
		return
	}
	out.Nodes = append(out.Nodes, DeadNode{s.name, n.state, s.services})
	out.Ask = append(out.Ask, n.questions(s.askable)...)
	if n.state == Answering {
		for service := range s.services {
			s.services[service] = EndpointAnswers
		}
		return
	}
	for _, t := range s.targets {
		t.Forget = n.state.forgets()
		out.Targets = append(out.Targets, t)
	}
}

// questions returns the endpoint that answered last, and the next few of all.
func (n *deadNode) questions(askable []netip.AddrPort) (out []netip.AddrPort) {
	if n.state == Answering && n.inState < askAgainAfter {
		return nil
	}
	for range min(askAtOnce, len(askable)) {
		out = append(out, askable[n.asked%len(askable)])
		n.asked++
	}
	if i := slices.IndexFunc(askable, func(e netip.AddrPort) bool { return e.Addr() == n.answerer }); i >= 0 && !slices.Contains(out, askable[i]) {
		out = append(out, askable[i])
	}
	return out
}

// connected tells whether this node has carrier, and hears a third member or its gateway.
// Without that the silence of another node may be a switch's reboot. It also returns the
// gateways to ask, if no member shows it.
func (d *DeadNodes) connected(now time.Time, in Sight) (bool, []netip.AddrPort) {
	s := in.Snapshot
	links := slices.DeleteFunc(slices.Clone(s.Links), func(l plan.Link) bool { return !l.NodeIP })
	if len(links) == 0 { // the Node's address is on a loopback
		links = slices.Clone(s.Links)
	}
	if links = slices.DeleteFunc(links, func(l plan.Link) bool { return !l.Up }); len(links) == 0 {
		return false, nil
	}
	third := func(m plan.Member) bool { return m.Name != s.Node && !m.Away && !in.Gone[m.Name] }
	if !s.Isolated && slices.ContainsFunc(s.Members, third) {
		return true, nil
	}
	gateways := gatewaysToAsk(links, in)
	if slices.ContainsFunc(gateways, func(g netip.AddrPort) bool { return in.Answered[g.Addr()] }) {
		d.gatewayHeard = now
	}
	return now.Sub(d.gatewayHeard) < gatewayHeardFor, gateways
}

// gatewaysToAsk returns the first next hops on some links. It leaves out nodes that are gone,
// which flannel's host-gw makes next hops too. An echo reply of such a node would count as an
// answer of its pods on the host's network.
func gatewaysToAsk(links []plan.Link, in Sight) (gateways []netip.AddrPort) {
	var gone []netip.Addr
	for _, n := range in.Snapshot.Nodes {
		if in.Gone[n.Name] {
			gone = append(gone, n.Addresses...)
		}
	}
	for _, hop := range in.Snapshot.NextHops {
		onLink := func(l plan.Link) bool { return holds(l, hop) && l.Address != hop }
		if len(gateways) < askAtOnce && !slices.Contains(gone, hop) && slices.ContainsFunc(links, onLink) {
			gateways = append(gateways, netip.AddrPortFrom(hop, 0))
		}
	}
	return gateways
}
