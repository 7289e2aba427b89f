package service

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	cloudapi "k8s.io/cloud-provider/api"
)

// contested starts a controller with one IP, which web/s has and 20 other Services wait for.
func contested(t *testing.T) *apiserver {
	api := newAPIServer()
	api.create(lb("s"))
	for i := range 20 {
		api.create(lb(fmt.Sprint("waiting", i)))
	}
	lead(t, api, pool(1))
	time.Sleep(time.Minute)
	return api
}

// replaceUnseen replaces web/s in one event, as an informer sees it after a relist.
func (api *apiserver) replaceUnseen(t *testing.T, change ...func(*v1.Service)) {
	api.edit(t, "web/s", func(svc *v1.Service) {
		*svc = *lb("s", change...)
		svc.UID, svc.CreationTimestamp = "recreated", metav1.NewTime(time.Unix(1_800_000_000, 0))
	})
}

func TestRecreatedServiceGetsItsIPBeforeWaitingServices(t *testing.T) {
	for name, recreate := range map[string]func(*testing.T, *apiserver){
		"seen": func(t *testing.T, api *apiserver) {
			api.remove(t, "web/s")
			time.Sleep(2900 * time.Millisecond)
			api.create(lb("s"))
		},
		"unseen": func(t *testing.T, api *apiserver) { api.replaceUnseen(t) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := contested(t)
				before := api.patched()
				recreate(t, api)
				api.wantAddress(t, "web/s", "192.0.2.10")
				time.Sleep(time.Minute)
				if n := api.patched() - before; n != 1 {
					t.Errorf("%d patches, want only the recreated Service's", n)
				}
			})
		})
	}
}

func TestOldestWaitingServiceGetsAFreedIP(t *testing.T) {
	for name, tc := range map[string]struct {
		free  func(*testing.T, *apiserver)
		after time.Duration
	}{
		"deletion":                  {func(t *testing.T, api *apiserver) { api.remove(t, "web/s") }, 3 * time.Second},
		"recreated as another type": {func(t *testing.T, api *apiserver) { api.replaceUnseen(t, toClusterIP) }, 3 * time.Second},
		"change of type":            {func(t *testing.T, api *apiserver) { api.edit(t, "web/s", toClusterIP) }, 0},
		"change of class":           {func(t *testing.T, api *apiserver) { api.edit(t, "web/s", ofOtherClass) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := contested(t)
				tc.free(t, api)
				if tc.after > 0 {
					time.Sleep(tc.after - time.Millisecond)
					if got := api.address(t, "web/waiting0"); got != "" {
						t.Fatalf("it has %s during the hold", got)
					}
					time.Sleep(time.Millisecond)
				}
				api.wantAddress(t, "web/waiting0", "192.0.2.10")
				if n := api.patched("web/waiting1"); n != 1 {
					t.Errorf("%d patches of a Service that still waits, want only its refusal", n)
				}
			})
		})
	}
}

func TestEachHoldEndsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, _ := fullPool(t)
		api.remove(t, "web/s10")
		time.Sleep(2 * time.Second)
		api.remove(t, "web/s11")
		synctest.Wait()
		api.create(lb("first", requesting("192.0.2.10")))
		api.create(lb("second", requesting("192.0.2.11")))
		time.Sleep(time.Second)
		api.wantAddress(t, "web/first", "192.0.2.10")
		if got := api.reason(t, "web/second"); got != "AddressInUse" {
			t.Errorf("the reason is %s during the hold", got)
		}
		time.Sleep(2 * time.Second)
		api.wantAddress(t, "web/second", "192.0.2.11")
	})
}

func TestUpstreamControllerRetriesWhenAHoldEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, b := context.Background(), LoadBalancer{restored(load(t, pool(1)), nil)}
		ensure := func(name string) (*v1.Service, error) {
			svc := lb(name, func(svc *v1.Service) { svc.UID = types.UID(name) })
			_, err := b.EnsureLoadBalancer(ctx, "", svc, nil)
			return svc, err
		}
		deleted, err := ensure("s")
		deleted.DeletionTimestamp = new(metav1.Now())
		if err := errors.Join(err, b.EnsureLoadBalancerDeleted(ctx, "", deleted)); err != nil {
			t.Fatal(err)
		}
		var retry *cloudapi.RetryError
		if _, err := ensure("next"); !errors.As(err, &retry) || retry.RetryAfter() != 3*time.Second {
			t.Fatalf("during the hold: %v", err)
		}
		time.Sleep(retry.RetryAfter())
		if _, err := ensure("next"); err != nil {
			t.Errorf("after the hold: %v", err)
		}
	})
}
