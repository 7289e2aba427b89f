package observed

import (
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// BlockedBySysctl reports whether m's forwarding fault names a sysctl. The fault omits a sysctl that
// no Service needs. m must come from the node's own summary.
func BlockedBySysctl(m plan.Member) bool {
	named := func(sysctl string) bool { return sysctl != "" && strings.Contains(m.ForwardingFault, sysctl) }
	return slices.ContainsFunc(m.Links, func(l plan.Link) bool { return named(l.ForwardingOff.IPv4) || named(l.ForwardingOff.IPv6) })
}

// Repaired reports whether m forwards again, and no sysctl has blocked it since the probe that showed
// this.
func Repaired(p debugapi.Plan, m plan.Member) bool { return ForwardsAgain(p, m) && !BlockedBySysctl(m) }
