package diagnose

import (
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Policy is a ValidatingAdmissionPolicy that has to confine a right of one of our accounts.
type Policy struct {
	Name  string // also of its binding
	Right Right

	Exists, Denies bool     // Denies: its binding exists, and has the action Deny
	Conditions     []string // the expressions of its matchConditions
}

// Policies returns those of manifests/base, and of manifests/bgp-frr-k8s where it is used.
func Policies(i Installation) []Policy {
	const ccm, announcer = config.ControllerName, config.AnnouncerName
	out := []Policy{
		{Name: "ccm-baremetal-announcer", Right: Right{Account: announcer, Verb: "patch", Resource: "services/status"}},
		{Name: "ccm-baremetal-dead-nodes", Right: Right{Account: ccm, Verb: "patch", Resource: "pods/status"}},
	}
	if i.FRRK8s != "" {
		out = append(out, Policy{Name: "ccm-baremetal-announcer-frr-k8s", Right: Right{
			Account: announcer, Verb: "patch", Group: "frrk8s.metallb.io", Resource: "frrconfigurations", Namespace: i.FRRK8s,
		}})
	}
	return out
}

// fault says why the policy does not confine its account in a namespace, or returns "".
// It knows the expressions of our own manifests, and evaluates none.
func (p Policy) fault(namespace string) string {
	misses := func(expression string) bool {
		return !strings.Contains(expression, "'system:serviceaccount:"+namespace+":"+p.Right.Account+"'") &&
			!strings.Contains(expression, "'^system:serviceaccount:[^:]+:"+p.Right.Account+"$'")
	}
	switch {
	case !p.Exists:
		return "is missing"
	case !p.Denies:
		return "has no binding that denies"
	case slices.ContainsFunc(p.Conditions, misses):
		return "is for another namespace or account"
	}
	return ""
}

func policies(f Facts) Check {
	const name = "policies"
	if f.Policies.Why != "" {
		return unknown(name, f.Policies.Why, "kubectl get validatingadmissionpolicies")
	}
	var faults []string
	for _, p := range f.Policies.Value {
		if fault := p.fault(f.Namespace); fault != "" {
			faults = append(faults, p.Right.Account+" may "+p.Right.Verb+" any "+p.Right.Resource+" freely: the admission policy "+p.Name+" "+fault)
		}
	}
	if len(faults) > 0 {
		return Check{name, Warn, strings.Join(faults, "\n"), "apply the manifests or the chart of this release again"}
	}
	return Check{name, OK, "admission policies confine our accounts", ""}
}
