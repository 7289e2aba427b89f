package diagnose

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestStatusOfAServiceOfAnotherController(t *testing.T) {
	const (
		finalizer = "service.kubernetes.io/load-balancer-cleanup"
		remove    = `kubectl -n shop patch service s1 -p '{"metadata":{"$deleteFromPrimitiveList/finalizers":["` + finalizer + `"]}}'`
		runBoth   = "loadBalancerClass: ccm-baremetal.io/announcer, then set services.handleUnclassed: false"
	)
	for name, c := range map[string]struct {
		reason, finalizer string
		deleted           bool
		seen, do          string
	}{
		"served by the other":      {"ForeignAddress", finalizer, false, "shop/s1: the message", runBoth},
		"stuck":                    {"ForeignAddress", finalizer, true, "shop/s1: its deletion has waited 10m0s", remove},
		"stuck on something else":  {"ForeignAddress", "example.com/other", true, "shop/s1: the message", runBoth},
		"we remove that finalizer": {"NodeAddress", finalizer, true, "shop/s1: the message", "ask for another address"},
	} {
		s := healthy(t)
		svc := s.service("")
		svc.Finalizers = []string{c.finalizer}
		svc.Status.Conditions = []metav1.Condition{{Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: c.reason, Message: "the message"}}
		if c.deleted {
			svc.DeletionTimestamp = &metav1.Time{Time: s.Now.Add(-10 * time.Minute)}
		}
		if got := Status(s.read()).Served; !strings.Contains(got.Seen, c.seen) || !strings.Contains(got.Do, c.do) {
			t.Errorf("%s: got %+v, want %q and %q", name, got, c.seen, c.do)
		}
	}
}
