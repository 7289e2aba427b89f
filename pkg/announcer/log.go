package announcer

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// passLog logs the changes between reconcile passes. Its fields are the last logged state.
type passLog struct {
	*slog.Logger
	failure    string         // the error of the last pass; empty if it succeeded
	rank       string         // why this node ranks lower than others; empty if it does not
	booted     bool           // see plan.Standing.Booted
	forwarding string         // see plan.Standing.ForwardingFault
	standingIn map[string]int // number of addresses for which this node stands in, by owner
}

func (l *passLog) pass(p Pass) {
	l.outcome(p.Err, p.Snapshot.Node != "")
	l.forwardingFault(p.Snapshot.Self.ForwardingFault)
	l.changes(p)
	l.standIns(p)
}

// outcome logs the reconcile error err when it first occurs, changes or clears. decided indicates
// whether any election has run yet. Before that, an error is a normal part of startup and is logged
// at Info level.
func (l *passLog) outcome(err error, decided bool) {
	was := l.failure
	l.failure = ""
	if err != nil {
		l.failure = err.Error()
	}
	switch {
	case l.failure == was:
	case err == nil:
		l.Info("reconcile recovered")
	case !decided:
		l.Info("not ready to announce yet", "because", err)
	default:
		l.Warn("reconcile failed, keeping the announcements and retrying", "err", err)
	}
}

// rankChanges logs when this node starts settling (hold-down), when that period is shortened, and
// when the reason for its lower election rank otherwise changes.
func (l *passLog) rankChanges(s selfstate.SelfState) {
	was := l.rank
	l.rank = s.Reason
	r := s.Settled
	switch {
	case r.Wait > 0 && r.Began:
		l.Info("settling, other nodes are preferred", "for", r.Wait, "departures", r.Departures)
	case r.Wait > 0:
		l.Info("settle time shortened", "to", r.Wait)
	case l.rank == was:
	case !s.PromotionPendingSince.IsZero():
		l.rank = was // the promotion awaits a gossip ping, usually for a millisecond
	case l.rank == "":
		l.Info("this node has its normal rank again")
	default:
		l.Info("other nodes are preferred", "because", l.rank)
	}
}

// bootWait logs when this node's wait after a boot begins and ends.
func (l *passLog) bootWait(now time.Time, r settling.BootResult) {
	switch {
	case r.Waiting() == l.booted:
	case r.Waiting():
		l.Info("this node has booted or is new, waiting for its pod network to start", "for", r.Until.Sub(now))
	default:
		l.Info("the wait after the boot is over")
	}
	l.booted = r.Waiting()
}

// forwardingFault logs when this node's failure to forward traffic starts, changes or ends. fault
// describes the failure, and is empty if there is none.
func (l *passLog) forwardingFault(fault string) {
	switch fault {
	case l.forwarding:
	case "":
		l.Info("the forwarding fault of this node has ended")
	default:
		l.Warn("this node does not forward", "seen", fault)
	}
	l.forwarding = fault
}

// changes logs the addresses that this node has gained or lost in p. An address that is left
// without an owner is logged at Info level by only one node in the cluster.
func (l *passLog) changes(p Pass) {
	node := p.Snapshot.Node
	reporters := plan.ReportersAmong(p.Snapshot.Members)
	decided := plan.Outcome{Verdicts: p.Verdicts}
	for _, c := range p.Changes {
		lostHere := c.From == node && hasChange(p.Lost, c.Address)
		orphaned := c.To == "" && c.Cause != plan.Released
		switch {
		case c.Unreachable():
			l.Warn("address unreachable: the interface is down on every candidate", changeAttributes(c)...)
		case c.To == node, lostHere:
			// The loops below log these. A gain is logged once the speaker announces the address.
		case orphaned && reporters.Reports(node, decided.Verdict(c.Address)):
			l.Info("nobody announces", changeAttributes(c)...)
		default:
			l.Debug("announced elsewhere", changeAttributes(c, "node", c.To)...)
		}
	}
	for _, c := range p.Lost {
		l.Info("no longer announcing", changeAttributes(c, "now", c.To)...)
	}
	for _, c := range p.Gained {
		l.Info("announcing", changeAttributes(c.Change, "node", c.To, "links", strings.Join(c.Links, ", "))...)
	}
}

// standIns logs when this node starts or stops doing proxy ARP for a node whose announcer is down.
func (l *passLog) standIns(p Pass) {
	now := plan.StandsInFor(p.Verdicts, p.Snapshot.Node)
	for owner, n := range now {
		if l.standingIn[owner] == 0 {
			l.Info("standing in for a node that is up while its announcer is not running", "for", owner, "addresses", n)
		}
	}
	for owner := range l.standingIn {
		if now[owner] == 0 {
			l.Info("no longer standing in", "for", owner)
		}
	}
	l.standingIn = now
}

// hasChange reports whether changes, which must be sorted by address, has an entry for address.
func hasChange(changes []plan.Change, address netip.Addr) bool {
	_, found := slices.BinarySearchFunc(changes, address, func(c plan.Change, a netip.Addr) int { return c.Address.Compare(a) })
	return found
}

// changeAttributes returns the log attributes for c: the address, the given key-value pairs, and
// then the former owner, reason, Services and cause.
func changeAttributes(c plan.Change, attrs ...any) []any {
	out := append([]any{"address", c.Address}, attrs...)
	switch {
	case c.From != "":
		out = append(out, "was", c.From, "because", string(c.Cause))
	case c.To == "":
		out = append(out, "because", string(c.Cause))
	case c.Cause != "":
		out = append(out, "before", string(c.Cause))
	}
	out = append(out, "service", strings.Join(c.Services, ","))
	if c.From != "" || c.To != "" {
		out = append(out, "cause", string(c.Why))
	}
	return out
}
