package announcer

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const routed = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [192.0.2.0/24]}]
advertisements: [{bgp: {}}]
bgp: {localASN: 64500, peers: [{name: r1, address: 203.0.113.1, asn: 64501}]}
`

// newRoutedRig returns a rig whose addresses are advertised to the BGP router r1.
func newRoutedRig(t *testing.T, addresses ...string) *rig {
	r := newRig(t, addresses...)
	c, err := config.Load([]byte(routed))
	if err != nil {
		t.Fatal(err)
	}
	r.source.change(func(s *plan.Snapshot) { s.Config = c })
	return r
}

func TestRoutesFollowTheServedAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedRig(t, "192.0.2.10", "192.0.2.11")
		r.start(t)
		if got := r.route.advertised(); got != "r1 192.0.2.10/32, r1 192.0.2.11/32" {
			t.Errorf("told %q", got)
		}
		r.source.change(func(s *plan.Snapshot) { s.Services = s.Services[:1] })
		r.triggerAndWait()
		if got := r.route.advertised(); got != "r1 192.0.2.10/32" {
			t.Errorf("told %q", got)
		}
		r.end()
		<-r.done
	})
}

func TestRouteOfANewAddressWaitsForTheDataPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedRig(t, "192.0.2.10", "192.0.2.11")
		var all []plan.Service
		r.source.change(func(s *plan.Snapshot) { all, s.Services = s.Services, s.Services[:1] })
		r.forwarded = func() map[netip.Addr]bool { return nil }
		r.start(t)
		wantAdvertised := func(when, want string) {
			t.Helper()
			if got := r.route.advertised(); got != want {
				t.Errorf("%s: told %q, want %q", when, got, want)
			}
		}
		wantAdvertised("at the start, when routers may have kept it", "r1 192.0.2.10/32")
		r.source.change(func(s *plan.Snapshot) { s.Services = all })
		r.triggerAndWait()
		sleep(1499 * time.Millisecond)
		wantAdvertised("during the wait", "r1 192.0.2.10/32")
		sleep(time.Millisecond)
		wantAdvertised("after the wait", "r1 192.0.2.10/32, r1 192.0.2.11/32")
		if err := r.finish(); err != nil {
			t.Error(err)
		}
	})
}

// Routers retain the routes of a restarting announcer. Advertising an empty set before the sources
// have synced would make them drop these routes.
func TestRoutesAreNotSetBeforeSourcesSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedRig(t, "192.0.2.10")
		r.source.fail(errors.New("unknown"))
		r.start(t)
		sleep(time.Minute)
		if r.route.sets != 0 {
			t.Errorf("set %d times", r.route.sets)
		}
		r.source.fail(nil)
		r.triggerAndWait()
		if got := r.route.advertised(); got != "r1 192.0.2.10/32" {
			t.Errorf("told %q", got)
		}

		// The routes also stay if a source fails later.
		r.source.fail(errors.New("unknown"))
		r.triggerAndWait()
		if got := r.route.advertised(); got != "r1 192.0.2.10/32" {
			t.Errorf("told %q", got)
		}
		r.end()
		<-r.done
	})
}

func TestLeavingWaitsForRoutersAndSetsNoRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedRig(t, "192.0.2.10")
		r.route.takes = 15 * time.Second
		r.start(t)
		setsBefore := r.route.sets
		began := time.Now()
		r.end()
		<-r.done
		if !r.route.left || time.Since(began) != r.route.takes {
			t.Errorf("left %t after %s", r.route.left, time.Since(began))
		}
		if r.route.sets != setsBefore {
			t.Error("told something while leaving")
		}
	})
}

func TestHangingRoutersDoNotBlockShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedRig(t, "192.0.2.10")
		r.route.takes = time.Hour
		r.start(t)
		began := time.Now()
		r.end()
		<-r.done
		if took := time.Since(began); took != routerLeaveTimeout {
			t.Errorf("took %s", took)
		}
	})
}
