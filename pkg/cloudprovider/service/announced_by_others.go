package service

import (
	"net/netip"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// announcedByOthers returns the Announced condition, with status Unknown, for IPs that other
// software announces.
func announcedByOthers(svc *v1.Service, addresses []netip.Addr, now time.Time) *metav1.Condition {
	var parts []string
	for _, a := range addresses {
		parts = append(parts, condition.LeftToOthers(a))
	}
	c := &metav1.Condition{
		Type: config.ConditionAnnounced, Status: metav1.ConditionUnknown, Reason: config.AnnouncedByOthers,
		Message: strings.Join(parts, "; "), LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
	}
	if old := balancer.Announced(svc); old != nil && old.Reason == c.Reason {
		c.LastTransitionTime = old.LastTransitionTime
	}
	return c
}

// setAnnouncedByOthers sets the Announced condition in want if other software announces all IPs in
// answer, and removes that condition once it no longer applies. It leaves any other Announced
// condition to the announcers.
//
// The controller writes this condition because such a cluster may run no announcer.
func (c *Controller) setAnnouncedByOthers(svc *v1.Service, answer balancer.Answer, want *status, now time.Time) {
	if !answer.Foreign && answer.Reason.OK() && c.balancer.LeftToOthers(answer.Addresses) {
		want.announced = announcedByOthers(svc, answer.Addresses, now)
	} else if old := balancer.Announced(svc); old != nil && old.Reason == config.AnnouncedByOthers {
		want.dropAnnounced = true
	}
}
