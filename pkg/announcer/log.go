package announcer

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// passLog logs what passes change. It remembers only what it has logged.
type passLog struct {
	*slog.Logger
	failure    string         // the error of the last pass; empty if it succeeded
	rank       string         // why this node ranks lower than others; empty if it does not
	forwarding string         // see plan.Standing.ForwardingFault
	standingIn map[string]int // for how many addresses this node stands in, by owner
}

func (l *passLog) pass(p Pass) {
	l.outcome(p.Err, p.Snapshot.Node != "")
	l.forwardingFault(p.Snapshot.Self.ForwardingFault)
	l.changes(p)
	l.standIns(p)
}

// outcome logs a failure when it begins, changes and ends. decided tells whether any pass has come
// to a decision yet. Before that, a failure is a normal part of the start.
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

// rankChanges logs when this node begins to settle, when that wait shrinks, and any other change of
// the reason for a lower rank.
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
		l.rank = was // a better rank waits for a gossip ping, mostly for a millisecond
	case l.rank == "":
		l.Info("this node has its normal rank again")
	default:
		l.Info("other nodes are preferred", "because", l.rank)
	}
}

// forwardingFault logs when such a fault begins, changes and ends.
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

// changes logs the addresses that this node has gained or lost. Of all nodes, only one logs an
// address that has no owner any more.
func (l *passLog) changes(p Pass) {
	node := p.Snapshot.Node
	reporters := plan.ReportersAmong(p.Snapshot.Members)
	decided := plan.Outcome{Verdicts: p.Verdicts}
	for _, c := range p.Changes {
		lostHere := c.From == node && hasChange(p.Lost, c.Address)
		orphaned := c.To == "" && c.Cause != plan.Released
		switch {
		case c.Unreachable():
			l.Warn("address unreachable: the link is down on every candidate", changeAttributes(c)...)
		case c.To == node, lostHere:
			// The loops below log these. A gain is logged once the speaker answers.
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

// standIns logs when this node starts and stops standing in for another.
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

// hasChange tells whether some changes, sorted by address, have one of an address.
func hasChange(changes []plan.Change, address netip.Addr) bool {
	_, found := slices.BinarySearchFunc(changes, address, func(c plan.Change, a netip.Addr) int { return c.Address.Compare(a) })
	return found
}

// changeAttributes returns the log attributes of a change: the address, then facts, then the causes.
func changeAttributes(c plan.Change, facts ...any) []any {
	out := append([]any{"address", c.Address}, facts...)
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
