package installed

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// announcerResync exceeds the longest time between two reconcile passes of an announcer.
const announcerResync = 35 * time.Second

// No node reboots, and no announcer restarts. kube-proxy exits on n1 before Cilium takes over, and keeps
// running on n2.
func TestCiliumTakesOverFromKubeProxy(t *testing.T) {
	c := ciliumCluster{newCNICluster(t, lab.Options{Nodes: 2, Cilium: lab.CiliumKubeProxy}, ciliumCNI)}
	c.install(t, ciliumConfiguration)
	service, _ := c.serve(t, "first")
	n1Proxy, _ := c.Process("n1", "kube-proxy")

	step(t, "NeitherAnExitNorAListenerCounts", func(t *testing.T) {
		c.waitTrafficCounted(t, true)
		expect.Must(t, n1Proxy.Kill())
		var listener net.Listener
		expect.Must(t, netns.Do(c.host(t, "n2").Namespace, func() (err error) {
			listener, err = net.Listen("tcp", fmt.Sprint(":", service.Spec.Ports[0].NodePort))
			return err
		}))
		defer listener.Close()
		time.Sleep(announcerResync)
		for _, n := range c.Nodes() {
			expect.Must(t, c.checkTrafficCounted(t.Context(), n.Name, true))
		}
	})

	t.Run("TrafficIsNotCounted", func(t *testing.T) {
		c.reconfigureCilium(t, "kube-proxy-replacement", "true")
		c.waitTrafficCounted(t, false)
	})
}

// checkTrafficCounted checks whether the announcer of node reports that the rules count its traffic.
func (c ciliumCluster) checkTrafficCounted(ctx context.Context, node string, counted bool) error {
	want := "announcer_traffic_counted 0"
	if counted {
		want = "announcer_traffic_counted 1"
	}
	metrics, err := c.Get(ctx, node, fmt.Sprintf("http://127.0.0.1:%d/metrics", product.HTTPPort))
	if err == nil && !strings.Contains(metrics, want) {
		return fmt.Errorf("the metrics of %s lack %q", node, want)
	}
	return err
}

// waitTrafficCounted waits until checkTrafficCounted passes on every node.
func (c ciliumCluster) waitTrafficCounted(t *testing.T, counted bool) {
	t.Helper()
	for _, n := range c.Nodes() {
		expect.Within(t, 2*announcerResync, "the announcer to identify the service proxy", func(ctx context.Context) error {
			return c.checkTrafficCounted(ctx, n.Name, counted)
		})
	}
}
