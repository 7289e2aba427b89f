package diagnose

import (
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
)

// policyProblem returns why an admission policy does not confine our service account in namespace,
// or "" if it does. It only recognizes the CEL expressions of our own manifests, and does not
// evaluate them.
func policyProblem(p model.Policy, namespace string) string {
	misses := func(expression string) bool {
		return !strings.Contains(expression, "'system:serviceaccount:"+namespace+":"+p.Permission.Account+"'") &&
			!strings.Contains(expression, "'^system:serviceaccount:[^:]+:"+p.Permission.Account+"$'")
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

// policies checks that admission policies confine our service accounts.
func policies(f facts) Check {
	const name = "policies"
	if f.Policies.Why != "" {
		return unknown(name, f.Policies.Why, "kubectl get validatingadmissionpolicies")
	}
	var problems []string
	for _, p := range f.Policies.Value {
		if problem := policyProblem(p, f.Namespace); problem != "" {
			problems = append(problems, p.Permission.Account+" may "+p.Permission.Verb+" any "+p.Permission.Resource+" freely: the admission policy "+p.Name+" "+problem)
		}
	}
	if len(problems) > 0 {
		return Check{name, Warn, strings.Join(problems, "\n"), "apply the manifests or the chart of this release again"}
	}
	return Check{name, OK, "admission policies confine our accounts", ""}
}
