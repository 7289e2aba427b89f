package daemon

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/journal"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// conflictScanInterval is the minimum interval between scans of all Services' conditions for
// address conflicts.
const conflictScanInterval = 2 * time.Second

// openJournal opens the journal, which is stored next to the state file. Without a state file, it
// is kept only in memory.
func openJournal(o Options) *journal.Journal {
	file := o.stateFilePath()
	if file != "" {
		file += ".journal"
	}
	return journal.Open(journal.Options{Node: o.Node, Version: version.String(), File: file, Log: o.Log})
}

// withheldAddresses returns the sorted addresses that speaker does not announce yet, because it is
// still probing for them or another host uses them.
func withheldAddresses(speaker layer2Speaker) (out []netip.Addr) {
	for _, w := range speaker.Withheld() {
		out = append(out, w.Address)
	}
	return out
}

// journalSessions returns the state of each desired BGP session in want, looked up in sessions and
// converted for the journal. It skips sessions that are being shut down.
func journalSessions(want []plan.Peering, sessions []bgp.Session) (out []journal.Session) {
	for _, w := range want {
		if w.Leaving != "" {
			continue
		}
		s := bgp.Session{Unknown: true}
		if i := slices.IndexFunc(sessions, func(s bgp.Session) bool { return s.Peer == w.Peer.Name }); i >= 0 {
			s = sessions[i]
		}
		js := journal.Session{
			Peer: w.Peer.Name, Since: s.Since, Why: s.Why, Routes: w.Routes,
			LostAt: s.LastLoss.Time, LostBecause: s.LastLoss.Reason, RouterKeepsRoutes: w.Peer.GracefulRestart > 0,
		}
		switch {
		case s.Unknown, s.State == bgp.Left:
			js.State = journal.SessionUnknown
		case s.State == bgp.Established, s.State == bgp.Leaving:
			js.State = journal.SessionUp
		default:
			js.State = journal.SessionDown
		}
		if js.State == journal.SessionDown && w.Backend != config.Embedded {
			// FRR reports only the current state.
			js.LostAt = s.Since
			js.LostBecause = cmp.Or(s.Why, string(s.State))
		}
		out = append(out, js)
	}
	return out
}

// conflictCollector collects address conflicts for the journal. It reads other nodes' conflicts
// from the Services' conditions, so that the history survives the loss of the node that saw them.
type conflictCollector struct {
	observed func(service string) status.Condition

	lastScan time.Time
	reported []journal.Conflict
}

// collect returns own, the address conflicts seen by this node, followed by the conflicts that
// other owners have reported in conditions.
func (cc *conflictCollector) collect(p announcer.Pass, own []status.Conflict) (out []journal.Conflict) {
	node := p.Snapshot.Node
	for _, c := range own {
		out = append(out, journal.Conflict{Address: c.Address, Node: node, Text: c.Describe(node)})
	}
	if p.Started.Sub(cc.lastScan) >= conflictScanInterval {
		cc.lastScan = p.Started
		cc.reported = nil
		for i := range p.Verdicts {
			v := &p.Verdicts[i]
			c, ok := condition.ConflictsIn(cc.observed(v.Services[0]).Message)[v.Address]
			if ok && v.Owner != node && c.Owner == v.Owner {
				cc.reported = append(cc.reported, journal.Conflict{Address: v.Address, Node: v.Owner, Text: c.Text})
			}
		}
	}
	return append(out, cc.reported...)
}
