package prober

import (
	"context"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// peerCheck is the check of one node that has its announcer, and may not forward.
type peerCheck struct {
	healthcheck.PeerCheck
	node string
	path plan.Path // where hellos go; the report is gossiped with that link
	busy bool      // a trial is running
}

// updatePeerChecks keeps a check for each suspect of a decision. A check that stays keeps its state.
func (t *checkSet) updatePeerChecks(d *decision) {
	var all []*peerCheck
	for _, suspect := range healthcheck.Suspects(d.Snapshot, d.verdicts) {
		w := findOrNew(t.peerChecks, func(w *peerCheck) bool { return w.node == suspect.Name })
		w.node = suspect.Name
		w.path = suspect.Targets[0].Path
		w.Update(suspect)
		all = append(all, w)
	}
	t.peerChecks = all
}

// startPeerRound starts one trial that is due. It has many SYNs, so others wait for the next round.
func (r *runState) startPeerRound(ctx context.Context, now time.Time) {
	t := r.checks
	for i := range t.peerCursor.over(len(t.peerChecks)) {
		w := t.peerChecks[i]
		conn := r.connOf(w.path.Link)
		if w.busy || conn == nil {
			continue
		}
		round, due := w.Next(now)
		if !due {
			continue
		}
		mac := w.path.MAC
		own := r.decision.ownAddresses()
		t.start(ctx, &w.busy, func(ctx context.Context) func() {
			replies, stop := conn.listen(func(a answer) bool { return a == answer{mac: mac} })
			defer stop()
			for range healthcheck.ProbesPerRound {
				conn.sendHello(mac, note{})
			}
			outcomes := r.probeTargets(ctx, round.SYNs(), own)
			_, replied := nextAnswer(ctx, replies)
			return func() { w.Record(time.Now(), round, outcomes, replied) }
		})
		return
	}
}

// reportsOn returns the forwarding reports of a link, by its index. Suspicions come last, because
// the gossip has room for only a few.
func (t *checkSet) reportsOn(link int) (reports []plan.ForwardingReport) {
	for _, w := range t.peerChecks {
		if report, has := w.Report(); has && w.path.Link.Index == link {
			reports = append(reports, report)
		}
	}
	for _, h := range t.forwardingChecks {
		if report, has := h.Report(h.owner); has && h.owner.Evidence.Link.Index == link {
			reports = append(reports, report)
		}
	}
	return reports
}
