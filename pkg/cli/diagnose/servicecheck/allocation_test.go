package servicecheck

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestAdviceOnAnUnknownAnnotationNamesTheEffectOnTheIP(t *testing.T) {
	note := condition.NotUnderstood([]string{"metallb.universe.io/address-pool"})
	for want, ingress := range map[string][]v1.LoadBalancerIngress{
		"removing it gives an IP of the default pool": nil,
		"correcting it can change the Service's IP":   {{IP: "192.0.2.100"}},
	} {
		svc := &v1.Service{Status: v1.ServiceStatus{
			LoadBalancer: v1.LoadBalancerStatus{Ingress: ingress},
			Conditions:   []metav1.Condition{{Type: config.ConditionAllocated, Message: condition.WithNote("a result", note)}},
		}}
		if found := misspelt(observed.State{}, svc); len(found) != 1 || !strings.Contains(found[0].Do, want) {
			t.Errorf("got %+v, want the advice %q", found, want)
		}
	}
}
