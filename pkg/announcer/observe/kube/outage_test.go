package kube

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestBrokenWatchesMissNothing(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	for i := range 6 {
		name := fmt.Sprint("s", i)
		r.api.Put(balancer("web", name, "192.0.2.50"))
		r.api.CutWatches()
		r.has(t, "web/"+name+"[192.0.2.50][] web/shop[192.0.2.100][n2]", services)
		r.api.Delete(balancer("web", name))
		if i%2 == 0 {
			r.api.Compact() // earlier resourceVersions expire
		}
		r.api.CutWatches()
		r.has(t, "web/shop[192.0.2.100][n2]", services)
	}
}

// Kubernetes 1.30 does not support the field selector spec.type.
func TestServicesAreReadWhereTheirTypeIsNoSelector(t *testing.T) {
	api := populated(t)
	api.SetFault(func(r fakeapi.Request) *apierrors.StatusError {
		if strings.HasPrefix(r.FieldSelector, "spec.type=") {
			return apierrors.NewBadRequest("spec.type is not a known field selector")
		}
		return nil
	})
	inner := balancer("web", "inner", "192.0.2.60")
	inner.Spec.Type = corev1.ServiceTypeClusterIP
	api.Put(inner)
	r := run(t, api, nil).known(t)
	r.has(t, "web/shop[192.0.2.100][n2]", services)
	r.api.Put(balancer("web", "s1", "192.0.2.50"))
	r.api.CutWatches()
	r.has(t, "web/s1[192.0.2.50][] web/shop[192.0.2.100][n2]", services)
	if got := r.log.count("cannot read"); got != 0 {
		t.Errorf("it was logged %d times that something cannot be read", got)
	}
}

func TestOutageOfTheAPIServerTakesNothingAway(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	notifications := r.notifications.Load()
	r.api.Stop()
	eventually(t, "the outage is noticed", func() string {
		if down := r.UnreadableResources(); len(down) < 5 {
			return fmt.Sprint(down)
		}
		return ""
	})
	r.has(t, "web/shop[192.0.2.100][n2]", services)
	time.Sleep(2 * apiCheckInterval)
	eventually(t, "the outage notifies", func() string {
		if r.notifications.Load() == notifications {
			return "no notification"
		}
		return ""
	})
	notifications = r.notifications.Load()
	time.Sleep(3 * time.Second) // several attempts of each reflector
	if got := r.notifications.Load(); got != notifications {
		t.Errorf("the same outage notified %d more times", got-notifications)
	}
	if got := r.log.count("cannot read"); got != 5 {
		t.Errorf("the outage was logged %d times, want once for each of 5 kinds", got)
	}
	r.api.Delete(balancer("web", "shop"))
	r.api.Start(t)
	r.has(t, "", services)
	eventually(t, "the end of the outage is noticed", func() string { return strings.Join(r.UnreadableResources(), " ") })
	eventually(t, "the end of the outage is logged once for each of 5 kinds", func() string {
		if got := r.log.count("can read again"); got != 5 { // the last line follows the change of state
			return fmt.Sprint(got)
		}
		return ""
	})
}

func TestMissingPermissionIsNamed(t *testing.T) {
	api := populated(t)
	forbid(api, "endpointslices")
	r := run(t, api, nil)
	eventually(t, "the missing right is named", func() string {
		_, err := r.Watcher.snapshot()
		if err == nil {
			t.Fatal("known without EndpointSlices")
		}
		if strings.HasPrefix(err.Error(), "waiting for EndpointSlices (") && strings.Contains(err.Error(), "forbidden") {
			return ""
		}
		return err.Error()
	})
	api.SetFault(nil)
	r.known(t)

	// Revoking the permission later leaves the cached objects and the other watches intact.
	forbid(api, "endpointslices")
	api.CutWatches()
	api.Put(balancer("web", "later", "192.0.2.101"))
	r.has(t, "web/later[192.0.2.101][] web/shop[192.0.2.100][n2]", services)
}
