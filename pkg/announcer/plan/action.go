package plan

// An Action determines how a layer 2 speaker handles ARP and NDP for an address. Package takeover
// chooses it. Changing a value is an API change.
type Action string

// The actions. Silent and Wait produce no Announcement for the speaker.
const (
	// Silent stops responding immediately.
	Silent Action = "Silent"

	// Wait is like Silent, for an address that this node has won and will announce soon.
	Wait Action = "Wait"

	// Yield hands the address over. A speaker that already responds continues until it sees the new
	// owner announce the address, and any other speaker does not start.
	Yield Action = "Yield"

	// Answer sends gratuitous ARP or NDP for the address, and responds to requests.
	Answer Action = "Answer"

	// ProbeThenAnswer sends three ARP or NDP probes first. If a host replies, the speaker leaves
	// the address to that host and probes again periodically. A speaker that already responds
	// continues.
	ProbeThenAnswer Action = "ProbeThenAnswer"

	// ProbeAlways is like ProbeThenAnswer, but keeps probing while the speaker responds. This
	// detects a split brain: a second owner that is unreachable by gossip.
	ProbeAlways Action = "ProbeAlways"

	// StandIn responds with the owner's MAC (proxy ARP).
	StandIn Action = "StandIn"

	// ProbeAlwaysAndStandIn is StandIn with the probes of ProbeAlways.
	ProbeAlwaysAndStandIn Action = "ProbeAlwaysAndStandIn"
)

// ProbesFirst reports whether the speaker sends ARP or NDP probes before it announces the address,
// and leaves the address to any host that replies.
func (a Action) ProbesFirst() bool { return a == ProbeThenAnswer || a.ProbesAlways() }

// ProbesAlways reports whether the speaker keeps sending ARP or NDP probes while it announces the
// address.
func (a Action) ProbesAlways() bool { return a == ProbeAlways || a == ProbeAlwaysAndStandIn }

// StandsIn reports whether the speaker responds with another node's MAC (proxy ARP).
func (a Action) StandsIn() bool { return a == StandIn || a == ProbeAlwaysAndStandIn }

// Speaks reports whether the action is passed to the speaker as an Announcement. Only Silent and
// Wait are not.
func (a Action) Speaks() bool { return a == Yield || a == Answer || a.ProbesFirst() || a.StandsIn() }
