package status

import (
	"fmt"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// ReversePathFilter is a reason for a False condition. The owner responds to ARP, but rp_filter
// drops the traffic that follows. Changing it is an API change.
const ReversePathFilter = "ReversePathFilter"

// unreachableLink returns a failure state and true if the owner announces v's address on an
// interface that cannot serve clients, because other nodes cannot reach it or rp_filter drops its
// traffic.
func unreachableLink(v *plan.Verdict) (addressState, bool) {
	for _, l := range v.OwnersLinks() {
		if l.Unheard && v.Behind[v.Owner] == plan.Unheard {
			return notAnnounced(plan.Unheard, fmt.Sprintf("%s answers for %s, but other nodes get no reply from it on %s, and no other node can take over: "+
				"check its cable, switch port and VLAN", v.Owner, v.Address, sanitize.Interface(l.Name))), true
		}
	}
	if l, drops := v.DroppingLink(); drops {
		return notAnnounced(ReversePathFilter, fmt.Sprintf("%s answers for %s, but drops all IPv4 on %s: the link has no IPv4 address, and rp_filter is on; "+
			"on each node with such an interface, give it an address, or set net.ipv4.conf.all.rp_filter and net/ipv4/conf/%[3]s/rp_filter to 0", v.Owner, v.Address, sanitize.Interface(l.Name))), true
	}
	return addressState{}, false
}
