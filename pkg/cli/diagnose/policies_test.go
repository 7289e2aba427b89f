package diagnose

import (
	"os"
	"strings"
	"testing"
)

func TestPoliciesMustConfineTheAccountsOfOurNamespace(t *testing.T) {
	const earlier = "request.userInfo.username == 'system:serviceaccount:kube-system:announcer'"
	for want, change := range map[string]func(*Policy){
		"":                                    func(*Policy) {},
		"is missing":                          func(p *Policy) { p.Exists = false },
		"has no binding that denies":          func(p *Policy) { p.Denies = false },
		"is for another namespace or account": func(p *Policy) { p.Conditions = []string{earlier} },
	} {
		all := Policies(Installation{FRRK8s: "frr-k8s-system"})
		for i, file := range []string{"base/announcer-policy.yaml", "base/ccm-dead-nodes.yaml", "bgp-frr-k8s/policy.yaml"} {
			text, err := os.ReadFile("../../../manifests/" + file)
			if err != nil || !strings.Contains(string(text), "policyName: "+all[i].Name+"\n") {
				t.Fatalf("%s does not bind %s: %v", file, all[i].Name, err)
			}
			all[i].Exists, all[i].Denies, all[i].Conditions = true, true, []string{string(text)}
		}
		change(&all[0])
		c := policies(Facts{Namespace: "lb", Policies: Known[[]Policy]{Value: all}})
		if (c.Verdict == OK) != (want == "") || !strings.HasSuffix(c.Seen, want) || strings.Contains(c.Seen, "\n") {
			t.Errorf("got %+v, want %q", c, want)
		}
	}
}
