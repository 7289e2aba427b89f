package installed

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// forwardingOff turns forwarding off on a node with a pod of a Service whose policy is Cluster.
func (c *tableCluster) forwardingOff(t *testing.T) {
	address := c.web[0]
	victim := "n2"
	if c.owner(t, address) == victim {
		victim = "n3"
	}
	set := func(value int) {
		c.run(t, victim, fmt.Sprintf("sysctl net.ipv4.ip_forward=%d net.ipv6.conf.all.forwarding=%[1]d", value))
	}
	// Connections to the node's pod must wait until the node forwards again.
	var waiting []connection
	for range 12 {
		conn := c.dialEcho(t, address)
		waiting = append(waiting, connection{"idle", func() error { defer conn.Close(); return echo(conn) }})
	}
	set(0)
	expect.Eventually(t, victim+" to rank lower", func(ctx context.Context) error {
		if said, err := c.runPlugin(ctx, "status"); !strings.Contains(said, "other nodes are preferred") {
			return errors.Join(errors.New(said), err)
		}
		return nil
	})

	// A request fails if kube-proxy chooses that pod for each of three SYNs, so one in 27 does.
	// Without the table it is one in three.
	requests := c.Connects(lab.Client, urlOf(address), 15*time.Millisecond, 3900*time.Millisecond)
	time.Sleep(3 * time.Second)
	all := requests.Stop()
	set(1)
	if t.Logf("%s: %v", address, all); len(all.Failed()) > len(all)/6 {
		t.Error("want a sixth to fail at most")
	}
	endAll(t, waiting)
	c.waitAnswerFrom(t, address, victim)
}

// waitAnswerFrom waits until a request reaches a pod on a node.
func (c *tableCluster) waitAnswerFrom(t *testing.T, address netip.Addr, node string) {
	expect.Eventually(t, "an answer from "+node, func(ctx context.Context) error {
		answer, err := c.Get(ctx, lab.Client, urlOf(address))
		if err == nil && !strings.Contains(answer, " on "+node) {
			return fmt.Errorf("the answer is %q", answer)
		}
		return err
	})
}
