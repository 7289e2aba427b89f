package healthcheck

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// maxNeighbours limits how many interfaces of other members a node probes from each of its own
	// interfaces.
	maxNeighbours = 8

	// reporterThreshold is how many members must report an interface as unreachable before the
	// reports count.
	reporterThreshold = 2
)

// A Neighbour is another member's interface in the same LAN.
type Neighbour struct {
	Node    string
	MAC     string
	Idle    bool // its announcer is down, starting or stopping, and answers no hello
	Unheard bool // its own node gossips that the interface is unreachable
	Missed  bool // some member reports that the interface has stopped replying
}

// LAN describes the network of one of this node's interfaces, based on the members' gossip.
type LAN struct {
	// Neighbours are this node's successors on a ring of hashed names, so the number of nodes that
	// probe each member does not grow with the cluster.
	Neighbours []Neighbour

	// Reported is true if at least two members report this node's interface as unreachable, and
	// fewer than half of the LAN's members are reported in that way. In a Pair one report is
	// enough, unless this node cannot reach the other member either.
	Reported bool

	Pair bool // the LAN has only one other member, so the gateway has to break the tie

	NotifyUnplugged []string // the MACs to which this node must send its UnpluggedNote

	Incomplete bool // an expected announcer is missing, so this node may be behind a partition

	NoStandIn     bool   // a member with the same configuration reports that this LAN drops the replies of stand-ins
	Config        string // the hash of that configuration
	MissThreshold int    // consecutive unanswered hellos after which a neighbour is reported
}

// DescribeLAN summarizes the members' gossip about the network of own, an interface of s.Node:
// which neighbours to probe, and whether they report own as unreachable.
func DescribeLAN(s plan.Snapshot, own plan.Link) LAN {
	lan := LAN{Config: s.Config.Hash, Incomplete: len(s.Missing()) > 0}

	// A stalled announcer answers no hello either, so wait until gossip would have detected a
	// stall.
	lan.MissThreshold = max(missThreshold(s.Config.Membership.Detection), int(s.Gossip.Detection/TickInterval))
	lan.NotifyUnplugged = unpluggedRecipients(s, own)

	type ringEntry struct {
		Neighbour
		distance uint32 // from this node; it wraps around
	}
	var ring []ringEntry
	members := 1                 // in this LAN, including this node
	missedBy := map[string]int{} // how many members report each MAC as unreachable
	silence := own.Silence       // the longest failover of a bond in this LAN
	for _, mac := range own.Misses {
		missedBy[mac]++
	}
	for i := range s.Members {
		m := &s.Members[i]
		facing := own.Facing(m.Links)
		isNeighbour := m.Name != s.Node && facing != nil
		if !isNeighbour {
			continue
		}
		members++
		silence = max(silence, m.Silence)
		for _, l := range facing {
			if l.NoStandIn && m.Config == lan.Config {
				lan.NoStandIn = true
			}
			if !l.Up {
				continue
			}
			neighbour := Neighbour{Node: m.Name, MAC: l.MAC, Idle: idle(m), Unheard: l.Unheard}
			ring = append(ring, ringEntry{neighbour, hash(m.Name) - hash(s.Node)})
			for _, mac := range l.Misses {
				if !m.Away { // the list of a member whose announcer is down is outdated
					missedBy[mac]++
				}
			}
		}
	}
	lan.MissThreshold += int(silence / TickInterval) // a bond may be changing its port

	// If half of the LAN is reported, no single interface is at fault.
	missed := 0
	for _, n := range missedBy {
		if n >= reporterThreshold {
			missed++
		}
	}
	lan.Reported = missedBy[own.MAC] >= reporterThreshold && 2*missed < members
	lan.Pair = members == 2
	if lan.Pair {
		lan.Reported = missedBy[own.MAC] > 0 && len(own.Misses) == 0
	}

	slices.SortStableFunc(ring, func(a, b ringEntry) int { return cmp.Compare(a.distance, b.distance) })
	for _, p := range ring[:min(len(ring), maxNeighbours)] {
		p.Missed = missedBy[p.MAC] > 0
		lan.Neighbours = append(lan.Neighbours, p.Neighbour)
	}
	return lan
}

// idle reports whether m's announcer is down, starting or stopping, and so answers no hello probes.
func idle(m *plan.Member) bool { return m.Away || m.Passive || m.Stopped }

// FailureReportRefuted reports whether this node's previous announcer process considered the
// interface own reachable. If other members report it as unreachable anyway, that process must have
// had replies from the gateway. The result is false unless the node kept its IPs across the
// restart.
func FailureReportRefuted(s plan.Snapshot, own plan.Link) bool {
	former := member(s, s.Node)
	return former.Away && slices.ContainsFunc(former.Links, func(l plan.Link) bool { return l.Name == own.Name && !l.Unheard })
}

func hash(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) }

// missThreshold returns for how many ticks a neighbour may fail to reply before it is reported.
// That outlasts the host pauses that the detection preset d tolerates.
func missThreshold(d config.Detection) int {
	switch d {
	case config.VM:
		return 20
	case config.LAN:
		return 40
	case config.WAN:
		return 240
	}
	return 12
}
