package servicecheck

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// unannouncedExternalIPs warns about IPs of a pool in spec.externalIPs that no Service has. The
// controller ignores that field once the Service has another IP, so editing a Gateway's
// spec.addresses has no effect.
func unannouncedExternalIPs(obs observed.State, svc *v1.Service) []finding.Finding {
	wanted := slices.DeleteFunc(model.UnallocatedExternalIPs(svc), func(a netip.Addr) bool {
		pool, pooled := obs.EffectiveConfig.PoolOf(a)
		return !pooled || pool.AnnouncedByOthers || belongsToAService(obs, a) || belongsToAHost(obs, a)
	})
	if len(wanted) == 0 {
		return nil
	}
	requests := lbrequest.Addresses(svc.Annotations, svc.Spec.LoadBalancerIP, obs.EffectiveConfig.Services.Compatibility)
	where := output.List(annotationsToSet(requests.Sources, "the annotation "+lbrequest.AnnotationAddresses))
	list, verb := finding.AddressList(wanted), "is"
	if len(wanted) > 1 {
		verb = "are"
	}
	return []finding.Finding{finding.Warning(ExternalIPsFinding, "spec.externalIPs has "+list+", which "+verb+" not announced",
		"request "+list+" with "+where+", and list any other IP that the Service should keep\n"+
			"for a Gateway, put annotations under spec.infrastructure.annotations")}
}

// belongsToAService reports whether a Service has address. The announcers' plan adds the Services of
// namespaces that the command has not read.
func belongsToAService(obs observed.State, address netip.Addr) bool {
	for i := range obs.Services.Value {
		if slices.Contains(balancer.IngressIPs(&obs.Services.Value[i]), address) {
			return true
		}
	}
	return obs.Reports.Verdict(address).Address.IsValid()
}

// belongsToAHost reports whether a node or the API server has address, or nodes.excludeAddresses
// lists it. Such an external IP needs no announcement, and the Service must not request it.
func belongsToAHost(obs observed.State, address netip.Addr) bool {
	world := &obs.Reports.Plan.World
	ofNode := slices.ContainsFunc(world.Nodes, func(n plan.Node) bool { return slices.Contains(n.Addresses, address) })
	excluded := slices.ContainsFunc(obs.EffectiveConfig.Nodes.Exclude, func(r netipx.IPRange) bool { return r.Contains(address) })
	return ofNode || excluded || slices.Contains(world.Reserved, address) || obs.Uses.Describe(address) != ""
}
