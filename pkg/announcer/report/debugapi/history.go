package debugapi

import (
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// HistoryPath is where an announcer serves its History. A query such as ?since=1h omits older
// entries about addresses.
const HistoryPath = "/debug/history"

// History is one announcer's journal. Changing a JSON key is an API change.
type History struct {
	Node    string    `json:"node"`
	Now     time.Time `json:"now"`     // by the same clock as the entries
	Entries []Entry   `json:"entries"` // in the order of writing
}

// Kind is the type of an Entry. Readers skip unknown kinds.
type Kind string

// The kinds, with the fields that they use besides Time.
const (
	Moved         Kind = "move"           // Addresses moved from node From to node To, because of Cause
	StandIn       Kind = "stand-in"       // To does proxy ARP for the Addresses of Node
	Down          Kind = "down"           // Node's announcer went down, because of Cause
	Up            Kind = "up"             // Node's announcer is up; in its own journal, Detail is its version
	Drained       Kind = "drain"          // a drain of Node's addresses was requested
	Undrained     Kind = "undrain"        // the drain of Node has ended
	CutOff        Kind = "cut-off"        // Node reaches too few announcers to trust its view
	Rejoined      Kind = "rejoin"         // Node is no longer cut off
	Conflicted    Kind = "conflict"       // Node saw another host respond for Addresses; Detail names the host
	ConflictEnded Kind = "conflict-ended" // the conflict for Addresses has ended
	Configured    Kind = "configuration"  // the configuration with the hash Detail became active
	Forwarding    Kind = "forwarding"     // Node does not forward, and Detail is the reason; empty Detail ends the fault

	// The BGP session of Node with Peer. Only that node records these.
	SessionDown    Kind = "session-down"    // Detail is the reason; Node has no session left for Addresses
	SessionUp      Kind = "session-up"      // it was down; Node advertises Addresses again
	SessionRemoved Kind = "session-removed" // it was down, and Node no longer needs it

	NoRoute      Kind = "no-route"       // no node advertises Addresses, which only BGP announces, because of Cause
	NoRouteEnded Kind = "no-route-ended" // Cause is the outage's cause, or plan.CauseReleased
)

// The causes of NoRoute, besides plan.CauseNoEndpoints. Changing one is an API change.
const (
	CauseNoSession       plan.Cause = "no BGP session"
	CauseNoEligibleNode  plan.Cause = "no eligible node"
	CauseNoAdvertisement plan.Cause = "no advertisement"
)

// Entry is one recorded event. It is also the format of a line in the journal file.
type Entry struct {
	Time      time.Time        `json:"time"`
	Kind      Kind             `json:"kind"`
	Node      string           `json:"node,omitempty"`
	From      string           `json:"from,omitempty"` // empty if there was no owner
	To        string           `json:"to,omitempty"`   // empty if there is no owner
	Peer      string           `json:"peer,omitempty"`
	Cause     plan.Cause       `json:"cause,omitempty"`
	Detail    string           `json:"detail,omitempty"`
	Addresses []ServiceAddress `json:"addresses,omitempty"`

	// Doubtful is true if the announcer that wrote the entry may itself have been cut off.
	Doubtful bool `json:"doubtful,omitempty"`
}

// ServiceAddress is an address, and the Services to which it was allocated at the time.
type ServiceAddress struct {
	Address  netip.Addr `json:"address"`
	Services []string   `json:"services"`

	// Advertisers is set in a SessionDown entry. It is the number of nodes that previously had a
	// session for the address, according to gossip.
	Advertisers int `json:"advertisers,omitempty"`
}

// groupingWindow is the time span within which events are merged into one entry.
const groupingWindow = time.Second

// AppendGrouped records event e for one address, and returns the updated list. If an entry at the
// end of list describes the same event at about the same time, the address is added to that entry.
// Otherwise e is appended with just that address.
func AppendGrouped(list []Entry, e Entry, address ServiceAddress) []Entry {
	for i := len(list) - 1; i >= 0 && list[i].Kind == e.Kind && e.Time.Sub(list[i].Time) < groupingWindow; i-- {
		if o := &list[i]; o.Node == e.Node && o.From == e.From && o.To == e.To && o.Peer == e.Peer && o.Cause == e.Cause && o.Detail == e.Detail {
			o.Addresses = append(o.Addresses, address)
			return list
		}
	}
	e.Addresses = []ServiceAddress{address}
	return append(list, e)
}

// Outage describes a node whose announcer has gone down and not returned.
type Outage struct {
	Node      string
	Cause     plan.Cause
	Since     time.Time
	Addresses []netip.Addr // the addresses that moved away from the node as a result
}
