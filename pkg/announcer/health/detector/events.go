package detector

import (
	"net/netip"
	"time"
)

// An Event is an input to Step. The types below implement it.
type Event interface{ event() }

// Events from gossip. memberlist holds its locks while it delivers most of them, so their effects
// must not call back into memberlist.
type (
	// PacketReceived reports an authenticated gossip packet from an address.
	PacketReceived struct{ From netip.Addr }

	// ProbeAnswered reports that a member answered one of memberlist's periodic probes.
	ProbeAnswered struct {
		Name string
		Sent time.Time
	}

	// PingAnswered reports that a member answered a gossip ping requested by Effects.Ping.
	PingAnswered ProbeAnswered

	// Offered is an announcer's request to become or stay a member. A non-nil Effects.Err rejects
	// it.
	Offered Gossip

	// Joined reports an announcer that is new to memberlist, or was considered dead.
	Joined Gossip

	// Updated carries a member's new metadata.
	Updated Gossip

	// ReportedDead reports that memberlist has dropped a member, with or without a good-bye.
	ReportedDead struct{ Name string }

	// Received carries a direct message. Step does not retain the buffer.
	Received struct{ Message []byte }

	// Exchanged carries the result of another member's Detector.Exchange. Step does not retain the
	// buffer.
	Exchanged struct{ State []byte }
)

// Events from this announcer.
type (
	// NodesListed carries the gossip addresses of all Nodes, by name.
	NodesListed struct{ Contacts map[string]netip.Addr }

	// Published sets the state that this announcer publishes about itself.
	Published struct{ State State }

	// Rekeyed sets the concatenated IDs of this announcer's gossip keys, up to MaxKeyIDs bytes.
	Rekeyed struct{ KeyIDs string }

	// Leaving sends a good-bye to all members. It may be repeated.
	Leaving struct{}

	// Flush sends the direct messages that are due.
	Flush struct{}

	// Tick flushes pending messages and expires timers. It is sent ten times a second.
	Tick struct{}

	// Sweep requests missing interface lists, and removes unused records.
	Sweep struct{}
)

// Events from host monitoring.
type (
	// Round carries the replies to the last round of pings, and plans the next round.
	Round struct{ Replies []netip.Addr }

	// Review ends holds and chooses the hosts to watch. Limits maps the name of every Node to how
	// long it may keep its IPs without an announcer.
	Review struct{ Limits map[string]HoldLimit }

	// ProcessExited reports that the exit watch, an idle connection to a watched announcer, has
	// closed.
	ProcessExited Watched

	// Release ends a node's hold because a health check has failed.
	Release struct {
		Name   string
		Reason ReleaseReason
	}
)

func (PacketReceived) event() {}
func (ProbeAnswered) event()  {}
func (PingAnswered) event()   {}
func (Offered) event()        {}
func (Joined) event()         {}
func (Updated) event()        {}
func (ReportedDead) event()   {}
func (Received) event()       {}
func (Exchanged) event()      {}
func (NodesListed) event()    {}
func (Published) event()      {}
func (Rekeyed) event()        {}
func (Leaving) event()        {}
func (Flush) event()          {}
func (Tick) event()           {}
func (Sweep) event()          {}
func (Round) event()          {}
func (Review) event()         {}
func (ProcessExited) event()  {}
func (Release) event()        {}

// A Contact is the name and the gossip address of another announcer, member or not.
type Contact struct {
	Name    string
	Address netip.AddrPort
}

// Gossip is memberlist's record of a member.
type Gossip struct {
	Contact
	Metadata []byte
}

// Watched is a host that this node pings in every round.
type Watched struct {
	Contact
	InstanceID uint64 // the instance ID of its announcer
	Away       bool   // its announcer is down
}

// Effects are the results of an event, and the actions that the caller of Step must take.
type Effects struct {
	// Err is ErrMalformed for input that cannot be decoded, or the reason why an Offered announcer
	// is rejected.
	Err error

	Changed bool // the result of View or Dead may have changed
	Gossip  bool // this announcer's metadata has changed: gossip it, and Flush
	Flush   bool // a direct message waits for Flush
	Search  bool // a member is back, so search for other missing members now
	Urgent  bool // a host's state is undecided, so run the next Round soon

	Send    []Message    // direct messages to send now
	Ping    []Contact    // targets of gossip pings; a reply comes back as PacketReceived and PingAnswered
	Echo    []netip.Addr // targets of ICMP pings
	Watched []Watched    // all watched hosts; set only by Review

	Log []LogEntry
}

// Message is a direct message for one member.
type Message struct {
	To       Contact
	Bytes    []byte // shared among messages
	Reliable bool   // send over TCP as well as UDP
}

// LogEntry is a change for the caller to log.
type LogEntry struct {
	Kind    LogKind
	Contact Contact
	Cause   string // for FailedOver and NotHeld
}

// LogKind identifies the change that a LogEntry describes.
type LogKind uint8

// The kinds of log entry.
const (
	MemberJoined    LogKind = iota
	MemberReturned          // the same process joined again after it was lost
	MemberSuspected         // the member is reported dead, but has time to refute that
	MemberLeft
	MemberLost
	FailedOver // a node loses its IPs: it is dead, or its hold has ended
	NotHeld    // an announcer is down, and its node gets no stand-in
	Rejoined   // other members had declared this node dead, and it has raised its incarnation
)
