package decide

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// History records, for each Service IP, the nodes that may have connections to it. Each node builds
// its own History from the moves that it observes. The zero value is empty.
type History map[netip.Addr]Holders

// Holders lists the nodes that may have connections to one Service IP.
type Holders struct {
	Serving []string             // sorted
	Owner   string               // in layer 2 mode; empty after Restore
	Moved   time.Time            // when the receivers last changed, or were first seen; zero after Restore
	Former  map[string]time.Time // nodes that linger (drain connections), each with its deadline

	// Suspended contains the nodes that would linger, but have become unreachable. No packets are
	// relayed to them. A node that was only paused still has its connections when it resumes.
	Suspended map[string]time.Time

	// Retained lists the nodes that have left Serving while this node isUnplugged, sorted. They stay in
	// the relay chain, because they may only have been unreachable from here.
	Retained []string

	// Restarting are the nodes that have left Serving because their announcer restarts, each with
	// the time until which the BGP routers keep its routes.
	Restarting map[string]time.Time

	Task Task // of this node's tcx program

	// PuntsFrom is set while this node drains connections that it has not noted. If the IP returns
	// before that time, the node does not punt packets.
	PuntsFrom time.Time
}

func (h Holders) includes(node string) bool {
	_, former := h.Former[node]
	_, suspended := h.Suspended[node]
	return former || suspended || h.receives(node)
}

// allSuspended reports whether no node serves or drains the IP, and only unreachable nodes, which
// may resume, could still have connections.
func (h Holders) allSuspended() bool {
	return len(h.Suspended) > 0 && len(h.Serving)+len(h.Former)+len(h.Retained) == 0
}

// Step returns the History that results from applying p at now, and does not modify h. silent names
// the nodes from Unwatched that do not reply to pings. A node's role for an IP changes as follows,
// where a former node is one that drains its connections:
//
//	role                 when                                           next role
//	any                  the plan lets the node serve the IP            serving
//	serving              it stops serving because it is unreachable     suspended
//	serving              it stops serving for any other reason          former
//	former               it is not a member, and is unreachable         suspended
//	suspended            its announcer is active again                  former
//	former, suspended    linger has passed, or its interface is down    removed
//
// A ping reply does not end a suspension. A node that has rebooted replies before it has its
// nftables rules, and would reset the connections of the nodes after it in the relay chain.
//
// An unplugged node reaches no other node, and a BGP router sends it packets again before the gossip
// has recovered. So it ignores silent, and lists the nodes that stop serving in Retained too.
func (h History) Step(now time.Time, p Plan, silent map[string]bool) History {
	members, active, died := memberNames(p.snapshot), activeNames(p.snapshot), unreachableNodes(p.snapshot)
	restarts := restartTimes(p.snapshot)
	unplugged := isUnplugged(p.snapshot)
	if unplugged {
		silent = nil
	}
	next := make(History, len(h))
	for _, a := range p.addresses {
		end := now.Add(a.Linger)
		before := h[a.Address]
		holders := Holders{Serving: a.Serving, Owner: a.Owner, Moved: before.Moved, Restarting: before.nextRestarting(now, a, restarts)}
		if before.Moved.IsZero() || !before.sameReceivers(holders) {
			holders.Moved = now
		}
		keep := func(node string, until time.Time, suspend bool) {
			until = Earliest(until, end) // linger may have been shortened
			switch {
			case containsSorted(a.Serving, node), !until.After(now), a.Behind[node] == plan.LinkDown:
			case suspend, !members[node] && silent[node]:
				holders.Suspended = withNode(holders.Suspended, node, until)
			default:
				holders.Former = withNode(holders.Former, node, until)
			}
		}
		for node := range difference(before.Serving, a.Serving) {
			keep(node, end, died[node])
		}
		for node, until := range before.Former {
			keep(node, until, false)
		}
		for node, until := range before.Suspended {
			keep(node, until, !active[node])
		}
		if unplugged {
			holders.Retained = withNodes(before.Retained, difference(before.Serving, a.Serving))
		}
		holders.PuntsFrom = nextPuntsFrom(now, p.snapshot.Node, before, holders)
		holders.Task = p.nextTask(now, a, before, holders)
		if len(holders.Serving)+len(holders.Former)+len(holders.Suspended)+len(holders.Retained) > 0 {
			next[a.Address] = holders
		}
	}
	return next
}

// withNode sets nodes[node] to until and returns the map, which it allocates if it is nil.
func withNode(nodes map[string]time.Time, node string, until time.Time) map[string]time.Time {
	if nodes == nil {
		nodes = map[string]time.Time{}
	}
	nodes[node] = until
	return nodes
}

// Next returns the earliest time at which a node's connection draining ends, or its BGP routes
// expire during a graceful restart. It returns zero if there is no such node.
func (h History) Next() (first time.Time) {
	for _, holders := range h {
		if holders.hasDeadline() {
			first = Earliest(first, holders.next())
		}
	}
	return first
}

// hasDeadline reports whether next would return a time. Few Service IPs have one, and this check is
// much cheaper.
func (h Holders) hasDeadline() bool { return len(h.Former)+len(h.Restarting) > 0 }

func (h Holders) next() (first time.Time) {
	for _, deadlines := range []map[string]time.Time{h.Former, h.Restarting} {
		for _, until := range deadlines {
			first = Earliest(first, until)
		}
	}
	return first
}

// Unwatched returns the nodes that are draining connections but are not gossip members, each with
// the IP to ping. The IP is invalid if the Node has none. A node keeps serving its connections
// without an announcer, whether the announcer has stopped or crashed. An unplugged node pings none.
func (h History) Unwatched(s plan.Snapshot) map[string]netip.Addr {
	if isUnplugged(s) {
		return nil
	}
	members, out := memberNames(s), map[string]netip.Addr{}
	for _, holders := range h {
		for node := range holders.Former {
			if !members[node] {
				out[node] = netip.Addr{}
			}
		}
	}
	for node := range out {
		out[node] = pingAddress(s, node)
	}
	return out
}

// pingAddress returns the IP at which to ping node, or an invalid address if its Node has none.
func pingAddress(s plan.Snapshot, node string) netip.Addr {
	for _, n := range s.Nodes {
		if n.Name == node && len(n.Addresses) > 0 {
			return n.Addresses[0]
		}
	}
	return netip.Addr{}
}

// Restore rebuilds the History of a previous process from the entries that it has left in the
// kernel. It reads only their Address, Served, First, Next and Former, and only Address and Until
// of each Former.
func Restore(s plan.Snapshot, left []Entry) History {
	names := map[netip.Addr]string{}
	for _, n := range s.Nodes {
		for _, address := range n.Addresses {
			names[address] = n.Name
		}
	}
	h := History{}
	for _, e := range left {
		holders := Holders{Serving: []string{names[e.First], names[e.Next]}, Former: map[string]time.Time{}}
		if e.Served {
			holders.Serving = append(holders.Serving, s.Node)
		}
		for _, former := range e.Former {
			holders.Former[names[former.Address]] = former.Until
		}
		delete(holders.Former, "")
		holders.Serving = slices.DeleteFunc(holders.Serving, func(node string) bool { return node == "" || !holders.Former[node].IsZero() })
		slices.Sort(holders.Serving)
		holders.Serving = slices.Compact(holders.Serving)
		h[e.Address] = holders
	}
	return h
}

func memberNames(s plan.Snapshot) map[string]bool {
	out := make(map[string]bool, len(s.Members))
	for i := range s.Members {
		out[s.Members[i].Name] = true
	}
	return out
}

// activeNames returns the members whose announcer runs and takes part in the plan.
func activeNames(s plan.Snapshot) map[string]bool {
	out := make(map[string]bool, len(s.Members))
	for i := range s.Members {
		m := &s.Members[i]
		out[m.Name] = !m.Passive && !m.Away
	}
	return out
}

// unreachableNodes returns the former members whose host has stopped replying to pings.
func unreachableNodes(s plan.Snapshot) map[string]bool {
	out := map[string]bool{}
	for _, a := range s.Absent {
		out[a.Name] = a.Cause == plan.CauseMachineSilent
	}
	return out
}

// Earliest returns the earlier of two deadlines. A zero time is no deadline.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
