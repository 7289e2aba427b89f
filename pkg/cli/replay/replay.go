// Package replay computes how IPs move while announcers restart, stall or fail, for simulate
// --trace. It runs the real election (package plan) and the real hold-down (package settling) on a
// simulated clock. It is pure, and replays a day in milliseconds. Start with Moves.
package replay

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Kind is the type of a failure.
type Kind string

// The types of failure.
const (
	Restart Kind = "restart" // the announcer crashes and is restarted
	Stall   Kind = "stall"   // the announcer hangs, and then resumes with its state intact
	Outage  Kind = "outage"  // the node is powered off or disconnected
)

// Event is one failure of an announcer or its node.
type Event struct {
	At       time.Duration // since the start of the trace
	Node     string
	Kind     Kind
	Duration time.Duration // the time until recovery; must be positive
}

// Trace describes a cluster and the failures that happen in it.
type Trace struct {
	Nodes     []string
	Addresses []netip.Addr
	Homes     config.Homes // the assigned nodes of the IPs that have one
	Events    []Event      // in any order

	// Detection is the time needed to detect a dead announcer. Sync is the duration of a new
	// announcer's initial sync.
	Detection, Sync time.Duration

	PingDetection time.Duration // the time needed to detect a dead node by pings
}

// Sync is the measured duration of a new announcer's initial sync.
const Sync = 500 * time.Millisecond

// DetectionTimes returns how long it takes to detect a dead announcer and a dead node with the
// preset d, in a cluster of a few nodes.
func DetectionTimes(d config.Detection) (announcer, machine time.Duration) {
	switch d {
	case config.Rapid:
		return 450 * time.Millisecond, 150 * time.Millisecond
	case config.VM:
		return 1600 * time.Millisecond, 1100 * time.Millisecond
	case config.LAN:
		return 5 * time.Second, 5 * time.Second
	case config.WAN:
		return 30 * time.Second, 30 * time.Second
	}
	return 800 * time.Millisecond, 250 * time.Millisecond
}

// Rule sets how long a node keeps its IPs while its announcer is down, and how long its hold-down
// lasts after it has lost them.
type Rule struct {
	Settle  time.Duration // membership.settle; zero means no hold-down
	StandIn time.Duration // membership.standIn; zero also models nodes that ignore pings
}

// Move is a change of the node that announces an IP.
type Move struct {
	At       time.Duration
	Address  netip.Addr
	From, To string // empty for no node
}

// Moves replays the failures in t with the timers in r, and returns the resulting IP moves in
// chronological order. At the start, all nodes are running and none is in hold-down.
func Moves(t Trace, r Rule) []Move {
	c := newCluster(t, r)
	var moves []Move
	owners := c.owners()
	for {
		at, ok := c.next()
		if !ok {
			return moves
		}
		after := c.owners()
		for i, address := range t.Addresses {
			if owners[i] != after[i] {
				moves = append(moves, Move{at, address, owners[i], after[i]})
			}
		}
		owners = after
		c.rehome(owners)
	}
}

// next advances the simulation to the next event or timer, and runs everything that is due then. It
// returns that time, or false if nothing is left.
func (c *cluster) next() (at time.Duration, ok bool) {
	at = math.MaxInt64
	if len(c.events) > 0 {
		at, ok = c.events[0].At, true
	}
	if len(c.due) > 0 {
		at, ok = min(at, c.due[0].at), true
	}
	for len(c.events) > 0 && c.events[0].At == at {
		e := c.events[0]
		c.events = c.events[1:]
		c.startFailure(e)
	}
	for len(c.due) > 0 && c.due[0].at == at {
		d := c.due[0]
		c.due = c.due[1:]
		d.do()
	}
	return at, ok
}

// cluster is the state of a replay.
type cluster struct {
	trace  Trace
	rule   Rule
	nodes  map[string]*node
	events []Event // pending events, sorted by time
	due    []timer // sorted by time, then in the order of scheduling

	snapshot      plan.Snapshot
	ownersByState map[string][]string // cached election results; see appendState for the key
	ordered       []*node             // in the order of trace.Nodes
	state         []byte              // the last key of ownersByState, kept to reuse its memory
}

// node is one announcer.
type node struct {
	downUntil time.Duration // when its current failure ends
	down      bool

	state    *settling.State
	history  settling.History
	deaths   int // how often the current process was declared dead
	settling bool
}

// timer is an action that is due at a simulated time.
type timer struct {
	at time.Duration
	do func()
}

// epoch is the simulated time at which a trace starts.
var epoch = time.Unix(0, 0)

func newCluster(t Trace, r Rule) *cluster {
	c := &cluster{trace: t, rule: r, nodes: map[string]*node{}, ownersByState: map[string][]string{}, snapshot: initialSnapshot(t)}
	for _, name := range t.Nodes {
		n := &node{state: settling.New(epoch, nil)}
		n.history = n.state.Step(epoch, settling.Inputs{}).History
		c.nodes[name] = n
		c.ordered = append(c.ordered, n)
	}
	c.events = slices.Clone(t.Events)
	slices.SortStableFunc(c.events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return c
}

// initialSnapshot returns the election input for the start of t, in which every node may announce
// every IP.
func initialSnapshot(t Trace) plan.Snapshot {
	link := []plan.Link{{Name: "eth0", Index: 2, Up: true, NodeIP: true, Default: true}}
	s := plan.Snapshot{Config: config.Config{
		Placement: config.PlaceSpread, Advertisements: []config.Advertisement{{Name: "all", Layer2: &config.Layer2{}}},
	}}
	for _, name := range t.Nodes {
		s.Nodes = append(s.Nodes, plan.Node{Name: name, Ready: true})
		s.Members = append(s.Members, plan.Member{Name: name, Links: link})
	}
	for _, address := range t.Addresses {
		s.Services = append(s.Services, plan.Service{
			Namespace: "replay", Name: address.String(), Allocated: true, Addresses: []netip.Addr{address},
			Endpoints: plan.Endpoints{Nodeless: true}, Homes: config.Homes{{Address: address, Node: t.Homes.Of(address)}},
		})
	}
	return s
}

// at schedules do to run at the simulated time when.
func (c *cluster) at(when time.Duration, do func()) {
	i, _ := slices.BinarySearchFunc(c.due, when+1, func(d timer, at time.Duration) int { return cmp.Compare(d.at, at) })
	c.due = slices.Insert(c.due, i, timer{when, do})
}

// startFailure takes a simulated node down for event e. If e lasts long enough for the node to lose
// its IPs, it schedules that loss and the node's return. It does nothing if the node is already
// down.
func (c *cluster) startFailure(e Event) {
	n := c.nodes[e.Node]
	if e.At < n.downUntil {
		return
	}
	n.downUntil = e.At + e.Duration
	noticed := e.At + c.trace.Detection
	if e.Kind == Restart {
		n.downUntil += c.trace.Sync
		noticed = min(noticed, e.At+e.Duration) // the new process gossips that it is passive
	}
	if e.Kind == Outage {
		noticed = e.At + c.trace.PingDetection
	} else {
		noticed += c.rule.StandIn
	}
	if noticed > n.downUntil {
		return // the node is back in time to keep its IPs
	}
	c.at(noticed, func() { n.down = true })
	c.at(n.downUntil, func() { c.endFailure(n, e.Kind) })
}

// rehome imitates the controller after a move: for each IP that has a home (assigned node), the
// current owner becomes the home. owners is in the order of trace.Addresses.
func (c *cluster) rehome(owners []string) {
	for i, owner := range owners {
		if home := &c.snapshot.Services[i].Homes[0]; home.Node != "" && owner != "" && home.Node != owner {
			home.Node = owner
			clear(c.ownersByState)
		}
	}
}

// endFailure returns n to the cluster after a failure in which it lost its IPs, and updates the
// hold-down of every node.
func (c *cluster) endFailure(n *node, kind Kind) {
	n.down = false
	n.deaths++
	if kind == Restart {
		n.state, n.deaths = settling.New(epoch.Add(n.downUntil), n.history), 0
	}
	c.settle(n, n.downUntil)
	for _, other := range c.ordered { // a hold-down's length depends on how many nodes are in one
		c.settle(other, n.downUntil)
	}
}

// settle advances the hold-down state machine of n to now, and schedules its next step. It does
// nothing if n is down.
func (c *cluster) settle(n *node, now time.Duration) {
	if n.down {
		return
	}
	f := settling.Inputs{Settle: c.rule.Settle, Preceded: true, Covered: c.rule.StandIn > 0, Deaths: n.deaths}
	for _, m := range c.ordered {
		if !m.down {
			f.Members++
		}
		if !m.down && m.settling {
			f.Settling++
		}
	}
	r := n.state.Step(epoch.Add(now), f)
	n.settling = r.Settling
	if r.History != nil {
		n.history = r.History
	}
	if next := r.Next.Sub(epoch); r.Wait > 0 {
		c.at(next, func() { c.settle(n, next) })
	}
}

// owners returns the node that currently announces each IP, in the order of trace.Addresses. The
// results are cached.
func (c *cluster) owners() []string {
	c.state = c.appendState(c.state[:0])
	if owners, ok := c.ownersByState[string(c.state)]; ok {
		return owners
	}
	s := c.snapshot
	s.Members = nil
	for _, m := range c.snapshot.Members {
		if n := c.nodes[m.Name]; !n.down {
			m.Settling = n.settling
			s.Members = append(s.Members, m)
		}
	}
	by := map[netip.Addr]string{}
	for _, v := range plan.Decide(s) {
		by[v.Address] = v.Owner
	}
	owners := make([]string, len(c.trace.Addresses))
	for i, address := range c.trace.Addresses {
		owners[i] = by[address]
	}
	c.ownersByState[string(c.state)] = owners
	return owners
}

// appendState appends one byte per node to b, for down, in hold-down or active. The result is the
// cache key for election results.
func (c *cluster) appendState(b []byte) []byte {
	for _, n := range c.ordered {
		switch {
		case n.down:
			b = append(b, '-')
		case n.settling:
			b = append(b, 's')
		default:
			b = append(b, '+')
		}
	}
	return b
}
