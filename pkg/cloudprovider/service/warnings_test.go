package service

import (
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
)

// Events expire after an hour.
func TestEventsOfAPendingServiceDoNotRunOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(1))
		api.create(lb("has"))
		api.awaitAddress(t, "web/has")
		api.create(lb("waits"))
		api.awaitReason(t, "web/waits", "PoolExhausted")
		l.settle(t)
		writes, emitted := api.writes(), 1
		for range 5 {
			time.Sleep(time.Hour)
			synctest.Wait()
			now := len(l.events.With("Warning PoolExhausted web/waits"))
			if now == emitted || now > emitted+2 {
				t.Errorf("told %d times in an hour", now-emitted)
			}
			emitted = now
		}
		if n := len(l.events.With("Normal Allocated web/has")); n != 1 {
			t.Errorf("the Service with an address was told of %d times", n)
		}
		if n := api.writes() - writes; n != 0 {
			t.Errorf("%d writes at rest", n)
		}
		api.remove(t, "web/has")
		api.awaitAddress(t, "web/waits")
		l.settle(t)
		time.Sleep(3 * time.Hour)
		if n := len(l.events.With("Warning PoolExhausted web/waits")); n != emitted {
			t.Errorf("told %d times more after the end of the trouble", n-emitted)
		}
	})
}

func TestEventOfAChangedReasonIsRepeatedWithinTheHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(1))
		api.create(lb("waits", func(svc *v1.Service) { svc.Spec.LoadBalancerIP = "nonsense" }))
		api.awaitReason(t, "web/waits", "InvalidRequest")
		time.Sleep(5 * time.Minute)
		api.edit(t, "web/waits", func(svc *v1.Service) { svc.Spec.LoadBalancerIP = "203.0.113.1" })
		time.Sleep(time.Hour)
		if n := len(l.events.With("Warning AddressNotInPool web/waits")); n != 2 {
			t.Errorf("%d events in an hour, want 2", n)
		}
	})
}

func TestRestartsDoNotPostponeAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("waits", func(svc *v1.Service) { svc.Spec.LoadBalancerIP = "nonsense" }))
		// The third leader is running at minute 45. The fourth has no record of that warning.
		for i, want := range []int{1, 0, 1, 1} {
			l := lead(t, api, pool(1))
			time.Sleep(20 * time.Minute)
			l.stop()
			if n := len(l.events.With("Warning InvalidRequest web/waits")); n != want {
				t.Errorf("leader %d warned %d times, want %d", i+1, n, want)
			}
		}
	})
}

func TestNewReasonInAnOldConditionWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("old", given(time.Hour, "203.0.113.1")))
		l := lead(t, api, pool(1))
		time.Sleep(40 * time.Minute)
		if n := len(l.events.With("Warning AddressOutsidePools web/old")); n != 1 {
			t.Errorf("%d warnings, want 1", n)
		}
	})
}
