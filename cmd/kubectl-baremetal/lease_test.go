package main

import (
	"encoding/json"
	"sync/atomic"
	"testing"
	"time"

	coordination "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const leasePath = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/ccm-baremetal"

// changingLease encodes as a Lease with the function's results, which may differ for each request.
type changingLease func() (holder string, renewed time.Time)

func (l changingLease) MarshalJSON() ([]byte, error) {
	holder, renewed := l()
	spec := coordination.LeaseSpec{HolderIdentity: &holder, LeaseDurationSeconds: new(int32(15)), RenewTime: &metav1.MicroTime{Time: renewed}}
	return json.Marshal(coordination.Lease{Spec: spec})
}

// The manual's upgrade and rollback run status right after the rollout, when the old leader may just
// have released the Lease.
func TestStatusWaitsOnlyForTheSuccessorOfARecentLeader(t *testing.T) {
	const noLeader = "controller fail no controller leads"
	for name, c := range map[string]struct {
		age       time.Duration // of the released Lease's last renewal
		successor string        // the holder from the second request on
		want      string
	}{
		"a standby takes over":    {time.Second, "n2_1", "controller ok n2_1 leads"},
		"no standby takes over":   {time.Second, "", noLeader},
		"the release is long ago": {time.Minute, "n2_1", noLeader},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			var requested atomic.Bool
			s.objects[leasePath] = changingLease(func() (string, time.Time) {
				if requested.Swap(true) {
					return c.successor, time.Now()
				}
				return "", time.Now().Add(-c.age)
			})
			says(t, s.serve(), "status", c.want)
		})
	}
}
