package servicecheck

import (
	"fmt"
	"net/netip"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// RangesFinding is the name of the finding about a family without a source range. Changing it is an
// API change.
const RangesFinding = "ranges"

// closedByRanges warns if a Service has source ranges, but none of the family of address. The spec
// decides, so that the warning also appears before an upgrade closes the IP.
func closedByRanges(_ observed.State, svc *v1.Service, address netip.Addr) []finding.Finding {
	if len(balancer.ClosedIPs(svc, []netip.Addr{address})) == 0 || balancer.IsForeign(balancer.Allocated(svc)) {
		return nil
	}
	family := config.FamilyOf(address)
	cause, remedy := balancer.WhyClosed(address)
	seen := fmt.Sprintf("it serves nobody over %s, because %s", family, cause)
	if mode := balancer.Ingress(svc, address).IPMode; mode == nil || *mode != v1.LoadBalancerIPModeProxy {
		seen = fmt.Sprintf("%s, so kube-proxy admits every %s client; a controller newer than v0.14.0 will admit none", cause, family)
	}
	return []finding.Finding{finding.Warning(RangesFinding, seen, remedy+": "+advice.EditService(svc))}
}
