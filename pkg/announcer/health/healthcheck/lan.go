package healthcheck

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// maxNeighbours is how many links of other members a node probes on each of its own.
	maxNeighbours = 8

	// accuserThreshold is how many members must miss a link before it is accused.
	accuserThreshold = 2
)

// Neighbour is a link of another member.
type Neighbour struct {
	Node    string
	MAC     string
	Idle    bool // its announcer is away, starts or ends, so it answers nothing
	Unheard bool // its node gossips that this link is unheard
	Missed  bool // some member gossips that it misses this link
}

// LAN is what the members say of the network of one of this node's links.
type LAN struct {
	// Neighbours follow this node on a ring of hashed names. So each member is probed by
	// as many others, whatever the size of the cluster.
	Neighbours []Neighbour

	// Accused: two members miss this node's link, and fewer than half of the members in
	// the LAN are missed so. In a Pair one is enough, unless this node misses that one too.
	Accused bool

	Pair bool // the LAN has only one other member, so the gateway has to break the tie

	TellUnplugged []string // the MACs to which this node is to send its UnpluggedNote

	Incomplete bool // an expected announcer is missing, so this node may be behind a cut

	NoStandIn     bool   // a member with the same configuration says that this LAN drops the answers of stand-ins
	Config        string // the hash of that configuration
	MissThreshold int    // for how many rounds a neighbour may be silent
}

// DescribeLAN returns what the members say of the network of a link of s.Node.
func DescribeLAN(s plan.Snapshot, own plan.Link) LAN {
	lan := LAN{Config: s.Config.Hash, Incomplete: len(s.Missing()) > 0}

	// A stalled announcer answers no hello, so gossip has to find it first.
	lan.MissThreshold = max(missThreshold(s.Config.Membership.Detection), int(s.Gossip.Detection/RoundInterval))
	lan.TellUnplugged = toTellUnplugged(s, own)

	type ringEntry struct {
		Neighbour
		distance uint32 // from this node; it wraps around
	}
	var ring []ringEntry
	members := 1                 // in this LAN, with this node
	missedBy := map[string]int{} // how many members miss a MAC
	silence := own.Silence       // the longest failover of a bond in this LAN
	for _, mac := range own.Misses {
		missedBy[mac]++
	}
	for i := range s.Members {
		m := &s.Members[i]
		facing := own.Facing(m.Links)
		isNeighbour := m.Name != s.Node && m.Rules >= plan.HearingRules && facing != nil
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
				if !m.Away { // without its announcer, a member's list is outdated
					missedBy[mac]++
				}
			}
		}
	}
	lan.MissThreshold += int(silence / RoundInterval) // a bond may be changing its port

	// If half of the LAN is missed, the fault is not that of a single link.
	missed := 0
	for _, n := range missedBy {
		if n >= accuserThreshold {
			missed++
		}
	}
	lan.Accused = missedBy[own.MAC] >= accuserThreshold && 2*missed < members
	lan.Pair = members == 2
	if lan.Pair {
		lan.Accused = missedBy[own.MAC] > 0 && len(own.Misses) == 0
	}

	slices.SortStableFunc(ring, func(a, b ringEntry) int { return cmp.Compare(a.distance, b.distance) })
	for _, p := range ring[:min(len(ring), maxNeighbours)] {
		p.Missed = missedBy[p.MAC] > 0
		lan.Neighbours = append(lan.Neighbours, p.Neighbour)
	}
	return lan
}

// idle tells whether the announcer of a member is away, starts or ends. It answers no hello then.
func idle(m *plan.Member) bool { return m.Away || m.Passive || m.Stopped }

// AccusationRefuted tells whether the previous announcer on this node, whose machine was held, did
// not consider a link unheard. If other members accuse the link all the same, then its gateway
// had answered that announcer.
func AccusationRefuted(s plan.Snapshot, own plan.Link) bool {
	former := member(s, s.Node)
	return former.Away && slices.ContainsFunc(former.Links, func(l plan.Link) bool { return l.Name == own.Name && !l.Unheard })
}

func hash(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) }

// missThreshold returns for how many rounds a neighbour may be silent. That outlasts the pauses
// of a machine which the preset of membership.detection allows for.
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
