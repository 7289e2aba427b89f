package observed

import (
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// BlockedBySysctl reports whether m's forwarding fault names a sysctl. The fault omits a sysctl that
// no Service needs. m must come from the node's own summary.
func BlockedBySysctl(m plan.Member) bool {
	named := func(sysctl string) bool { return sysctl != "" && strings.Contains(m.ForwardingFault, sysctl) }
	return slices.ContainsFunc(m.Links, func(l plan.Link) bool { return named(l.ForwardingOff.IPv4) || named(l.ForwardingOff.IPv6) })
}

// PassedLastProbe reports whether m still ranks as NotForwarding, although the latest probe of
// another node through m has succeeded. The rank lasts until the hold-down ends.
func PassedLastProbe(p debugapi.Plan, m plan.Member) bool {
	if m.Unfit != plan.NotForwarding {
		return false
	}
	for _, report := range healthcheck.Reports(p.World.Members, plan.ReportCleared) {
		if report.Node == m.Name {
			return true
		}
	}
	return false
}

// Repaired reports whether m has passed its last probe, and no sysctl has blocked it since.
func Repaired(p debugapi.Plan, m plan.Member) bool {
	return PassedLastProbe(p, m) && !BlockedBySysctl(m)
}
