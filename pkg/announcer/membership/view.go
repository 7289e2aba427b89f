package membership

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

const (
	// maxMembers bounds what peers can make us store.
	maxMembers = 10_000

	// leftFor is how long who has said good-bye is not joined again. It still
	// answers while it leaves; a process that follows it joins by itself.
	leftFor = 5 * time.Second

	// stableAfter is for how long nobody must have come before all are known.
	stableAfter = 3 * time.Second
)

// view is what this announcer says of itself and knows of the others. Its
// lock is the innermost: memberlist's callbacks take it while they hold
// memberlist's own, so nothing is called while it is held.
type view struct {
	name string

	mu           sync.Mutex
	self         metadata
	own          table // seq 0: none told yet
	live         map[string]peer
	gone         map[string]departure
	linkTables   linkTables
	askers       map[string]bool // members that have asked for our links
	deathNotices map[string]deathNotice
	returns      int

	lastJoin     time.Time // when a member last came; at first, when this one did
	lastAnswered time.Time // when the last ping was sent that a member answered
	promotionDue time.Time // since when a promotion is deferred; zero: none is

	// preceded: a member was established when this process first saw it.
	preceded bool

	fresh time.Duration // freshness of the settings

	machines    map[string]*machine
	backupFor   map[string]bool // see State
	missed      []message       // releases that a member has missed, to be told again
	allWatch    bool            // every live member watches machines; else none acts on that
	cutOffAt    time.Time       // when most watched machines were last missing
	covered     bool            // others would hold this machine
	predecessor *metadata       // the process before this one, if others held its machine
}

// peer is a live member.
type peer struct {
	node memberlist.Node
	metadata
	answered  time.Time       // when it last answered a ping of this announcer
	suspected *suspectedDeath // nil: nobody says that it is dead
}

// directMessage is a message for one member.
type directMessage struct {
	to       memberlist.Node
	message  message
	reliable bool // it goes by a connection as well
}

// newView makes a view in which this announcer is alone and passive.
func newView(name string) *view {
	var life [8]byte
	rand.Read(life[:]) // never fails
	return &view{
		name:         name,
		self:         metadata{passive: true, rules: election.Rules, life: binary.BigEndian.Uint64(life[:]), seq: 1},
		live:         map[string]peer{},
		gone:         map[string]departure{},
		linkTables:   linkTables{tables: map[string]table{}},
		askers:       map[string]bool{},
		deathNotices: map[string]deathNotice{},
		machines:     map[string]*machine{},

		lastJoin: time.Now(),
	}
}

// refuse returns why a live node is not to become, or stay, a member. If that
// is because its life has ended here, it is to be told.
func (v *view) refuse(n *memberlist.Node, now time.Time) error {
	if n.Name == v.name {
		return nil // memberlist must see this, to refute it
	}
	if n.Name == "" || len(n.Name) > maxName {
		return fmt.Errorf("name of %d bytes: %w", len(n.Name), errGarbled)
	}
	d, err := decodeMetadata(n.Meta)
	if err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	before, known := v.gone[n.Name]
	if known && before.left && before.life == d.life {
		return errors.New("it has left") // old gossip that somebody else still has
	}
	if known && before.ends(d) && !v.holds(v.machines[n.Name]) {
		v.queueDeathNotice(n, before, now)
		return errDied
	}
	if _, known := v.live[n.Name]; !known && len(v.live) >= maxMembers {
		return fmt.Errorf("more than %d members: %w", maxMembers, errGarbled)
	}
	return nil
}

// join takes in a new member. It reports whether that is a process that had
// been taken for dead.
func (v *view) join(n *memberlist.Node) (returned bool) {
	d, err := decodeMetadata(n.Meta)
	if err != nil || n.Name == v.name {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	before, known := v.gone[n.Name]
	known = known && before.life == d.life
	returned = known && !before.left
	delete(v.gone, n.Name)
	delete(v.deathNotices, n.Name)
	v.live[n.Name] = peer{node: *n, metadata: d}
	v.lastJoin = time.Now()
	v.preceded = v.preceded || d.established && !known
	if returned {
		v.returns++
	}
	return returned
}

// update takes over what a live member says of itself by gossip. It reports
// whether that changed anything.
func (v *view) update(n *memberlist.Node) bool {
	d, err := decodeMetadata(n.Meta)
	v.mu.Lock()
	defer v.mu.Unlock()
	p, ok := v.live[n.Name]
	if err != nil || !ok {
		return false
	}
	p.node = *n
	v.live[n.Name] = p
	if d.life == p.life {
		return v.mergeStateLocked(n.Name, d)
	}
	v.live[n.Name] = peer{node: *n, metadata: d} // another process, restarted too quickly to be missed
	return true
}

// mergeState takes over what a live member told directly. It reports whether that
// changed anything.
func (v *view) mergeState(name string, d metadata) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if gone, ok := v.gone[name]; ok && d.leaving && gone.life == d.life && !gone.left {
		gone.left = true // its good-bye was overtaken
		v.gone[name] = gone
		return true
	}
	return v.mergeStateLocked(name, d)
}

// mergeStateLocked lets the newest metadata of a process win: gossip and direct
// messages overtake each other.
func (v *view) mergeStateLocked(name string, d metadata) bool {
	p, ok := v.live[name]
	if !ok || p.life != d.life || p.seq >= d.seq {
		return false
	}
	p.metadata = d
	v.live[name] = p
	return true
}

// leftOrLost removes a member. It reports whether it was there and had said
// good-bye. cutOff: this announcer hears nobody, or has only begun to hear others.
func (v *view) leftOrLost(name string, now time.Time, cutOff bool) (was, left bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p, ok := v.live[name]
	if !ok {
		return false, false
	}
	v.lose(name, p, now, cutOff)
	return true, p.leaving
}

// lose removes a live member. The mutex is held.
func (v *view) lose(name string, p peer, now time.Time, cutOff bool) {
	v.trackMachines(now) // while its last words are known
	delete(v.live, name)
	delete(v.deathNotices, name)
	delete(v.askers, name)
	v.linkTables.drop(name)
	ours := cutOff || p.suspected != nil && p.suspected.answered
	v.gone[name] = departure{life: p.life, counter: p.counter, left: p.leaving, at: now, ours: ours}
	v.detectOwnPartition(now)
	if len(v.gone) > maxMembers {
		v.forgetOldest()
	}
}

func (v *view) forgetOldest() {
	oldest := ""
	for name, d := range v.gone {
		if oldest == "" || d.at.Before(v.gone[oldest].at) {
			oldest = name
		}
	}
	delete(v.gone, oldest)
	delete(v.deathNotices, oldest)
}

// put takes in a table. It reports whether members show it.
func (v *view) put(t table, now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if t.name == v.name {
		return false
	}
	p := v.live[t.name]
	t.heard = now
	return v.linkTables.put(t, p.life) && t.life == p.life
}

// tableRequested notes that a member wants our links. It reports whether it gets them.
func (v *view) tableRequested(name string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, ok := v.live[name]; !ok || v.own.seq == 0 {
		return false
	}
	v.askers[name] = true
	return true
}

// takeMessages returns the requested tables and the death notices that are due.
// Only death notices stay queued.
func (v *view) takeMessages(now time.Time) []directMessage {
	v.mu.Lock()
	defer v.mu.Unlock()
	out := v.dueDeathNotices(now)
	for name := range v.askers {
		out = append(out, directMessage{to: v.live[name].node, message: message{kind: kindTable, table: v.own}})
	}
	clear(v.askers)
	return out
}

// outdatedTables returns up to so many members that have newer links than we know.
func (v *view) outdatedTables(most int) []memberlist.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	var out []memberlist.Node
	for name, p := range v.live {
		if len(out) == most {
			break // by the order of a map: others have their turn the next time
		}
		t, ok := v.linkTables.get(name, p.life)
		if !p.leaving && p.linksSeq > 0 && (!ok || t.seq < p.linksSeq) {
			out = append(out, p.node)
		}
	}
	return out
}

// sweep forgets tables of members that have not come.
func (v *view) sweep(now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.linkTables.sweep(now, func(name string) bool {
		_, ok := v.live[name]
		return ok
	})
}

// nodes returns the other live members.
func (v *view) nodes() []memberlist.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	out := make([]memberlist.Node, 0, len(v.live))
	for _, p := range v.live {
		out = append(out, p.node)
	}
	return out
}

// state returns the tables of all live members, this one included.
func (v *view) state() []table {
	v.mu.Lock()
	defer v.mu.Unlock()
	var out []table
	if v.own.seq > 0 {
		out = append(out, v.own)
	}
	for name, p := range v.live {
		if t, ok := v.linkTables.get(name, p.life); ok {
			out = append(out, t)
		}
	}
	return out
}

// has reports whether a member is live.
func (v *view) has(name string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	_, ok := v.live[name]
	return ok
}

// absent returns the peers that are no live members and did not just leave, by name.
func (v *view) absent(peers map[string]netip.Addr, now time.Time) []missingPeer {
	v.mu.Lock()
	defer v.mu.Unlock()
	var out []missingPeer
	for name, address := range peers {
		_, live := v.live[name]
		before := v.gone[name]
		left := before.left && now.Sub(before.at) < leftFor
		if !live && !left && name != v.name && usable(address) {
			out = append(out, missingPeer{name, address.Unmap()})
		}
	}
	slices.SortFunc(out, func(a, b missingPeer) int { return cmp.Compare(a.name, b.name) })
	return out
}

// staying returns how many other members have not said good-bye.
func (v *view) staying() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	n := 0
	for _, p := range v.live {
		if !p.leaving {
			n++
		}
	}
	return n
}

// returned returns how often members came back.
func (v *view) returned() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.returns
}
