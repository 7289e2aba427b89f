package prober

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
)

// nodeCheck is a NodeCheck together with the node that it probes.
type nodeCheck struct {
	healthcheck.NodeCheck
	node string
	view healthcheck.NodeView
	busy bool // a probe round is running
}

// updateNodeChecks syncs t.nodeChecks with the other current and former members in d. Existing
// checks keep their state.
func (t *checkSet) updateNodeChecks(d *decision) {
	views := healthcheck.NodeViews(d.Snapshot)
	all := make([]*nodeCheck, 0, len(views))
	for _, name := range slices.Sorted(maps.Keys(views)) {
		v := t.nodeCheckOf(name)
		v.view = views[name]
		all = append(all, v)
	}
	t.nodeChecks = all
}

// nodeCheckOf returns the existing check for node, or a new check that is not yet in the list.
func (t *checkSet) nodeCheckOf(node string) *nodeCheck {
	if i, found := slices.BinarySearchFunc(t.nodeChecks, node, func(v *nodeCheck, node string) int { return cmp.Compare(v.node, node) }); found {
		return t.nodeChecks[i]
	}
	return &nodeCheck{node: node}
}

// startNodeRounds starts the kubelet and pod probe rounds that are due, as far as the TCP rate
// limits allow. The other rounds stay due and are not queued, so that a queued baseline cannot
// delay the probes of a node whose announcer has just stopped.
func (r *runState) startNodeRounds(ctx context.Context, now time.Time) {
	t := r.checks
	start := func(kind Kind, next *cursor) {
		away := kind == AwayNode
		for i := range next.over(len(t.nodeChecks)) {
			v := t.nodeChecks[i]
			if v.busy || v.view.Away != away {
				continue
			}
			if r.o.TCP.Throttled(kind) {
				return
			}
			r.startNodeRound(ctx, now, kind, v)
		}
	}
	start(AwayNode, &t.awayNodeCursor)
	start(NodeBaseline, &t.baselineNodeCursor)
}

// startNodeRound starts a round of TCP probes to a node's kubelet and pods, if a round is due. kind
// selects the rate limit.
func (r *runState) startNodeRound(ctx context.Context, now time.Time, kind Kind, v *nodeCheck) {
	round, due := v.Next(now, func() []netip.AddrPort { return r.o.Pods(v.node) })
	if !due {
		return
	}
	wait := r.o.TCP.Start(ctx, kind, round.Targets(r.o.Kubelet(v.node)))
	r.checks.start(ctx, &v.busy, func(context.Context) func() {
		answers := round.Result(wait())
		return func() { v.Record(time.Now(), round, answers) }
	})
}

// actOnGone publishes the set of nodes whose announcer, kubelet and pods have stopped responding.
// If this node is the stand-in responsible for such a node, it also ends that node's hold, so that
// its IPs fail over.
func (r *runState) actOnGone() {
	gone := map[string]healthcheck.GoneFinding{}
	for _, v := range r.checks.nodeChecks {
		if f, isGone := v.Gone(); isGone {
			gone[v.node] = f
		}
	}
	r.mu.Lock()
	before := r.gone
	r.gone = gone
	r.mu.Unlock()
	if !maps.Equal(before, gone) {
		r.logGone(before, gone)
		r.o.GoneChanged()
	}
	for _, h := range r.checks.forwardingChecks {
		if h.owner.Away && r.checks.nodeCheckOf(h.owner.Name).EndsHold() {
			r.o.Release(h.owner.Name, detector.NodeGone)
		}
	}
}

// logGone logs a warning for each unresponsive node that is in gone but not in before.
func (p *Prober) logGone(before, gone map[string]healthcheck.GoneFinding) {
	for node, f := range gone {
		if _, known := before[node]; !known {
			silence := time.Since(f.Since).Round(10 * time.Millisecond)
			p.o.Log.Warn("no answer from the announcer, the kubelet or the pods of a node", "member", node, "for", silence, "witnesses", !f.MayBeCutOff)
		}
	}
}

// Gone returns the nodes whose announcer, kubelet and pods have all stopped responding, by name.
// The caller must not modify the result.
func (p *Prober) Gone() map[string]healthcheck.GoneFinding {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gone
}
