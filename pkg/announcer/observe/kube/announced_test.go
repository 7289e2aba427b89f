package kube

import (
	"testing"
	"testing/synctest"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestAnnouncedTriggersAPassOnlyWhenNoAnnouncerAppears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChurned(t, 3)
		for i, step := range []struct {
			reason   string
			triggers bool
		}{{"Layer2", false}, {config.NoAnnouncer, true}, {config.NoAnnouncer, false}, {"Layer2", false}, {config.NoAnnouncer, true}} {
			svc := balancer("a", "shop", "192.0.2.100")
			svc.Status.Conditions = append(svc.Status.Conditions, metav1.Condition{Type: config.ConditionAnnounced, Reason: step.reason})
			if got := c.triggers(c.services.Update, svc); got != step.triggers {
				t.Errorf("step %d: the reason %s triggers a pass: %t", i, step.reason, got)
			}
		}
	})
}
