package prober

import (
	"context"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// peerCheck is a PeerCheck together with the suspect that it probes.
type peerCheck struct {
	healthcheck.PeerCheck
	node string
	path plan.Path // the path for hellos; the report is gossiped with its interface
	busy bool      // a probe round is running
}

// updatePeerChecks syncs t.peerChecks with the nodes that this node must probe because they are
// suspected of not forwarding. Existing checks keep their state.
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

// startPeerRound starts at most one due probe round that compares SYNs through a suspect with SYNs
// through other nodes. Such a round sends many SYNs, so other suspects wait for the next tick.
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

// reportsOn returns the forwarding reports to gossip for the interface with the given index.
// Unconfirmed suspicions come last, because gossip has room for only a few reports.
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
