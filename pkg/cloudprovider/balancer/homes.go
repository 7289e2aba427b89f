package balancer

import (
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// HomesPatch returns a strategic merge patch for the status subresource that sets the homes
// (assigned nodes) of svc to all, or nil if they are unchanged. The controller respects homes set
// this way. The patch fails with a conflict if the Service has changed since it was read.
func HomesPatch(svc *v1.Service, all config.Homes, now time.Time) ([]byte, error) {
	var p Patch
	p.ChangeCondition(Placed(svc), PlacedCondition(svc, all, now))
	return p.For(svc)
}

// Placed returns the Placed condition of svc, which stores each IP's assigned node, or nil.
func Placed(svc *v1.Service) *metav1.Condition {
	return meta.FindStatusCondition(svc.Status.Conditions, config.ConditionPlaced)
}

// PlacedCondition returns a Placed condition that stores the homes (assigned nodes) in all, or nil
// if all is empty. It keeps the transition time of an existing condition.
func PlacedCondition(svc *v1.Service, all config.Homes, now time.Time) *metav1.Condition {
	if len(all) == 0 {
		return nil
	}
	c := &metav1.Condition{
		Type: config.ConditionPlaced, Status: metav1.ConditionTrue, Reason: config.HasHome, Message: all.String(),
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
	}
	if old := Placed(svc); old != nil {
		c.LastTransitionTime = old.LastTransitionTime
	}
	return c
}
