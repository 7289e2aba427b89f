package prober

import (
	"context"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
)

// macCheck is a MACCheck together with its target.
type macCheck struct {
	healthcheck.MACCheck
	forwarding *forwardingCheck // the same owner's forwarding check
	to         healthcheck.OwnerMAC
	busy       bool // a probe round is running
}

// macChecksOf returns a check for each MAC of forwarding's owner, reusing existing checks so that
// they keep their state.
func (t *checkSet) macChecksOf(forwarding *forwardingCheck) (out []*macCheck) {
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

// startMACRound starts a round of ARP or NDP probes to one of an owner's MACs if a round is due,
// and reports whether it did. If the check then fails, the owner's IPs fail over.
func (r *runState) startMACRound(ctx context.Context, now time.Time, check *macCheck) bool {
	to := check.to
	conn := r.connOf(to.Link)
	if check.busy || conn == nil {
		return false
	}
	due := check.Due(now, check.forwarding.owner.Away)
	if !due {
		return false
	}
	r.checks.start(ctx, &check.busy, func(ctx context.Context) func() {
		answered := conn.probeMAC(ctx, to)
		return func() {
			ends := check.Record(time.Now(), answered)
			// The check may have been reassigned to another node during the round.
			if !ends || !slices.Contains(r.checks.macChecks, check) {
				return
			}
			// A SYN that was accepted through this MAC overrides the failure.
			forwarding := check.forwarding
			if !forwarding.ForwardsVia(forwarding.owner, check.to) {
				r.o.Release(forwarding.owner.Name, detector.MACUnanswered)
			}
		}
	})
	return true
}

// probeMAC sends unicast ARP or NDP requests for s.Address to s.MAC, and reports whether a reply
// arrives before ctx is done. It ignores the MAC in the reply, because a load-balancing bond may
// use the MAC of any port.
func (lc *linkConn) probeMAC(ctx context.Context, s healthcheck.OwnerMAC) bool {
	answers, stop := lc.listen(func(a answer) bool { return a.address == s.Address })
	defer stop()
	for range healthcheck.ProbesPerRound {
		lc.sendQuery(s.MAC, s.Address)
	}
	_, answered := nextAnswer(ctx, answers)
	return answered
}
