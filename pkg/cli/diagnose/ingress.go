package diagnose

import (
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ingressBackends suggests markPodsOf: allServices if an ingress controller is behind one of our
// IPs. It is only a hint, so its verdict is OK.
func ingressBackends(obs observed.State) []finding.Finding {
	settingWouldHelp := obs.EffectiveConfig.Nodes.MarkPodsOf == config.OwnServices && obs.MarkingOff() == "" && len(obs.LinuxNodes()) > 1
	if !settingWouldHelp {
		return nil
	}
	var ingresses []string
	for _, v := range obs.Reports.Plan.Verdicts {
		ingresses = append(ingresses, obs.Ingresses[v.Address]...)
	}
	if len(ingresses) == 0 {
		return nil
	}
	// The advice is part of Seen, because doctor prints no Do for a check that is OK.
	seen := "Ingresses publish our IPs: " + output.ShortList(finding.Distinct(ingresses)) + ". If a node dies, their backends on it get requests for about 50 s, " +
		"unless their Service has " + config.AnnotationMarkDeadPods + "=true.\n" +
		"Hint: set nodes.markPodsOf: allServices to have all backends marked not ready sooner (docs/recipes.md#an-ingress-controller)"
	return []finding.Finding{{Name: "ingress-backends", Verdict: finding.OK, Seen: seen}}
}
