// Package owner decides which host owns the control plane's virtual IP (VIP). From the state that
// the hosts gossip, it computes the owner, its term and the phase of a handover. It does no I/O and
// reads no clock. Start with owner.go; README.md has the rationale and the handover's state table.
//
// The active host is the one that has the VIP now, and all others are standby hosts. The owner is
// the host that Elect chooses. Unlike a Service IP, the VIP is sticky, because moving it breaks
// every connection to it.
package owner

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// Machine is the state that a live control-plane host gossips about itself. Changing a JSON name is
// an API change.
type Machine struct {
	Name    string `json:"name"`
	Passive bool   `json:"passive"` // not a candidate: starting, stepped down or unable to announce
	Ready   bool   `json:"ready"`   // its API server is ready
	Leaving bool   `json:"leaving"` // stopping, or cordoned with a successor available

	// Term is 0 unless the host has the VIP. Of two equally fit active hosts, the one with the
	// higher term keeps the VIP.
	Term uint32 `json:"term"`

	Details `json:"-"`
}

// Details is the part of a host's state that is gossiped separately, and may arrive later.
type Details struct {
	Known    bool // false if the host has sent no Details
	Cordoned bool
	Health   Health

	Reach [Families]Reach
	Check [Families]Check

	// CheckedTerm is the term of the active host that Check refers to.
	CheckedTerm uint32
}

// Families is the number of address families.
const Families = 2

// Family returns 0 for an IPv4 address and 1 for an IPv6 address. The result indexes the arrays in
// Details.
func Family(a netip.Addr) int {
	if a.Is4() {
		return 0
	}
	return 1
}

// Reach rates how well clients could reach a VIP on a host. Its numeric values are part of the
// gossip protocol.
type Reach uint8

// The values of Reach, from worst to best.
const (
	NoReach  Reach = iota // no interface, no route in the VIP's family, or cut off from its network
	Indirect              // the interface is outside the VIP's subnet or just came back, or BGP is down
	Direct                // an interface in the VIP's subnet, or an established BGP session
)

// rank is a host's score in the election. Ranks are compared lexicographically, and the highest
// wins.
type rank [6]int

const termInRank = 4 // the index of the term in a rank

func (r rank) compare(other rank) int { return slices.Compare(r[:], other[:]) }

// level returns the API server health by which m is ranked in the election: the best recent level
// if m has the VIP, and the worst recent level otherwise. The VIP therefore stays put when all API
// servers fail or recover at about the same time.
func (m Machine) level() Level {
	if m.Term > 0 {
		return m.Health.Best
	}
	return m.Health.Worst
}

func (m Machine) rank() rank {
	serves := 0
	if m.level() > Down && !m.Leaving {
		serves = 1
	}
	bestReach, allReach := max(m.Reach[0], m.Reach[1]), m.Reach[0]+m.Reach[1]
	return rank{serves, int(bestReach), int(m.level()), int(allReach), int(m.Term), int(m.Health.Now)}
}

// fitness returns m's election rank by health and reachability alone. It zeroes the tie-breakers,
// including the term that favours the host that has the VIP.
func (m Machine) fitness() (r rank) {
	full := m.rank()
	copy(r[:], full[:termInRank])
	return r
}

// canTake reports whether m is eligible to take over the VIP: it is neither passive nor leaving,
// and its API server is ready or has been consistently live.
func (m Machine) canTake() bool {
	return !m.Passive && !m.Leaving && (m.Health.Now >= Partial || m.Health.Worst >= Live)
}

// withoutDetails returns m as it ranks without Details: fully healthy if m is ready and not
// leaving, and down otherwise. Cordoned is preserved.
func (m Machine) withoutDetails() Machine {
	m.Details = Details{Cordoned: m.Cordoned}
	if m.Ready && !m.Leaving {
		m.Health = Health{Now: Ready, Best: Ready, Worst: Ready}
	}
	return m
}

// withCommonDetails returns machines unchanged, unless a candidate's Details are unknown. They can
// arrive late, and a static pod that was never upgraded may send none. It then returns a copy with
// every host's Details stripped, so that all hosts are compared by the same data.
func withCommonDetails(machines []Machine) []Machine {
	if !slices.ContainsFunc(machines, func(m Machine) bool { return !m.Known && !m.Passive }) {
		return machines
	}
	out := make([]Machine, len(machines))
	for i, m := range machines {
		out[i] = m.withoutDetails()
	}
	return out
}

// Elect returns the name of the host that should own the VIP, or "" if no host is eligible. The
// host that has the VIP keeps it until another can serve it better. Ties are broken by hashing the
// host names with address.
func Elect(machines []Machine, address netip.Addr) string {
	var best rank
	var tied []string
	for _, m := range withCommonDetails(machines) {
		if m.Passive || m.Term == 0 && !m.canTake() {
			continue
		}
		switch order := m.rank().compare(best); {
		case order > 0:
			best, tied = m.rank(), []string{m.Name}
		case order == 0:
			tied = append(tied, m.Name)
		}
	}
	name, _ := election.Owner(tied, address)
	return name
}
