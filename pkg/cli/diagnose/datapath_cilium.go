package diagnose

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// datapathWithCilium returns the finding, called name, on the nftables rules and the announcer's eBPF
// program where Cilium replaces kube-proxy. The announcers on started have had time to load the
// program, and the announcers on starting have not.
func datapathWithCilium(name string, obs observed.State, started, starting []string) finding.Finding {
	const mayReset = ": connections may be reset when an IP moves"
	checks := featuresWithCilium(name, obs)
	if why := obs.WhyBypassed(serviceproxy.DrainConnections, started); why != "" && len(started) > 0 {
		checks = append(checks, finding.Warning(name, why+mayReset+", and only Cilium applies source ranges",
			"docs/datapath.md#with-cilium lists what the program needs; without it, "+stayWithPod))
	} else if slices.ContainsFunc(obs.Reports.Plan.Verdicts, func(v plan.Verdict) bool { return v.Routed != nil }) {
		checks = append(checks, finding.Warning(name, model.CiliumWithBGP+": they may be reset when the routes change",
			"set loadBalancer.mode=dsr and loadBalancer.algorithm=maglev in Cilium's Helm values, for Services with the policy Cluster"))
	}
	checks = append(checks, limits(name, obs.Summaries, nil)...)
	if len(starting) > 0 {
		checks = append(checks, notWrittenYet(name, starting))
	}
	if len(checks) > 0 {
		return finding.Merge(checks)
	}
	return finding.Pass(name, "the nftables table and the eBPF program are in place on every queried node; draining connections are not counted, because "+
		obs.ServiceProxy.WhyNot(serviceproxy.CountConnections))
}

// featuresWithCilium returns the findings, called name, on egress and gateways, if they are in use.
func featuresWithCilium(name string, obs observed.State) (checks []finding.Finding) {
	const useGateway = "remove the Service's egress annotation, and use Cilium's egress gateway"
	needed, cilium := featuresNeedingRules(obs), obs.Cilium.Value
	if slices.Contains(needed, string(debugapi.PartEgress)) {
		if cilium.ClaimsUnclassed() {
			checks = append(checks, finding.Failure(name, "from Cilium 1.19 egress cuts a pod off, because Cilium drops the replies", useGateway))
		}
		if cilium.RoutesInBPF() {
			checks = append(checks, finding.Failure(name, "pods use their node's IP instead of their egress IP, because Cilium masquerades and routes in eBPF",
				"set bpf.hostLegacyRouting=true in Cilium's Helm values and restart its agents, or "+useGateway))
		}
		if len(checks) == 0 {
			checks = append(checks, finding.Warning(name, "egress may have no effect with Cilium", "docs/platforms.md#cilium lists the limits"))
		}
	}
	if slices.Contains(needed, string(debugapi.PartGateways)) {
		checks = append(checks, finding.Warning(name, "gateways have no effect with Cilium, so a router that checks sources may drop the replies",
			"replace them by the routing rules in docs/vlans.md#with-cilium"))
	}
	return checks
}
