package diagnose

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/poolcheck"
	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// poolAddresses warns of addresses in pools that a node or the API server uses. It returns no check
// if there is none.
func poolAddresses(f facts) []Check {
	// The control plane's address has a check of its own.
	reserved := slices.Concat(f.Reports.Plan.World.Reserved, f.ControlPlane.Exposed)
	for i := range f.Nodes.Value {
		reserved = append(reserved, kubenode.Addresses(&f.Nodes.Value[i], v1.NodeInternalIP, v1.NodeExternalIP)...)
	}
	var services []*v1.Service
	for i := range f.Services.Value {
		services = append(services, &f.Services.Value[i])
	}
	warnings := f.Uses.InPools(f.effectiveConfig, services, reserved)
	if len(warnings) == 0 || f.Nodes.Why != "" {
		return nil
	}
	seen, do := warningTexts(warnings)
	return []Check{{"pool-addresses", Warn, lines(seen), lines(do)}}
}

func warningTexts(warnings []poolcheck.Warning) (seen, do []string) {
	for _, w := range warnings {
		seen = append(seen, w.Error.Error())
		do = append(do, w.Do)
	}
	return seen, do
}

// requestsUsedAddress fails if a Service requests an IP outside the pools that a node or the API
// server already uses. It overrides the usual advice to add that IP to a pool.
func requestsUsedAddress(f facts, svc *v1.Service) []Check {
	if !model.RequestsOutsidePools(svc) {
		return nil
	}
	var seen []string
	for _, address := range balancer.RequestOf(svc, nil, f.effectiveConfig.Services.Compatibility).Addresses {
		if use := f.Uses.Describe(address); use != "" {
			seen = append(seen, "it asks for "+address.String()+", which "+use)
		}
	}
	if len(seen) == 0 {
		return nil
	}
	return []Check{{ConfigFinding, Fail, strings.Join(seen, "; "),
		"ask for an unused address of a pool. Do not add this one to a pool: the node that announces it would get the traffic of all its ports"}}
}
