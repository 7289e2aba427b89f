package diagnose

import (
	"os"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

func TestPoliciesMustConfineTheAccountsOfOurNamespace(t *testing.T) {
	const earlier = "request.userInfo.username == 'system:serviceaccount:kube-system:announcer'"
	for want, change := range map[string]func(*model.Policy){
		"":                                    func(*model.Policy) {},
		"is missing":                          func(p *model.Policy) { p.Exists = false },
		"has no binding that denies":          func(p *model.Policy) { p.Denies = false },
		"is for another namespace or account": func(p *model.Policy) { p.Conditions = []string{earlier} },
	} {
		all := model.Policies(model.Installation{FRRK8s: "frr-k8s-system"})
		for i, file := range []string{"base/announcer-policy.yaml", "base/ccm-policy.yaml", "base/ccm-policy.yaml", "base/source-ranges-policy.yaml", "bgp-frr-k8s/policy.yaml"} {
			text, err := os.ReadFile("../../../manifests/" + file)
			if err != nil || !strings.Contains(string(text), "policyName: "+all[i].Name+"\n") {
				t.Fatalf("%s does not bind %s: %v", file, all[i].Name, err)
			}
			all[i].Exists, all[i].Denies, all[i].Conditions = true, true, []string{string(text)}
		}
		change(&all[0])
		c := policies(observed.State{Cluster: &model.Cluster{Namespace: "lb", Policies: model.KnownIf(all, nil)}})
		if (c.Verdict == finding.OK) != (want == "") || !strings.HasSuffix(c.Seen, want) || strings.Contains(c.Seen, "\n") {
			t.Errorf("got %+v, want %q", c, want)
		}
	}
}
