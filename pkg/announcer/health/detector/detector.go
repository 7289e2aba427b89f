package detector

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// maxMembers limits the number of member records, and so the memory that other members can consume.
const maxMembers = 10_000

// Settings describe this announcer. They do not change while its process runs.
type Settings struct {
	Name         string // the name of this Node
	InstanceID   uint64 // a random number that identifies this process
	Rules        int    // the newest version of the election rules that this announcer supports
	WatchesHosts bool   // whether this announcer pings other hosts

	Address           netip.Addr    // this announcer's gossip address
	EchoRetryInterval time.Duration // the minimum interval between two pings to a host

	// Grace is how long a received packet proves that its sender is alive, whatever other members
	// report. It also sets the timeouts of ping-based detection, so it does not grow in a large
	// cluster.
	Grace time.Duration

	// GossipTimeout is slightly less than the time that memberlist needs to detect a dead member.
	// It equals Grace unless gossip is slowed down for a large cluster.
	GossipTimeout time.Duration

	// These are memberlist's timers. SuspicionTimeout is the minimum, which applies with up to ten
	// members.
	ProbeInterval, GossipInterval, SuspicionTimeout time.Duration

	// LargeCluster reduces the number of packets sent while the slower gossip confirms a death.
	LargeCluster bool

	// IsolationTimeout is how long this node must receive no gossip packet to count as isolated.
	IsolationTimeout time.Duration
}

// Detector is the failure detector of one announcer: its own state, and a record of each other
// member. Only Step changes it. It is not safe for concurrent use.
type Detector struct {
	settings     Settings
	self         self
	members      []*member // sorted by name
	connectivity connectivity

	// withoutEcho is the set of live, non-leaving members that do not ping other hosts.
	withoutEcho map[string]bool

	// nearby lists the hosts that followed this node on the hash ring at the last review, nearest
	// first. Some may have been Forgotten since.
	nearby []*hostRecord

	fullPollActive bool      // a poll of all hosts is still waiting for results: see poll.go
	lastExchange   time.Time // the time of the last push/pull; zero if there was none
	returns        int       // see View.Returns
	lastJoin       time.Time // when a member last joined; initially the start of this process
	linkBytes      int       // the total size of all members' encoded interface lists

	// sweeps and reviews count the Sweep and Review events, for roundRobin.
	sweeps, reviews int
}

// member is the record of another node.
type member struct {
	name    string
	process Process
	address netip.AddrPort // the announcer's gossip address

	// The meaning of since depends on process:
	//   - Alive: when the member joined or sent its good-bye, or when gossip last reported a death
	//     that the member then refuted.
	//   - Suspected, Pinged, Refuting: when gossip reported the death.
	//   - Left, Lost, Missed: when the member departed.
	since time.Time

	// meta is the newest metadata of a live member, and the last metadata of a departed one.
	meta metadata

	// links is the member's interface list, which may arrive before the member joins. Its seq is 0
	// if no list is stored.
	links linkTable

	lastAnswered time.Time // the send time of the last gossip probe that the member answered
	returnedAt   time.Time // when the member last returned without getting a death notice
	graceEnd     time.Time // Suspected, Pinged, Refuting: the deadline to refute, see graceOver

	// Messages that the next flush sends to the member.
	wantsLinks  bool         // the member has requested this node's interface list
	wasMissed   bool         // the member has returned, and needs a kindMissed message
	deathNotice *deathNotice // nil if no notice is due

	// host is nil until the member's announcer has been active with pings enabled, and again
	// once the host is Forgotten.
	host *hostRecord

	// silentSince is when the host became Suspect, if it was then Forgotten because no peer could
	// confirm its death. Otherwise it is zero.
	silentSince time.Time
}

// New returns a Detector with no other members. This announcer starts passive: it takes no IPs yet.
func New(now time.Time, s Settings) *Detector {
	own := metadata{passive: true, rules: s.Rules, instanceID: s.InstanceID, seq: 1, watchesHosts: s.WatchesHosts}
	return &Detector{
		settings:     s,
		self:         self{metadata: own},
		connectivity: connectivity{lastPacket: now, lastPacketFrom: map[netip.Addr]time.Time{}},
		lastJoin:     now,
		withoutEcho:  map[string]bool{},
	}
}

// Step applies one event and returns the effects that the caller must carry out. now must not
// decrease between calls.
func (d *Detector) Step(now time.Time, e Event) Effects {
	s := step{Detector: d, now: now}
	s.noteIsolation()
	switch e := e.(type) {
	case PacketReceived:
		s.Search = d.receivesNothing(now)
		d.connectivity.notePacket(e.From, now)
	case ProbeAnswered:
		s.noteProbeAnswer(e)
	case PingAnswered:
		s.notePingAnswer(e.Name)
		s.noteAnswer(e.Sent)
	case Offered:
		s.Err = s.admit(e)
	case Joined:
		s.join(e)
	case Updated:
		s.update(e)
	case ReportedDead:
		s.handleReportedDead(e.Name)
	case Received:
		s.receive(e.Message)
	case Exchanged:
		s.mergeState(e.State)
	case NodesListed:
		s.forgetDeleted(e.Contacts)
	case Published:
		s.publish(e.State)
	case Rekeyed:
		s.rekey(e.KeyIDs)
	case Leaving:
		s.leave()
	case Flush:
		s.flush()
	case Tick:
		s.tick()
	case Sweep:
		s.sweep()
	case Round:
		s.round(e.Replies)
	case Review:
		s.review(e.Limits)
	case ProcessExited:
		s.noteExit(Watched(e))
	case Release:
		s.release(e)
	}
	return s.Effects
}

// step is the context of one call of Step: the detector, the current time and the effects so far.
// Functions that change state or need the time are methods of step.
type step struct {
	*Detector
	now time.Time
	Effects
}

// search returns the index of name in d.members, or its insertion point, and whether it was found.
func (d *Detector) search(name string) (int, bool) {
	return slices.BinarySearchFunc(d.members, name, func(m *member, name string) int { return cmp.Compare(m.name, name) })
}

// find returns the member record of the named node, or nil if there is none.
func (d *Detector) find(name string) *member {
	if i, found := d.search(name); found {
		return d.members[i]
	}
	return nil
}

// findOrAdd returns the member record of the named node, creating it if needed. It returns nil for
// this node, or if a new record would exceed maxMembers.
func (d *Detector) findOrAdd(name string) *member {
	i, found := d.search(name)
	if !found {
		if name == d.settings.Name || len(d.members) >= maxMembers {
			return nil
		}
		d.members = slices.Insert(d.members, i, &member{name: name})
	}
	return d.members[i]
}

// evictIfFull removes the oldest record of a node that is not live, if there are maxMembers
// records.
func (d *Detector) evictIfFull() {
	if len(d.members) < maxMembers {
		return
	}
	oldest := -1
	for i, m := range d.members {
		if !m.live() && (oldest < 0 || m.since.Before(d.members[oldest].since)) {
			oldest = i
		}
	}
	if oldest >= 0 {
		d.dropLinks(d.members[oldest])
		d.members = slices.Delete(d.members, oldest, oldest+1)
	}
}

// count returns the number of member records that satisfy the predicate.
func (d *Detector) count(is func(*member) bool) int {
	n := 0
	for _, m := range d.members {
		if is(m) {
			n++
		}
	}
	return n
}

// roundRobin returns a batch of up to limit members. Successive values of turn return successive
// batches, wrapping around.
func roundRobin(members []*member, limit, turn int) []*member {
	if len(members) <= limit {
		return members
	}
	first := turn * limit % len(members)
	return slices.Concat(members[first:], members[:first])[:limit]
}
