package e2e

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// newRouteWaitsForKubeProxy connects to a new address. Only a router without a route may refuse a
// connection. One that reached a node before kube-proxy's rule would circle between the two, and
// fail in another way.
func newRouteWaitsForKubeProxy(t *testing.T, router *frr) {
	suite.Slow(t, "needs kube-proxy to write its rules within 1.5 s")
	for i := range 3 {
		s := create(t, routedService(fmt.Sprint("new", i)))
		a := address(t, s)
		requests := cluster.Connects(lab.Client, pageOf(a), 100*time.Millisecond, 10*time.Second)
		router.waitForwards(a, routed...)
		reachable(t, a)
		attempts := requests.Stop()
		t.Log(attempts)
		for _, x := range attempts.Failed() {
			if !errors.Is(x.Err, syscall.ENETUNREACH) {
				t.Error(x.Err)
			}
		}
		remove(t, s)
		router.waitForwards(a)
	}
}
