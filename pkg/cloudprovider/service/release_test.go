package service

import (
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
)

func TestIPIsNotReleasedWhileTheConditionConfirmsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, _ := fullPool(t)
		api.create(lb("waiting"))
		synctest.Wait()
		api.delayPatches(5 * time.Second)
		api.edit(t, "web/s10", toClusterIP)
		time.Sleep(time.Second)
		api.edit(t, "web/s10", func(svc *v1.Service) { svc.Spec.Type = v1.ServiceTypeLoadBalancer })
		time.Sleep(time.Minute)
		api.wantUnmoved(t, 10)
		if n := api.patched("web/waiting"); n != 1 {
			t.Errorf("%d patches of the waiting Service, want only its refusal", n)
		}
	})
}

func TestIgnoredServiceLosesTheIPThatItWasAboutToLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, l := fullPool(t)
		l.edit(t, toNewPool)
		api.edit(t, "web/s15", ignoring)
		synctest.Wait()
		if got := api.address(t, "web/s15"); got != "" {
			t.Errorf("the status still lists %s", got)
		}
	})
}
