package prober

import (
	"context"
	"iter"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// maxRoundsPerTick limits how many probe rounds on packet sockets start in one tick. It bounds a
// node's probe traffic, however many announcers are down.
const maxRoundsPerTick = 8

// checkSet contains this node's checks of other nodes and their stand-ins. Each probe round waits
// for replies in its own goroutine, but only Run's goroutine modifies a check.
type checkSet struct {
	nodeChecks       []*nodeCheck // sorted by name
	forwardingChecks []*forwardingCheck
	macChecks        []*macCheck
	standInChecks    []*standInCheck
	peerChecks       []*peerCheck
	standsIn         bool // this node stands in for some address

	// Cursors into nodeChecks.
	awayNodeCursor, baselineNodeCursor cursor

	// Cursors into the concatenation of forwardingChecks, macChecks and standInChecks.
	heldCursor, baselineCursor cursor

	peerCursor cursor // into peerChecks

	running sync.WaitGroup // the probe rounds in progress
	done    chan func()    // a finished round sends the function that records its result
}

// A cursor is the index at which the last iteration over a list stopped, so that every entry gets
// its turn.
type cursor int

// over iterates over the indexes below n, starting where the previous loop broke off and wrapping
// around.
func (c *cursor) over(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for range n {
			*c %= cursor(n)
			if !yield(int(*c)) {
				return
			}
			*c++
		}
	}
}

// forwardingCheck is a ForwardingCheck together with the owner that it probes.
type forwardingCheck struct {
	healthcheck.ForwardingCheck
	owner healthcheck.Owner
	busy  bool // a probe round is running
}

// standInCheck is a StandInCheck together with the stand-in that it probes.
type standInCheck struct {
	healthcheck.StandInCheck
	standIn healthcheck.StandIn
	busy    bool // a probe round is running
}

func newCheckSet() *checkSet { return &checkSet{done: make(chan func())} }

// update syncs all lists with the checks that this node must run according to d. Existing checks
// keep their state.
func (t *checkSet) update(d *decision) {
	t.updateNodeChecks(d)
	t.updatePeerChecks(d)
	var forwardingChecks []*forwardingCheck
	var macChecks []*macCheck
	for _, o := range healthcheck.Owners(d.Snapshot, d.verdicts) {
		h := findOrNew(t.forwardingChecks, func(h *forwardingCheck) bool { return h.owner.Name == o.Name })
		h.owner = o
		forwardingChecks = append(forwardingChecks, h)
		macChecks = append(macChecks, t.macChecksOf(h)...)
	}
	var standInChecks []*standInCheck
	for _, s := range healthcheck.StandIns(d.Snapshot, d.verdicts) {
		a := findOrNew(t.standInChecks, func(a *standInCheck) bool {
			samePath := a.standIn.MAC == s.MAC && a.standIn.Link.Index == s.Link.Index
			return a.standIn.Address == s.Address && samePath
		})
		a.standIn = s
		standInChecks = append(standInChecks, a)
	}
	t.forwardingChecks = forwardingChecks
	t.macChecks = macChecks
	t.standInChecks = standInChecks
	t.standsIn = len(plan.StandsInFor(d.verdicts, d.Node)) > 0
}

// findOrNew returns the first known check that matches, or else a new one.
func findOrNew[T any](known []*T, is func(*T) bool) *T {
	if i := slices.IndexFunc(known, is); i >= 0 {
		return known[i]
	}
	return new(T)
}

// startRounds starts up to maxRoundsPerTick due probe rounds of the forwarding, MAC and stand-in
// checks. Checks of nodes whose announcer is down take priority over baselines.
func (r *runState) startRounds(ctx context.Context, now time.Time) {
	t := r.checks
	started := 0
	start := func(held bool, next *cursor) {
		for i := range next.over(len(t.forwardingChecks) + len(t.macChecks) + len(t.standInChecks)) {
			if started == maxRoundsPerTick {
				return
			}
			if t.targetIsHeld(i) != held {
				continue
			}
			wasDue := r.startRound(ctx, now, i)
			if wasDue {
				started++
			}
		}
	}
	start(true, &t.heldCursor)
	start(false, &t.baselineCursor)
}

// targetIsHeld reports whether check i concerns a node whose announcer is down. i indexes the
// concatenation of forwardingChecks, macChecks and standInChecks.
func (t *checkSet) targetIsHeld(i int) bool {
	switch {
	case i < len(t.forwardingChecks):
		return t.forwardingChecks[i].owner.Away
	case i < len(t.forwardingChecks)+len(t.macChecks):
		return t.macChecks[i-len(t.forwardingChecks)].forwarding.owner.Away
	}
	return true // only such a node has a stand-in
}

// startRound starts a probe round of check i if one is due, and reports whether it did. i indexes
// the concatenation of forwardingChecks, macChecks and standInChecks.
func (r *runState) startRound(ctx context.Context, now time.Time, i int) bool {
	t := r.checks
	if i < len(t.forwardingChecks) {
		return r.startForwardingRound(ctx, now, t.forwardingChecks[i])
	}
	i -= len(t.forwardingChecks)
	if i < len(t.macChecks) {
		return r.startMACRound(ctx, now, t.macChecks[i])
	}
	return r.startStandInRound(ctx, now, t.standInChecks[i-len(t.macChecks)])
}

// start runs one probe round. It calls probe in a new goroutine, with a timeout of ProbeTimeout.
// probe returns a function that records the result, which is then called in Run's goroutine. *busy
// is true until then.
func (t *checkSet) start(ctx context.Context, busy *bool, probe func(context.Context) (record func())) {
	*busy = true
	t.running.Go(func() {
		waiting, cancel := context.WithTimeout(ctx, healthcheck.ProbeTimeout)
		record := probe(waiting)
		cancel()
		finish := func() {
			*busy = false
			record()
		}
		select {
		case t.done <- finish:
		case <-ctx.Done():
		}
	})
}

// startForwardingRound starts a round of SYN probes through an owner if a round is due, and reports
// whether it did. If the check then fails while the owner's announcer is down, the owner's IPs fail
// over.
func (r *runState) startForwardingRound(ctx context.Context, now time.Time, h *forwardingCheck) bool {
	if h.busy {
		return false
	}
	syns, due := h.Next(now, h.owner)
	if !due {
		return false
	}
	round := healthcheck.PeerRound{Targets: syns, Controls: h.Controls(h.owner)}
	name := h.owner.Name
	own := r.decision.ownAddresses()
	r.checks.start(ctx, &h.busy, func(ctx context.Context) func() {
		signs := round.ForwardingResult(r.probeTargets(ctx, round.SYNs(), own))
		return func() {
			signs.Kubernetes = r.checks.nodeCheckOf(name).LastResult()
			why, ends := h.Record(time.Now(), h.owner, signs)
			// The check may have been reassigned to another node during the round.
			if ends && slices.Contains(r.checks.forwardingChecks, h) {
				r.o.Release(name, why)
			}
		}
	})
	return true
}

// probeTargets sends a SYN to each target in parallel, and returns the outcomes in the same order
// once all have replied or ctx is done. own contains this node's fallback source addresses.
func (p *Prober) probeTargets(ctx context.Context, syns []healthcheck.Target, own []netip.Addr) []healthcheck.PortResult {
	var probing sync.WaitGroup
	outcomes := make([]healthcheck.PortResult, len(syns))
	for i, target := range syns {
		if w := p.connOf(target.Link); w != nil {
			probing.Go(func() { outcomes[i], _ = w.probeSYN(ctx, target, own) }) // a send error counts as a timeout
		}
	}
	probing.Wait()
	return outcomes
}

// startStandInRound starts a round that tests a stand-in's proxy ARP replies if a round is due, and
// reports whether it did. If the check then fails, the owner's IPs fail over.
func (r *runState) startStandInRound(ctx context.Context, now time.Time, a *standInCheck) bool {
	standIn := a.standIn
	l := r.links[standIn.Link.Index]
	hasConn := l != nil && l.conn != nil
	due := !a.busy && a.Due(now)
	if !due || !hasConn {
		return false
	}
	w := l.conn
	r.checks.start(ctx, &a.busy, func(ctx context.Context) func() {
		replied, reply := w.probeStandIn(ctx, standIn)
		return func() {
			ends, dropped := a.Record(time.Now(), replied, reply)
			if dropped {
				l.monitor.RecordStandInDropped()
			}
			if ends {
				r.o.Release(standIn.Owner, detector.StandInUnheard)
			}
		}
	})
	return true
}

// probeStandIn sends ARP or NDP requests for s.Address to a stand-in, and a hello that queries
// whether it stands in for that IP. If the node denies that, another node may respond, so the
// request is also broadcast. It returns whether an ARP or NDP reply arrived, and the reply to the
// hello.
func (lc *linkConn) probeStandIn(ctx context.Context, s healthcheck.StandIn) (replied bool, reply healthcheck.Reply) {
	confirmation := answer{mac: s.MAC, note: noteOf(s.Address)}
	denial := answer{mac: s.MAC}
	answers, stop := lc.listen(func(a answer) bool { return a.address == s.Address || a == confirmation || a == denial })
	defer stop()
	for range healthcheck.ProbesPerRound {
		lc.sendQuery(s.MAC, s.Address)
	}
	lc.sendHello(s.MAC, confirmation.note)
	broadcast := false
	for {
		a, ok := nextAnswer(ctx, answers)
		switch {
		case !ok:
			return false, reply
		case a == confirmation:
			reply = healthcheck.Confirms
		case a != denial && broadcast:
			return true, healthcheck.Denies // the answer may be another node's
		case a != denial:
			return true, reply
		case reply == healthcheck.NoReply: // the reply to another hello looks the same
			reply = healthcheck.Denies
			broadcast = true
			lc.sendQuery("", s.Address)
		}
	}
}
