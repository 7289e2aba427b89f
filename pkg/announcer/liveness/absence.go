package liveness

import "github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"

// absence says why a former member is Absent.
func (m *member) absence() plan.Absence {
	a := plan.Absence{Name: m.name, Cause: plan.CauseAnnouncerLost, Since: m.since}
	if m.said.leaving || m.said.restarting {
		a.Cause = plan.CauseAnnouncerStopped
	}
	switch c := m.machine; {
	case !m.silentSince.IsZero():
		a.Cause, a.Since = plan.CauseMachineSilent, m.silentSince
	case c == nil:
	case c.ended == machineSilent, c.state == Suspect, c.state == Silent:
		a.Cause, a.Since = plan.CauseMachineSilent, c.suspected
	case c.ended == peerReleased && c.reported.After(c.holdSince): // a watcher had missed it
		a.Cause, a.Since = plan.CauseMachineSilent, c.reported
	case c.allowed && holdEnds[c.ended] != "":
		a.Cause = holdEnds[c.ended]
	}
	return a
}

// holdEnds names the ends of a hold that say more than how the announcer went.
var holdEnds = map[cause]plan.Cause{
	timeIsUp: plan.CauseStandInEnded, peerReleased: plan.CauseStandInEnded,
	cause(NotForwarding): plan.CauseNotForwarding, cause(NoSign): plan.CauseNotForwarding, cause(StandInUnheard): plan.CauseStandInEnded,
}
