package simulator

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// How long something may be wrong, counted from the last fault that began or ended.
const (
	// agreeWithin bounds both a dark address and two MACs for one: detection by
	// gossip or a rejoin, and a hand-over.
	agreeWithin = 4 * time.Second

	// perLostPeer is added for each announcer that is out of reach: gossip finds them one by one.
	perLostPeer = 500 * time.Millisecond

	// deferWithin replaces it in a minority: that asks every 5 s whether a holder still answers.
	deferWithin = 6 * time.Second

	// disputeWithin replaces it while announcers that share a LAN cannot gossip,
	// and settle their dispute by ARP.
	disputeWithin = 25 * time.Second

	// staleWithin replaces it while an announcer has missed a change in the API server.
	staleWithin = 50 * time.Second

	// refreshWithin replaces it for a client's cache after a partition or blocked gossip, if
	// the announcer that fed it has ended or stalls: nobody can know what that has told.
	refreshWithin = time.Minute + agreeWithin

	// reportWithin bounds a wrong condition: 30 s until the next pass, and up to 15 s
	// before a change is written.
	reportWithin = 50 * time.Second

	// conflictWithin replaces it for a conflict with an announcer that has ended since:
	// that is over after two unanswered refreshes.
	conflictWithin = 2*time.Minute + reportWithin

	// restAfter is how long after a fault the cluster counts as at rest.
	restAfter = 20 * time.Second

	// rootWithin bounds the time until an address's owner is its home: a new announcer waits
	// 5 s before it writes, and after an outage of the API server 5 s between attempts.
	// The members must have been steady for 2 s, and the controller takes up to one.
	rootWithin = 9 * time.Second

	// leaveWithin is how long after its fault a node may still lose addresses.
	leaveWithin = 10 * time.Second
)

// askEvery is how often the clients ask for every address.
const askEvery = 100 * time.Millisecond

// checker watches a cluster as its clients and its operator do. It knows the
// faults, but nothing of what the announcers think.
type checker struct {
	*cluster
	active   map[*fault]bool
	alone    *fault                  // the only fault since the cluster was at rest; nil: none, or several
	since    map[string]onset        // when each thing that is wrong began
	mayLose  map[*node]time.Time     // until when it may lose addresses
	mayGain  map[*node]time.Time     // until when it may take addresses back
	strayed  map[netip.Addr]*machine // where an address was before it moved during a rejoin
	apart    map[*node]time.Time     // until when it may act on a view that the others have left behind
	attended map[*node]time.Time     // when its announcer last ran without a fault
	rooted   map[netip.Addr]root
	failure  string // the first
}

func newChecker(c *cluster) *checker {
	k := &checker{cluster: c, active: map[*fault]bool{}, mayLose: map[*node]time.Time{}, mayGain: map[*node]time.Time{}}
	k.strayed, k.rooted = map[netip.Addr]*machine{}, map[netip.Addr]root{}
	k.apart, k.attended = map[*node]time.Time{}, map[*node]time.Time{}
	c.change(func() {
		k.excuse(c.nodes) // the first announcer takes everything
		for n := range k.mayGain {
			k.mayGain[n] = k.mayLose[n]
		}
		c.lastEvent, c.clients[0].moved = time.Now(), k.moved
	})
	return k
}

// play runs an episode.
func (k *checker) play(e episode) {
	began := time.Now()
	for _, s := range e.steps {
		k.watch(time.Until(began.Add(s.at)))
		k.apply(s.fault, s.begins)
	}
	k.watch(e.rest)
}

// apply begins or ends a fault.
func (k *checker) apply(f *fault, begins bool) {
	k.change(func() {
		if k.failure != "" {
			return
		}
		if k.active[f] = true; begins {
			k.alone = nil
			if len(k.active) == 1 && time.Since(k.lastEvent) > restAfter {
				k.alone = f
			}
			k.timeline.notes(faultMark)("%s", f.name)
			f.begin()
		}
		k.excuseFaults()
		if !begins {
			k.timeline.notes(faultMark)("over: %s", f.name)
			f.end()
			delete(k.active, f)
		}
		k.lastEvent = time.Now()
	})
}

// watch checks the cluster for a time, or until a check fails.
func (k *checker) watch(d time.Duration) {
	const replyWithin = 2 * time.Millisecond
	for end := time.Now().Add(d); time.Until(end) > 0 && !k.failed(); time.Sleep(min(askEvery-replyWithin, time.Until(end))) {
		k.mu.Lock()
		for _, c := range k.segments() {
			c.ask(k.network, k.addresses)
		}
		k.mu.Unlock()
		time.Sleep(replyWithin)
		k.check()
	}
}

func (k *checker) failed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.failure != ""
}

func (k *checker) fail(format string, args ...any) {
	if k.failure == "" {
		k.failure = fmt.Sprintf(format, args...)
		k.timeline.notes("CHECK")("%s", k.failure)
	}
}

// segments returns one client of each connected segment.
func (k *checker) segments() []*client { return k.clients[:1+k.clients[1].side] }

// onset is when something began to be wrong. The time counts anew when its bound shrinks,
// as when an announcer has caught up with the API server.
type onset struct {
	at    time.Time
	bound time.Duration
}

// check fails for what has been wrong for longer than its bound.
func (k *checker) check() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.excuseFaults()
	now, before := time.Now(), k.since
	k.since = map[string]onset{}
	wrong := func(bound time.Duration, format string, args ...any) {
		key := fmt.Sprint(format, args[0])
		o := onset{now, bound}
		if was := before[key]; was.at.After(k.lastEvent) && was.bound <= bound {
			o.at = was.at
		}
		if k.since[key] = o; now.Sub(o.at) >= bound {
			k.fail("%s, for %s", fmt.Sprintf(format, args...), bound)
		}
	}
	for _, s := range k.services {
		for _, c := range k.segments() {
			k.checkSegment(s, c, wrong)
		}
		if from := k.strayed[s.address]; from != nil && !k.rejoining() {
			delete(k.strayed, s.address)
			k.checkMove(s.address, from, k.clients[0].cache[s.address].owner)
		}
		k.noteRoot(s.address)
		k.checkQuorum(s, wrong)
		k.checkCondition(s, wrong)
	}
}

// report notes that something is wrong. Its first argument says where.
type report func(bound time.Duration, format string, args ...any)

// bound returns how long the announcers on one side may take to agree.
func (k *checker) bound(side int) time.Duration {
	bound, lost := agreeWithin, time.Duration(0)
	if !k.hasMajority(side) {
		bound = deferWithin
	}
	for _, n := range k.nodes {
		switch {
		case n.role == bystander:
		case !n.on(side) || !n.runs():
			lost += perLostPeer
		case n.announcer.behind():
			return staleWithin
		case k.filtered(n):
			bound = disputeWithin
		}
	}
	return bound + lost
}

// runs tells whether the node's announcer runs and knows the cluster.
func (n *node) runs() bool {
	a := n.announcer
	return a != nil && !a.stalled && !a.terminating && a.synced()
}

// filtered tells whether a firewall cuts the gossip between a node and another in its segment.
func (c *cluster) filtered(n *node) bool {
	return slices.ContainsFunc(c.machines, func(m *machine) bool { return m.on(n.side) && !c.connects(n.machine, m, gossip) })
}

// checkSegment checks that one MAC answers, that the client's cache has it, and that it serves.
func (k *checker) checkSegment(s *service, c *client, wrong report) {
	answers, cached, bound := c.answers[s.address], c.cache[s.address], k.bound(c.side)
	where := fmt.Sprintf("%s on side %d", s.address, c.side)
	switch {
	case k.strangers():
	case len(answers) > 1:
		wrong(bound+k.unnoticed(), "%s has two MACs: %v", where, answers)
	case len(answers) == 1 && cached.owner != answers[0]:
		wrong(max(bound, k.cacheBound(cached, c.side)), "%s has two MACs: %v answers, and the client's cache has %v", where, answers[0], cached.owner)
	}
	serves := func(m *machine) bool { return m.on(c.side) && k.nodeOf(m).role == worker && s.accepts(k.nodeOf(m)) }
	well := k.wellCandidate(s, c.side)
	switch {
	case well == nil || slices.ContainsFunc(answers, serves):
	case k.alone != nil && k.alone.planned && k.standsIn() && k.workers > 1:
		wrong(0, "%s lost a request to a planned change, while %s is well", where, well)
	default:
		wrong(bound, "%s is dark while %s is well: the answers are %v", where, well, answers)
	}
}

// unnoticed returns how long two owners may not know of each other. If a partition heals
// and their gossip stays cut, only a periodic announcement tells them.
func (k *checker) unnoticed() time.Duration {
	if time.Since(k.healed) < refreshWithin+disputeWithin && slices.ContainsFunc(k.nodes, k.filtered) {
		return refreshWithin
	}
	return 0
}

// strangers tells whether an announcer has started behind a firewall that still cuts its gossip.
// On links without addresses it takes other owners for foreign stations, and yields to none.
func (k *checker) strangers() bool {
	return k.bareLinks && slices.ContainsFunc(k.nodes, func(n *node) bool { return n.runs() && n.announcer.unmet && k.filtered(n) })
}

// cacheBound returns how long an entry of a client's cache may be wrong, if that is longer than usual.
func (k *checker) cacheBound(e neighbour, side int) time.Duration {
	ended := e.process == nil || e.process.dead || e.process.stalled || !e.process.machine.on(side)
	if e.owner != nil && ended && (e.unheard || e.learnt.Before(k.healed)) {
		return refreshWithin
	}
	return 0
}

// wellCandidate returns a node that could and may announce a Service, or nil.
func (k *checker) wellCandidate(s *service, side int) *node {
	var candidate *node
	together := 0
	for _, n := range k.nodes {
		if !n.on(side) || !n.runs() || k.majority && k.filtered(n) && k.hit(n) {
			continue
		}
		together++
		if n.role == worker && s.accepts(n) && time.Since(n.plugged) > carrierDelay {
			candidate = n
		}
	}
	if k.majority && 2*together <= k.workers+k.controlPlanes {
		return nil
	}
	return candidate
}

// hit tells whether a fault lasts that hits the node.
func (k *checker) hit(n *node) bool {
	for f := range k.active {
		if slices.Contains(f.hits, n) {
			return true
		}
	}
	return false
}

// checkQuorum checks that with quorum: majority only one side of a partition
// answers. That holds while the Nodes of the announcers are Ready.
func (k *checker) checkQuorum(s *service, wrong report) {
	if !k.majority || len(k.segments()) < 2 || slices.ContainsFunc(k.nodes, func(n *node) bool { return n.unreachable }) {
		return
	}
	if near, far := k.clients[0].answers[s.address], k.clients[1].answers[s.address]; len(near) > 0 && len(far) > 0 {
		wrong(agreeWithin+time.Duration(len(k.nodes))*perLostPeer, "%s is answered on both sides despite the quorum: by %v and %v", s.address, near, far)
	}
}

// checkCondition compares Announced with the wire. It needs announcers that all
// reach each other and the API server, and most of them: the controller reports
// their absence, and it is not simulated.
func (k *checker) checkCondition(s *service, wrong report) {
	running := 0
	for _, n := range k.nodes {
		switch {
		case !n.runs():
		case n.side != 0 || !k.api.reaches(n.machine) || k.filtered(n) || n.announcer.behind():
			return
		default:
			running++
		}
	}
	if 2*running <= k.workers+k.controlPlanes {
		return
	}
	c, answers := k.condition(s, config.ConditionAnnounced), k.clients[0].answers[s.address]
	owner := config.ParseOwnerReports(c.Message)[s.address].Owner
	bound := reportWithin
	if c.Reason == status.AddressConflict {
		bound = conflictWithin
	}
	switch announced := c.Status == metav1.ConditionTrue; {
	case len(answers) == 0 && announced, len(answers) == 1 && (!announced || owner != answers[0].name):
		wrong(bound, "%s has Announced=%s (%s), but the answers are %v", s.name, c.Status, c.Message, answers)
	}
}

// standsIn tells whether every announcer can stand in for every other.
func (k *checker) standsIn() bool {
	return !k.noStandIns && !k.bareLinks && !slices.ContainsFunc(k.nodes, func(n *node) bool {
		return n.rules != 0 && n.rules < firstStandInRules
	})
}

// excuseFaults lets addresses leave the nodes that lasting faults hit, and return.
func (k *checker) excuseFaults() {
	if k.majority && k.wellCandidate(k.services[0], 0) == nil {
		k.excuse(k.nodes) // without a quorum, all give up everything
	}
	k.excuseExpiredHolds()
	for n, until := range k.mayLose {
		if time.Now().Before(until) && n.runs() && n.announcer.behind() {
			k.excuse([]*node{n}) // its watches have not recovered yet
		}
	}
	for n, until := range k.mayGain {
		if time.Now().Before(until) && !n.runs() {
			k.excuseReturn(n) // it begins to settle only when it has synced
		}
	}
	for f := range k.active {
		if f.cost == moves || f.cost == standIn && !(k.standsIn() && k.alone == f) {
			k.excuse(f.hits)
			for _, n := range f.hits {
				if !f.inOneView {
					k.apart[n] = time.Now().Add(agreeWithin)
				}
			}
		}
	}
}

// excuseExpiredHolds lets addresses leave a node whose announcer has been away, or has waited
// for the API server, so long that membership.standIn may pass.
func (k *checker) excuseExpiredHolds() {
	for _, n := range k.nodes {
		switch {
		case n.runs() && !k.hit(n) || k.attended[n].IsZero():
			k.attended[n] = time.Now()
		case time.Since(k.attended[n]) > k.config.Membership.StandIn-agreeWithin && n.role != bystander:
			k.excuse([]*node{n})
			k.apart[n] = time.Now().Add(agreeWithin)
		}
	}
}

func (k *checker) excuse(nodes []*node) {
	for _, n := range nodes {
		k.mayLose[n] = time.Now().Add(leaveWithin)
		k.excuseReturn(n)
	}
}

// excuseReturn lets a node take addresses back until it has settled.
func (k *checker) excuseReturn(n *node) {
	settling := 3*k.config.Membership.Settle + leaveWithin // it may take that long to shorten its wait
	if !k.standsIn() {
		settling = time.Hour
	}
	if until := time.Now().Add(settling + leaveWithin); until.After(k.mayGain[n]) {
		k.mayGain[n] = until
	}
}

// moved takes in a change of the first client's cache.
func (k *checker) moved(address netip.Addr, from, to *machine) {
	k.timeline.notes("client")("%s moves from %v to %v", address, from, to)
	switch {
	case !k.rejoining():
		k.checkMove(address, from, to)
	case k.strayed[address] == nil:
		k.strayed[address] = from
	}
}

// rejoining tells whether a partition has just healed. Members then meet one after
// the other and act on partial views, so only where an address ends up counts.
func (k *checker) rejoining() bool { return time.Since(k.healed) < agreeWithin }

// checkMove checks that a move has a cause: a fault of the node that loses the address.
// The return of the one that gains it is a cause only if the address has not taken root.
func (k *checker) checkMove(address netip.Addr, from, to *machine) {
	now, r := time.Now(), k.rooted[address]
	delete(k.rooted, address)
	switch {
	case from == nil, from == to, !now.After(k.mayLose[k.nodeOf(from)]):
	case !r.firm && now.Sub(k.rehomed[address]) < leaveWithin: // its home was drained before it took root
	case now.After(k.mayGain[k.nodeOf(to)]):
		k.fail("%s moves from %s to %s without a cause", address, from, to)
	case r.on == from && r.firm && now.After(k.apart[k.nodeOf(to)]):
		k.fail("%s goes from %s to %s, which has only returned", address, from, to)
	}
}

// root says that an address has been on a machine since a time, while nothing kept the
// controller from learning that. It is firm after rootWithin.
type root struct {
	on    *machine
	since time.Time
	firm  bool
}

func (k *checker) noteRoot(address netip.Addr) {
	r, on := k.rooted[address], k.clients[0].cache[address].owner
	switch {
	case on == nil || k.hash || slices.ContainsFunc(k.nodes, func(n *node) bool { return n.rules != 0 }):
		r = root{}
	case r.on == on && r.firm:
	case r.on != on || !k.reports(k.nodeOf(on)) || !slices.Contains(k.clients[0].answers[address], on):
		r = root{on: on, since: time.Now()}
	default:
		r.firm = time.Since(r.since) > rootWithin
	}
	k.rooted[address] = r
}

// reports tells whether a node's announcer can tell the controller of a move, and sees a majority.
func (k *checker) reports(n *node) bool {
	return n.runs() && n.on(0) && !n.drained && k.api.reaches(n.machine) && !n.announcer.behind() && !k.filtered(n) && k.hasMajority(0)
}

// hasMajority tells whether most announcers run on one side.
func (k *checker) hasMajority(side int) bool {
	running := 0
	for _, n := range k.nodes {
		if n.runs() && n.on(side) {
			running++
		}
	}
	return 2*running > k.workers+k.controlPlanes
}
