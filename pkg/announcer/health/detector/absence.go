package detector

import (
	"cmp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// absence returns the cause and start time of a former member's absence. Evidence about the host
// takes precedence over evidence about the announcer process.
func (m *member) absence() plan.Absence {
	a := plan.Absence{Name: m.name, Cause: plan.CauseAnnouncerLost, Since: m.since}
	if m.meta.leaving || m.meta.restarting {
		a.Cause = plan.CauseAnnouncerStopped
	}
	switch host := m.host; {
	case !m.silentSince.IsZero():
		a.Cause = plan.CauseMachineSilent
		a.Since = m.silentSince
	case host == nil: // there is no host record
	case host.reason == hostSilent, host.state == Suspect, host.state == Silent, host.state == Unreachable:
		a.Cause = plan.CauseMachineSilent
		a.Since = host.suspectedAt
	case host.remoteReason == hostSilent:
		a.Cause = plan.CauseMachineSilent
		a.Since = cmp.Or(host.reportedSuspectAt, m.since)
	case host.holdAllowed():
		reason := cmp.Or(host.remoteReason, host.reason)
		a.Cause = cmp.Or(releaseCauses[reason], a.Cause)
	}
	return a
}

// releaseCauses maps the reason why a hold ended to the cause shown to users. For other reasons,
// the cause only states whether the announcer stopped or was lost.
var releaseCauses = map[ReleaseReason]plan.Cause{
	holdExpired:    plan.CauseStandInEnded,
	memberReleased: plan.CauseStandInEnded,
	StandInUnheard: plan.CauseStandInEnded,
	NotForwarding:  plan.CauseNotForwarding,
	NoSign:         plan.CauseNotForwarding,
	MACUnanswered:  plan.CauseNotForwarding,
	NodeGone:       plan.CauseNotForwarding,
}
