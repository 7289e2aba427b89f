package gather

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A leader renews its Lease every 2 s by default.
const (
	renewalTimeout      = 2500 * time.Millisecond
	renewalPollInterval = 250 * time.Millisecond
)

// lease reads the controllers' Lease. If it looks expired, either the leader is gone or a clock is
// wrong. Only a renewal distinguishes the two, so with Scope.Installation it waits up to
// renewalTimeout for one.
func (rd reading) lease(ctx context.Context) {
	leases := rd.client.CoordinationV1().Leases(rd.namespace)
	first, err := leases.Get(ctx, config.LeaseName, metav1.GetOptions{})
	rd.m.Lease = object(first, err, "lease", rd.namespace, config.LeaseName)
	if !rd.scope.Installation || !model.IsHeld(rd.m.Lease.Value) {
		return
	}
	if _, current := model.LeaseAge(first, rd.m.Now); current {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(renewalPollInterval):
		}
		next, err := leases.Get(ctx, config.LeaseName, metav1.GetOptions{})
		if err == nil && model.IsHeld(next) && !next.Spec.RenewTime.Equal(first.Spec.RenewTime) {
			rd.m.Lease.Value = next
			rd.m.LeaseRenewed = true
			return
		}
	}
}
