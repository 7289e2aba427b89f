package prober

import (
	"context"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
)

// macCheck is the check of one MAC of an owner.
type macCheck struct {
	healthcheck.MACCheck
	forwarding *forwardingCheck // of the same owner
	to         healthcheck.OwnerMAC
	busy       bool // a trial is running
}

// macChecksOf returns a check for each MAC of an owner. A check that stays keeps its state.
func (t *trials) macChecksOf(forwarding *forwardingCheck) (out []*macCheck) {
	for _, s := range forwarding.owner.MACs {
		check := findOrNew(t.macChecks, func(check *macCheck) bool {
			samePath := check.to.MAC == s.MAC && check.to.Link.Index == s.Link.Index
			return check.to.Address == s.Address && samePath
		})
		check.forwarding = forwarding
		check.to = s
		out = append(out, check)
	}
	return out
}

// startMACTrial probes one MAC of an owner if a trial is due, and tells whether it started one.
func (r *runState) startMACTrial(ctx context.Context, now time.Time, check *macCheck) bool {
	to := check.to
	conn := r.connOf(to.Link)
	if check.busy || conn == nil {
		return false
	}
	due := check.Due(now, check.forwarding.owner.Away)
	if !due {
		return false
	}
	r.trials.start(ctx, &check.busy, func(ctx context.Context) func() {
		answered := conn.probeMAC(ctx, to)
		return func() {
			ends := check.Record(time.Now(), answered)
			// A newer decision may have taken this check from this node during the trial.
			if !ends || !slices.Contains(r.trials.macChecks, check) {
				return
			}
			// A SYN that was answered through this MAC overrules the silence.
			forwarding := check.forwarding
			if !forwarding.ForwardsVia(forwarding.owner, check.to) {
				r.o.Release(forwarding.owner.Name, detector.MACUnanswered)
			}
		}
	})
	return true
}

// probeMAC asks a host for its address by unicast, and tells whether it answered. The MAC in the
// answer does not matter: a balancing bond names that of any port.
func (lc *linkConn) probeMAC(ctx context.Context, s healthcheck.OwnerMAC) bool {
	answers, stop := lc.listen(func(a answer) bool { return a.address == s.Address })
	defer stop()
	for range healthcheck.ProbesPerTrial {
		lc.sendQuery(s.MAC, s.Address)
	}
	_, answered := nextAnswer(ctx, answers)
	return answered
}
