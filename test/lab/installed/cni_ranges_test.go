package installed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

// nodePortsOf returns the restricted node ports of nodes, in both families.
func (r restrictedServices) nodePortsOf(nodes ...lab.Host) []socket {
	return slices.DeleteFunc(slices.Clone(r.others), func(s socket) bool {
		return !slices.ContainsFunc(nodes, func(n lab.Host) bool { return s.to.Addr() == n.IPv4 || s.to.Addr() == n.IPv6 })
	})
}

// restrictNodePorts creates Services with source ranges until the test ends. It checks that their node
// ports serve the admitted client, the API server and a node, but never the excluded client.
func (c cniCluster) restrictNodePorts(t *testing.T) restrictedServices {
	t.Cleanup(func() { c.kubectl(t, "-n", "shop", "delete", "services", "--all") })
	r := c.createRestricted(t)
	all := r.nodePortsOf(c.Nodes()...)

	t.Run("ExcludedClient", func(t *testing.T) {
		series := c.keepConnecting(t, excluded, 500*time.Millisecond, time.Second, slices.Concat(r.shared, r.others))
		time.Sleep(3 * time.Second)
		attempts := observe.StopAll(series...)
		t.Logf("%d attempts, at %d node ports and %d other sockets", len(attempts), len(all), len(series)-len(all))
		if served := len(attempts) - len(attempts.Failed()); served > 0 {
			t.Errorf("it was served %d times", served)
		}
	})
	t.Run("APIServer", func(t *testing.T) { // the cluster knows only its IPv4 address
		waitEachServed(t, c.host(t, lab.ControlPlane).Namespace, slices.DeleteFunc(slices.Clone(all), func(s socket) bool { return s.to.Addr().Is6() }))
	})
	t.Run("Node", func(t *testing.T) { c.waitServedOnNode(t, c.Nodes()[0].Name, all...) })
	c.wantPluginOmits(t, "clients outside", "explain", "shop/restricted-cluster")
	return r
}

// waitEachServed waits until each socket has served a network namespace once. With DSR, a pod on
// the client's own node replies from the pod's IP, so not every attempt can succeed.
func waitEachServed(t *testing.T, namespace string, sockets []socket) {
	t.Helper()
	served := make([]bool, len(sockets))
	expect.Eventually(t, fmt.Sprintf("an answer from each of %d sockets", len(sockets)), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		errs := make([]error, len(sockets))
		var attempts sync.WaitGroup
		for i, s := range sockets {
			if served[i] {
				continue
			}
			attempts.Go(func() {
				errs[i] = s.echoOnce(ctx, namespace)
				served[i] = errs[i] == nil
			})
		}
		attempts.Wait()
		return errors.Join(errs...)
	})
}
