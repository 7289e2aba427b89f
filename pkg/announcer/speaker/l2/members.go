package l2

import (
	"maps"
	"time"
)

// memberMACTimeout is how long a MAC is attributed to a member after it was last listed in
// Announcement.Peers or seen to use an IP. It must outlast a gossip outage. Otherwise two owners
// would treat each other as foreign hosts, and neither would give the IP up.
const memberMACTimeout = 24 * time.Hour

// memberMACs caches the MACs of members and former members.
type memberMACs map[string]memberMAC

type memberMAC struct {
	node string
	seen time.Time
}

// learn adds or refreshes the entries in nodes, which maps MACs to node names, and removes expired
// entries.
func (m memberMACs) learn(now time.Time, nodes map[string]string) {
	for address, node := range nodes {
		m[address] = memberMAC{node, now}
	}
	maps.DeleteFunc(m, func(_ string, known memberMAC) bool { return now.Sub(known.seen) >= memberMACTimeout })
}

// refresh returns the name of the Node with the given MAC, and restarts the entry's timeout. It
// returns "" for an unknown MAC.
func (m memberMACs) refresh(now time.Time, address string) string {
	known, ok := m[address]
	if ok {
		m[address] = memberMAC{known.node, now}
	}
	return known.node
}
