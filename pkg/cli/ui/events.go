package ui

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

// rebalancePause is the longest time between two moves of one rebalance. It is how long that
// command waits for a move by default.
const rebalancePause = time.Minute

// event is one line of the history: a single entry, or the consecutive moves of one rebalance,
// oldest first. That command moves one IP at a time, so its entries would displace all others.
type event []debugapi.Entry

// eventsOf groups entries, which must be sorted by time, into events.
func eventsOf(entries []debugapi.Entry) (events []event) {
	for i, e := range entries {
		if i > 0 && isSameRebalance(entries[i-1], e) {
			events[len(events)-1] = append(events[len(events)-1], e)
		} else {
			events = append(events, event{e})
		}
	}
	return events
}

func isSameRebalance(previous, e debugapi.Entry) bool {
	bothRebalance := previous.Cause == plan.CauseRebalanced && e.Cause == plan.CauseRebalanced
	return bothRebalance && e.Time.Sub(previous.Time) <= rebalancePause
}

// merged returns the event as one entry, with the time of its last move. From and To list all nodes.
func (ev event) merged() debugapi.Entry {
	var from, to []string
	var addresses []debugapi.ServiceAddress
	for _, e := range ev {
		from, to = append(from, e.From), append(to, e.To)
		addresses = append(addresses, e.Addresses...)
	}
	e := ev[len(ev)-1]
	e.From, e.To = output.ShortList(finding.Distinct(from)), output.ShortList(finding.Distinct(to))
	e.Addresses = addresses
	return e
}

// byNodes splits the event into one event for each pair of old and new owner.
func (ev event) byNodes() (parts []event) {
	for _, e := range ev {
		i := slices.IndexFunc(parts, func(part event) bool { return part[0].From == e.From && part[0].To == e.To })
		if i < 0 {
			parts = append(parts, event{e})
		} else {
			parts[i] = append(parts[i], e)
		}
	}
	return parts
}
