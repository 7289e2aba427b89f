package diagnose

import (
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// rbac checks that our service accounts have the permissions that they need.
func rbac(obs observed.State) finding.Finding {
	const name = "rights"
	if obs.Denied.Why != "" {
		return finding.Inconclusive(name, obs.Denied.Why, "")
	}
	var missing, manifests, values []string
	for _, r := range obs.Denied.Value {
		if r.Account == config.AnnouncerName && !obs.AnnouncersWanted() {
			continue
		}
		missing = append(missing, r.String())
		if !slices.Contains(manifests, r.Manifests) {
			manifests = append(manifests, r.Manifests)
		}
		if value := helmValue(r); value != "" {
			values = append(values, value)
		}
	}
	if len(missing) == 0 {
		return finding.Pass(name, "both service accounts have all the permissions they need")
	}
	do := "run make deploy or helm upgrade"
	if len(values) > 0 {
		do += " with " + strings.Join(finding.Distinct(values), ", and ")
	}
	do += "; with kustomize, the roles are in " + strings.Join(manifests, ", ")
	return finding.Failure(name, "missing: "+strings.Join(missing, "; "), do)
}

// helmValue describes the Helm value that grants p, or returns "" if the chart always grants it.
func helmValue(p model.Permission) string {
	password, frrK8s := p.Resource == "secrets" && p.Verb == "get", p.Manifests == "manifests/bgp-frr-k8s"
	switch {
	case password && frrK8s:
		return "the Secrets listed in the Helm value bgp.frrK8s.passwordSecrets"
	case password:
		return "the Secrets listed in the Helm value bgp.passwordSecrets"
	case frrK8s:
		return "the Helm value bgp.frrK8s.enabled=true"
	}
	return ""
}

// policyProblem returns why an admission policy has no effect on the installation in namespace, or
// "". It only recognizes the CEL expressions of our own manifests, and does not evaluate them.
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
	case p.Name != model.SourceRangesPolicy && slices.ContainsFunc(p.Conditions, misses):
		return "is for another namespace or account"
	}
	return ""
}

// allowedWithout describes what is possible while p has no effect.
func allowedWithout(p model.Policy) string {
	if p.Name == model.SourceRangesPolicy {
		return "an edit may put a Service's source ranges only into the annotation, which service proxies ignore"
	}
	return p.Permission.Account + " may " + p.Permission.Verb + " any " + p.Permission.Resource + " freely"
}

// policies checks that our admission policies are in effect.
func policies(obs observed.State) finding.Finding {
	const name = "policies"
	if obs.Policies.Why != "" {
		return finding.Inconclusive(name, obs.Policies.Why, "kubectl get validatingadmissionpolicies")
	}
	var problems []string
	for _, p := range obs.Policies.Value {
		if problem := policyProblem(p, obs.Namespace); problem != "" {
			problems = append(problems, allowedWithout(p)+": the admission policy "+p.Name+" "+problem)
		}
	}
	if len(problems) > 0 {
		return finding.Warning(name, strings.Join(problems, "\n"), "install this release, or install it again, with make deploy, Helm or kustomize")
	}
	return finding.Pass(name, "admission policies confine our accounts, and guard source ranges")
}
