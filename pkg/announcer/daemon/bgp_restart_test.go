package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestShutdownCheckKeepsRoutesOnlyWithoutDoubt(t *testing.T) {
	ready := plan.Node{Ready: true}
	for name, tt := range map[string]struct {
		node               plan.Node
		apiErr, kubeletErr error
		after              time.Duration // when the case's state takes effect; the node is healthy before
		want               bool
	}{
		"rollout":                           {node: ready, after: time.Second, want: true},
		"cordoned":                          {node: plan.Node{Ready: true, Cordoned: true}},
		"drained":                           {node: plan.Node{Ready: true, Drain: true}},
		"deleted":                           {node: plan.Node{Ready: true, Deleting: true}},
		"scaled down":                       {node: plan.Node{Ready: true, Taints: []string{"ToBeDeletedByClusterAutoscaler"}}},
		"no API server":                     {node: ready, apiErr: errors.New("no answer")},
		"reboot":                            {node: ready, kubeletErr: syscall.ECONNREFUSED},
		"reboot, the kubelet stops second":  {node: ready, kubeletErr: syscall.ECONNREFUSED, after: 300 * time.Millisecond},
		"kubelet's shutdown":                {},
		"kubelet's shutdown, reported late": {after: 900 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			check := shutdownCheck{
				node: func() (plan.Node, error) {
					if time.Since(began) < tt.after {
						return ready, nil
					}
					return tt.node, tt.apiErr
				},
				kubelet: func(string) netip.AddrPort { return netip.MustParseAddrPort("192.0.2.11:10250") },
				dial: func(context.Context, string, string) (net.Conn, error) {
					if time.Since(began) >= tt.after && tt.kubeletErr != nil {
						return nil, tt.kubeletErr
					}
					conn, _ := net.Pipe()
					return conn, nil
				},
				log: slog.New(slog.DiscardHandler),
			}
			if got := check.nodeStays(t.Context()); got != tt.want || time.Since(began) != tt.after {
				t.Errorf("%s: got %t after %s, want %t after %s", name, got, time.Since(began), tt.want, tt.after)
			}
		})
	}
}
