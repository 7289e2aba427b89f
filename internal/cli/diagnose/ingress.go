package diagnose

import (
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ingressBackends suggests markPodsOf: allServices if an ingress controller is behind one of our
// IPs. It is only a hint, so its verdict is OK.
func ingressBackends(f facts) []Check {
	settingWouldHelp := f.effectiveConfig.Nodes.MarkPodsOf == config.OwnServices && f.markingOff() == "" && len(f.linuxNodes()) > 1
	if !settingWouldHelp {
		return nil
	}
	var ingresses []string
	for _, v := range f.Reports.Plan.Verdicts {
		ingresses = append(ingresses, f.Ingresses[v.Address]...)
	}
	if len(ingresses) == 0 {
		return nil
	}
	// The advice is part of Seen, because doctor prints no Do for a check that is OK.
	seen := "Ingresses publish our IPs: " + output.ShortList(distinct(ingresses)) + ". If a node dies, their backends on it get requests for about 50 s, " +
		"unless their Service has " + config.AnnotationMarkDeadPods + "=true.\n" +
		"Hint: set nodes.markPodsOf: allServices to have all backends marked not ready sooner (docs/recipes.md#an-ingress-controller)"
	return []Check{{Name: "ingress-backends", Verdict: OK, Seen: seen}}
}
