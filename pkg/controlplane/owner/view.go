package owner

import (
	"slices"
	"time"
)

// View is one host's view of the other control-plane hosts.
type View struct {
	Others   []Machine
	Nodes    int  // number of control-plane Nodes; 0 if unknown
	Isolated bool // this host receives no gossip
	Complete bool // the Nodes are known, and all have joined the gossip

	// LastTerm is the highest term that another host has, or had a moment ago.
	LastTerm uint32
}

// Term returns the highest election term among the other hosts, or 0 if none of them has the VIP.
func (v View) Term() (term uint32) {
	for _, m := range v.Others {
		term = max(term, m.Term)
	}
	return term
}

// Leads reports whether self has the VIP and no other host has a higher term. A superseded host
// keeps its term and the VIP while it yields, which takes 2 s if it cannot receive its successor's
// announcement.
func (v View) Leads(self Machine) bool { return self.Term > 0 && self.Term >= v.Term() }

// normalized returns self and the other hosts in a form in which their ranks can be compared: if
// any candidate runs a release without Details, all hosts' Details are stripped.
func (v View) normalized(self Machine) (Machine, []Machine) {
	all := withCommonDetails(append([]Machine{self}, v.Others...))
	return all[0], all[1:]
}

// HasSuccessor reports whether another host could take the VIP over from self. A cordoned host
// counts, because it stops leaving when no other host can serve.
func (v View) HasSuccessor(self Machine) bool {
	v.Others = slices.Clone(v.Others)
	for i, m := range v.Others {
		v.Others[i].Leaving = m.Leaving && !m.Cordoned
	}
	_, others := v.normalized(self)
	return slices.ContainsFunc(others, Machine.canTake)
}

// HasUncordonedMachine reports whether another host that is not cordoned could serve the VIP at
// least as well as self.
func (v View) HasUncordonedMachine(self Machine) bool {
	self.Leaving = false
	self, others := v.normalized(self)
	return slices.ContainsFunc(others, func(m Machine) bool {
		available := m.canTake() || m.Term > 0 && !m.Passive && !m.Leaving
		return available && !m.Cordoned && m.fitness().compare(self.fitness()) >= 0
	})
}

// Advertises reports whether self should advertise the VIP by BGP even if it is not the elected
// owner. It should while it is ready and not leaving, unless its extra port is closed and a
// directly reachable host has all ports open.
func (v View) Advertises(self Machine) bool {
	return self.Ready && !self.Leaving && !slices.ContainsFunc(v.Others, func(m Machine) bool {
		return m.canTake() && slices.Contains(m.Reach[:], Direct) && m.Health.Worst > self.Health.Best
	})
}

// Minority reports whether the live gossip members, including this host, make up at most half of
// the control-plane Nodes. It returns false if the Nodes are unknown.
func (v View) Minority() bool { return 2*(len(v.Others)+1) <= v.Nodes }

// InDoubt reports whether a host on the other side of a network partition may have the VIP: no
// other visible host has it, and this host is isolated or in a minority.
func (v View) InDoubt() bool { return v.Term() == 0 && (v.Isolated || v.Minority()) }

// joinTimeout is how long a new process waits to find other hosts before it acts alone.
const joinTimeout = 500 * time.Millisecond

// Searches reports whether a process that has been running for age should keep looking for a host
// that already has the VIP, rather than take the VIP itself. stall is how long such a host may
// respond to neither gossip nor probes although it is alive. The search finishes early once that
// host is found or every host has reported its state.
func (v View) Searches(age, stall time.Duration) bool {
	allReported := v.Complete && !slices.ContainsFunc(v.Others, func(m Machine) bool { return !m.Known })
	stillJoining := len(v.Others) == 0 && age < joinTimeout
	ownerMayBeStalled := v.LastTerm == 0 && !allReported && age < stall
	return stillJoining || ownerMayBeStalled
}

// MustProbe reports whether the elected host must send an ARP or NDP probe for the VIP, and leave
// the VIP to any host that replies. The argument is true if this host already announces the VIP. In
// that case, or when it succeeds a known active host, it needs to probe only if v.InDoubt.
func (v View) MustProbe(announcing bool) bool { return v.InDoubt() || !announcing && v.LastTerm == 0 }

// Answer describes a reply to an ARP or NDP probe for the VIP.
type Answer struct {
	Member bool  // the replying MAC belongs to a current or former gossip member
	Check  Check // the result of connecting to the VIP
	Forced bool  // --take-over-silent: no majority is needed to ignore the reply
}

// Overrules reports whether the elected host should take the VIP although its ARP or NDP probe got
// the reply a. This is needed because a switch with ARP suppression keeps replying for a dead
// owner. The VIP must respond to neither TCP nor ping. In addition, the MAC must be a known
// member's, this host must be in a majority, or the user must have forced the takeover.
func (v View) Overrules(a Answer) bool {
	majority := len(v.Others) > 0 && !v.Minority() && !v.Isolated
	return a.Check >= Silent && (a.Member || a.Forced || majority)
}

// NextTerm returns the election term for this host if it takes the VIP now, which is normally above
// the previous owner's. A host that may be partitioned from the active host gets the lowest term,
// 1, so that it does not displace that host when the partition heals.
func (v View) NextTerm() uint32 {
	if v.InDoubt() {
		return 1
	}
	return max(v.LastTerm, 1) + 1
}
