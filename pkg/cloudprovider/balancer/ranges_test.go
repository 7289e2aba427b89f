package balancer

import (
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
)

func TestUngrantableDoesNotBlameThePoolsForIgnoredSourceRanges(t *testing.T) {
	svc := requesting("a", "10.1.0.1", lbrequest.AnnotationPool, "lan")
	svc.Annotations[v1.AnnotationLoadBalancerSourceRangesKey] = "203.0.113.0/24"
	for keys, want := range map[string]int{"": 0, "state: draining": 1} {
		if got := (Snapshot{Services: []*v1.Service{svc}}).Ungrantable(withHostParts(t, keys), time.Now()); len(got) != want {
			t.Errorf("with %q, %v are ungrantable, want %d", keys, got, want)
		}
	}
}
