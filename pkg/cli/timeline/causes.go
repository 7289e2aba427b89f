package timeline

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Other nodes can only guess why a node is unreachable. This file replaces their guess where the
// node itself has given a reason.

// ownRecord contains the entries of a node's journal that concern the node itself.
type ownRecord struct {
	starts    []time.Time // when its announcer started
	linkDowns []time.Time // when it gave addresses up because their interface had no carrier
}

func ownRecordOf(node string, entries []debugapi.Entry) (r ownRecord) {
	for _, e := range entries {
		switch {
		case e.Kind == debugapi.Up && e.Node == node:
			r.starts = append(r.starts, e.Time)
		case e.Kind == debugapi.Moved && e.From == node && e.Cause == plan.CauseLinkDown:
			r.linkDowns = append(r.linkDowns, e.Time)
		}
	}
	return r
}

// outage is a period in which other nodes could not reach a node's announcer.
type outage struct {
	lastBack   time.Time // when the previous outage ended
	begin, end time.Time // end is zero if the outage continues
	stopped    bool      // it began with a clean stop
}

// outagesOf pairs Down and Up entries, which must be sorted by time, into the outages of each node,
// oldest first.
func outagesOf(events []observation) map[string][]outage {
	outages := map[string][]outage{}
	lastBack := map[string]time.Time{}
	for _, o := range events {
		all := outages[o.Node]
		continues := len(all) > 0 && all[len(all)-1].end.IsZero()
		switch {
		case o.Kind == debugapi.Down && !continues:
			outages[o.Node] = append(all, outage{lastBack: lastBack[o.Node], begin: o.Time, stopped: o.Cause == plan.CauseAnnouncerStopped})
		case o.Kind == debugapi.Up && continues:
			all[len(all)-1].end = o.Time
			lastBack[o.Node] = o.Time
		}
	}
	return outages
}

// includes reports whether t falls within the outage, allowing for clock skew between nodes.
func (o outage) includes(t time.Time) bool {
	return t.After(o.begin.Add(-skewThreshold)) && (o.end.IsZero() || t.Before(o.end.Add(skewThreshold)))
}

// linkWasDown reports whether the node's announcer ran throughout the outage o and recorded that
// its interface was down. It records that before the other nodes notice, or when it reaches them
// again. A node that loses power may lose carrier first, so a restart rules this cause out.
func (r ownRecord) linkWasDown(o outage) bool {
	belongsToOutage := func(t time.Time) bool {
		justBefore := t.Before(o.begin) && o.begin.Sub(t) < duplicateWindow
		return t.After(o.lastBack) && (justBefore || o.includes(t))
	}
	return slices.ContainsFunc(r.linkDowns, belongsToOutage) && !slices.ContainsFunc(r.starts, o.includes)
}

// withOwnCauses corrects the causes in observations that are sorted by time. Where other nodes only
// guessed why a node was unreachable, it substitutes the node's own reason: a clean stop, or an
// interface that was down. It drops Down entries that become duplicates.
func withOwnCauses(events []observation, records map[string]ownRecord) (out []observation) {
	outages := outagesOf(events)
	for _, o := range events {
		if !slices.Contains(suspicionCauses, o.Cause) {
			out = append(out, o)
			continue
		}
		node := o.Node
		if o.Kind == debugapi.Moved {
			node = o.From
		}
		during, found := latestOutageAt(outages[node], o.Time)
		switch {
		case !found:
		case during.stopped && o.Cause == plan.CauseNotForwarding && o.Time.Sub(during.begin) < duplicateWindow:
			// The node is shutting down, so its pods have stopped too.
			o.Cause = plan.CauseAnnouncerStopped
		case records[node].linkWasDown(during):
			o.Cause = plan.CauseLinkDown
		}
		causeIsOwn := !slices.Contains(suspicionCauses, o.Cause)
		repeatsOutage := o.Kind == debugapi.Down && causeIsOwn && o.Time.After(during.begin)
		if !repeatsOutage {
			out = append(out, o)
		}
	}
	return out
}

// latestOutageAt returns the last outage that began at or before t, and reports whether it includes
// t.
func latestOutageAt(outages []outage, t time.Time) (outage, bool) {
	for _, o := range slices.Backward(outages) {
		if !o.begin.After(t) {
			return o, o.includes(t)
		}
	}
	return outage{}, false
}
