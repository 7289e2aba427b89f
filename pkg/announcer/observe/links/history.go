package links

import "time"

// History turns successive dumps of one host into Tables. It applies the grace periods and the
// hold-downs, which depend on earlier dumps. The zero value is ready to use.
type History struct {
	grace    gracePeriods
	carriers carriers
}

// Update returns the Table for the latest dump. dropped contains the indices of the interfaces that
// went down since the previous call, however briefly. Update must be called again at the returned
// time, when a grace period or a hold-down expires. That time is zero if none is running.
func (h *History) Update(latest Dump, dropped map[int]bool, now time.Time) (*Table, time.Time) {
	if h.carriers == nil {
		h.carriers = carriers{}
	}
	extended, graceEnds := h.grace.extend(latest, dropped, now)
	table := extended.table()
	table.Subnets = reportedSubnets(table.Links, latest, extended)
	h.grace.markLapsed(table, now)
	holdDownEnds := h.carriers.applyHoldDown(table, dropped, now)
	return table, earliest(graceEnds, holdDownEnds)
}

// earliest returns the earliest non-zero time, or zero if there is none.
func earliest(times ...time.Time) time.Time {
	var first time.Time
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}
