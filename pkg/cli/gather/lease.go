package gather

import (
	"context"
	"time"

	coordination "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// By default, a leader renews its Lease every 2 s, and a standby tries to acquire it every 2 to 4.4 s.
const (
	renewalTimeout    = 2500 * time.Millisecond
	successorTimeout  = 6 * time.Second
	leasePollInterval = 250 * time.Millisecond
)

// lease reads the controllers' Lease. With Scope.Installation, it waits for a change of the Lease if
// a healthy cluster could otherwise seem to have no leader.
func (rd reading) lease(ctx context.Context) {
	got, err := rd.client.CoordinationV1().Leases(rd.namespace).Get(ctx, config.LeaseName, metav1.GetOptions{})
	rd.m.Lease = object(got, err, "lease", rd.namespace, config.LeaseName)
	if !rd.scope.Installation || !model.HasExpiry(rd.m.Lease.Value) {
		return
	}
	held := model.IsHeld(got)
	_, current := model.LeaseAge(got, rd.m.Now)
	switch {
	case held && !current:
		// Either the leader is gone or a clock is wrong. Only a renewal distinguishes the two.
		rd.m.Lease.Value, rd.m.LeaseRenewed = rd.awaitRenewal(ctx, got, renewalTimeout)
	case !held && current:
		// The leader has just released the Lease, as at the end of a rollout.
		rd.m.Lease.Value, rd.m.LeaseRenewed = rd.awaitRenewal(ctx, got, successorTimeout)
	}
}

// awaitRenewal returns the Lease once any controller has renewed or acquired it since first was read.
// After timeout, it returns first and false.
func (rd reading) awaitRenewal(ctx context.Context, first *coordination.Lease, timeout time.Duration) (*coordination.Lease, bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return first, false
		case <-time.After(leasePollInterval):
		}
		next, err := rd.client.CoordinationV1().Leases(rd.namespace).Get(ctx, config.LeaseName, metav1.GetOptions{})
		if err == nil && model.IsHeld(next) && !next.Spec.RenewTime.Equal(first.Spec.RenewTime) {
			return next, true
		}
	}
}
