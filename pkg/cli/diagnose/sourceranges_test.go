package diagnose

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

func TestFamilyWithoutASourceRangeIsAWarning(t *testing.T) {
	closed := func(svc *v1.Service) { svc.Status.LoadBalancer.Ingress[0].IPMode = new(v1.LoadBalancerIPModeProxy) }
	foreign := func(svc *v1.Service) {
		svc.Status.Conditions[0].Status, svc.Status.Conditions[0].Reason = metav1.ConditionFalse, "ForeignAddress"
	}
	for name, c := range map[string]struct {
		change func(*v1.Service)
		want   string
	}{
		"before the upgrade":      {func(*v1.Service) {}, "shop/s1: spec.loadBalancerSourceRanges has no IPv4 range, so kube-proxy admits every IPv4 client"},
		"after the upgrade":       {closed, "shop/s1: it serves nobody over IPv4"},
		"a range of the family":   {func(svc *v1.Service) { svc.Spec.LoadBalancerSourceRanges = []string{"203.0.113.0/24"} }, ""},
		"no limit":                {func(svc *v1.Service) { svc.Spec.LoadBalancerSourceRanges = []string{"::/0"} }, ""},
		"an external IP":          {func(svc *v1.Service) { svc.Spec.ExternalIPs = []string{"192.0.2.101"} }, ""},
		"another controller's IP": {foreign, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy(t)
			svc := s.service("")
			svc.Spec.LoadBalancerSourceRanges = []string{"2001:db8:f::/48"}
			c.change(svc)
			checks := Doctor(s.read())
			got := find(checks, "source-ranges")
			if c.want == "" {
				if got.Name != "" {
					t.Errorf("unexpected finding %+v", got)
				}
				return
			}
			if got.Verdict != finding.Warn || !strings.HasPrefix(got.Seen, c.want) || !strings.Contains(got.Do, "0.0.0.0/0") {
				t.Errorf("got %+v, want a warning with %q", got, c.want)
			}
			if repeated := find(checks, servicesCheck); repeated.Name != "" {
				t.Errorf("doctor repeats it: %+v", repeated)
			}
			if r := Status(s.read()); len(r.Failing) > 0 || len(r.InDoubt) != 1 {
				t.Errorf("status calls %d Services not served and %d in doubt, want 0 and 1", len(r.Failing), len(r.InDoubt))
			}
		})
	}
}
