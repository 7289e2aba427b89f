package detector

import (
	"bytes"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// State is the state that this announcer publishes to the other members.
type State struct {
	Passive     bool // the announcer takes no IPs yet
	Draining    bool // the announcer is giving up its IPs
	Terminating bool // the announcer is draining because its process is stopping
	plan.Standing

	// Minority is true if this node sees at most half of the expected announcers. It then declares
	// none of them dead.
	Minority bool
	// Promoting is when an improved rank began to wait for the reply to a gossip ping, or zero if
	// none is waiting. A new value triggers a gossip ping. While it is set, every reply counts as a
	// change of the View.
	Promoting time.Time

	// Deaths is Arrival.Deaths of the View from which Standing was computed.
	Deaths int

	// Restarting is true if the process is about to exit while its host stays up. Members that do
	// not allow this node a stand-in treat it as Draining.
	Restarting bool

	EchoAddress netip.Addr // where to ping this host; invalid means the gossip address

	// BackupFor is the set of nodes whose IPs this node would take over, and which it therefore
	// pings as soon as they are suspect. It is not published.
	BackupFor map[string]bool

	// Established is true once the announcer has finished settling, or has taken part for the
	// settling time. A node that meets an established member is not starting a new cluster.
	Established bool

	Config string // hash of the active configuration, up to 16 letters and digits

	// Links lists this node's interfaces; nil keeps the published list. At most 64 are published,
	// preferring interfaces with the Node's address, then with a default route, then with the
	// lowest index. Each keeps its 32 widest prefixes. View shows the list as published.
	Links []plan.Link

	// AllLinks must be set if Links may omit the interface that carries the gossip. It is not
	// published, and only determines the bond delay.
	AllLinks []plan.Link

	Digest plan.Digest // see plan.Member
}

// self is this announcer's own record.
type self struct {
	metadata
	links     linkTable       // seq 0: none were published yet
	minority  bool            // see State.Minority
	backupFor map[string]bool // see State.BackupFor

	lastSent        metadata  // the metadata at the last flush: see sendChanges
	pendingReleases []message // to be sent with the next review

	promotingSince time.Time // see State.Promoting
	lastAnswered   time.Time // the send time of the last gossip ping that any member answered

	deaths      int         // how often members have declared this process dead
	preceded    bool        // a member was established when this process first met it
	covered     bool        // the other members would stand in for this node
	predecessor *metadata   // the previous process on this node; nil unless the node was held
	formerLinks []plan.Link // the interfaces that the predecessor had published
}

// setMetadata replaces this announcer's metadata if next differs, increments its sequence number,
// and requests that it be gossiped.
func (s *step) setMetadata(next metadata) {
	if next == s.self.metadata {
		return
	}
	next.seq++
	s.self.metadata = next
	s.Changed = true
	s.Gossip = true
}

// publish updates this announcer's metadata and interface list from state, and requests that any
// change be gossiped.
func (s *step) publish(state State) {
	s.self.backupFor = state.BackupFor
	s.self.minority = state.Minority

	next := s.self.metadata
	next.passive = state.Passive
	next.draining = state.Draining
	next.terminating = state.Terminating
	next.restarting = state.Restarting
	next.echoAddress = state.EchoAddress
	next.settling = state.Settling
	next.stale = state.Stale
	next.noAPI = state.NoAPI
	next.established = state.Established
	next.config = state.Config
	next.unfit = string(state.Unfit)
	next.keeping = state.Keeping
	next.booted = state.Booted
	next.noSession = state.NoSession
	next.lostSessions = state.LostSessions
	next.sysctlsOff = state.SysctlsOff
	next.proxy = state.Proxy
	next.digest = state.Digest
	if state.Deaths < s.self.deaths {
		// The state is older than the last death notice, and must not undo its effect.
		next.settling = true
		next.keeping = false
	}

	newPromotion := !state.Promoting.IsZero() && !state.Promoting.Equal(s.self.promotingSince)
	if newPromotion {
		s.pingAny() // memberlist's next probe may come after a new member's first election
	}
	s.self.promotingSince = state.Promoting

	// A node that may be cut off declares nobody dead.
	if state.Stranded {
		s.excuseAll(uplinkLost)
	}
	if state.Minority {
		s.excuseAll(majorityLost)
	}

	switch {
	case state.AllLinks != nil:
		next.bondDelay = bondDelayOf(state.AllLinks, s.settings.Address, state.EchoAddress)
	case state.Links != nil:
		next.bondDelay = bondDelayOf(state.Links, s.settings.Address, state.EchoAddress)
	}
	if s.linksDiffer(state.Links) {
		next.linksSeq++
		s.self.links = newLinkTable(s.settings.Name, next.instanceID, next.linksSeq, state.Links)
		s.syncAllHosts() // the ping addresses depend on this node's subnets
	}
	s.setMetadata(next)
}

// linksDiffer reports whether the encoding of links differs from the published interface list. It
// is false if links is nil.
func (d *Detector) linksDiffer(links []plan.Link) bool {
	if links == nil {
		return false
	}
	published := d.self.links
	if published.seq == 0 {
		return true
	}
	next := newLinkTable(published.name, published.instanceID, published.seq, links)
	return !bytes.Equal(published.encoded, next.encoded)
}

// pingAny sends a gossip ping to the first live member that is not leaving, if there is one.
func (s *step) pingAny() {
	if i := slices.IndexFunc(s.members, (*member).staying); i >= 0 {
		s.Ping = append(s.Ping, s.members[i].contact())
	}
}

// noteProbeAnswer records that a member has answered one of memberlist's periodic probes.
func (s *step) noteProbeAnswer(e ProbeAnswered) {
	if m := s.find(e.Name); m != nil && m.process == Alive {
		m.lastAnswered = e.Sent
	}
	s.noteAnswer(e.Sent)
}

// noteAnswer records that a member has answered a gossip probe or ping that was sent at the given
// time. It triggers a reconcile pass if an improved rank is waiting for such a reply.
func (s *step) noteAnswer(sent time.Time) {
	if sent.After(s.self.lastAnswered) { // replies may arrive out of order
		s.self.lastAnswered = sent
	}
	s.Changed = s.Changed || !s.self.promotingSince.IsZero()
}

// handleDeathNotice handles a message that this process was declared dead. Unless the notice is
// outdated, it raises the incarnation number. The new incarnation starts in hold-down (settling),
// or its IPs would briefly move back.
func (s *step) handleDeathNotice(notice message) {
	next := s.self.metadata
	if notice.instanceID != next.instanceID || notice.incarnation < next.incarnation {
		return
	}
	next.incarnation = notice.incarnation + 1
	next.settling = true
	next.keeping = false
	s.setMetadata(next)
	s.noteReturn()
	s.self.deaths++
	s.Log = append(s.Log, LogEntry{Kind: Rejoined})
}

// rekey publishes the IDs of this announcer's gossip keys.
func (s *step) rekey(ids string) {
	next := s.self.metadata
	next.keyIDs = ids
	s.setMetadata(next)
}

// leave marks this announcer as leaving and sends that good-bye directly to all members. It is
// never gossiped.
func (s *step) leave() {
	if !s.self.leaving {
		s.self.leaving = true
		s.self.seq++
	}
	s.sendMetadata(false)
}
