package drain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// A tally counts how the connections of a drained node end. The announcer reports only how many
// are open for each IP, and drops an IP from its report when connection draining ends. The
// connections that were still open in the report before are cut.
type tally struct {
	watched  bool               // at least one report had an IP whose connections were draining
	open     map[netip.Addr]int // in the last report
	finished int                // closed by the client or by the pod
	cut      int

	// mayBeReset is true if the announcer has reported a cause of resets. A reset connection cannot
	// be told from a finished one.
	mayBeReset bool
}

// next returns the tally updated with the announcer's next report, p. open has the number of open
// connections for each IP that is still draining in p.
func (t tally) next(open map[netip.Addr]int, p debugapi.Plan) tally {
	for address, before := range t.open {
		now, draining := open[address]
		switch {
		case draining:
			t.finished += max(before-now, 0)
		case announces(p, address):
			// The IP is back on the node, so its connections go on.
		default:
			t.cut += before
		}
	}
	t.watched = t.watched || len(open) > 0
	t.mayBeReset = t.mayBeReset || len(p.Datapath.ResetCauses) > 0
	t.open = open
	return t
}

// announces reports whether the node that sent p announces an IP, by layer 2 or by BGP.
func announces(p debugapi.Plan, address netip.Addr) bool {
	for _, session := range p.BGP {
		if slices.ContainsFunc(session.Advertised, func(r plan.Route) bool { return r.Prefix.Contains(address) }) {
			return true
		}
	}
	return slices.ContainsFunc(p.Answering, func(a plan.Announcement) bool { return a.Address == address })
}

func (t tally) String() string {
	switch {
	case !t.watched:
		// The node had no IP, or connection draining is off, or it ended before this command began.
		return "any that were still open when the advertisement's linger ran out were cut"
	case t.mayBeReset && t.finished > 0:
		return fmt.Sprintf("while this command waited, %d ended, and may have been reset", t.finished+t.cut)
	case t.cut > 0:
		return fmt.Sprintf("while this command waited, %d finished, %d cut when the advertisement's linger ran out", t.finished, t.cut)
	case t.finished > 0:
		return fmt.Sprintf("while this command waited, %d finished, 0 cut", t.finished)
	}
	return "any that finished or were cut earlier are not counted"
}
