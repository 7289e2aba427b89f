package installed

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// rolloutRemedies are the remedies for rollouts, and for announcers that are not Ready.
var rolloutRemedies = []remedy{
	{"NewGossipPort", remedyCluster.applyNewGossipPort},
	{"GossipPortInUse", remedyCluster.freeGossipPort},
	{"SecretWithoutKey", remedyCluster.replaceGossipSecret},
}

// applyNewGossipPort changes the port and then changes it back. The second time, one announcer has
// already restarted, as in a rollout that has stalled.
func (c remedyCluster) applyNewGossipPort(t *testing.T) {
	const unapplied = `has not applied membership\.port`
	follow := func(command string) {
		c.Enter(t, checkout(t), commandIn(t, c.waitAdvice(t, command, unapplied), "kubectl "))
		c.waitGossiping(t, unapplied)
	}

	c.configure(t, strings.Replace(remedyConfiguration, "membership: {", "membership: {port: 7966, ", 1))
	follow("doctor")

	expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, remedyConfiguration))
	c.waitAdvice(t, "doctor", unapplied)
	c.kubectl(t, announcerOn("n1", "delete")...)
	follow("status")
}

// freeGossipPort takes the gossip port on n1 while its announcer restarts.
func (c remedyCluster) freeGossipPort(t *testing.T) {
	const inUse = "address already in use"
	c.kubectl(t, announcerOn("n1", "delete", "--wait=false")...)
	var holder net.Listener
	expect.Eventually(t, "the announcer to release its port", func(context.Context) (err error) {
		holder, err = netns.Listen(c.host(t, "n1").Namespace, "tcp", fmt.Sprintf("0.0.0.0:%d", product.GossipPort))
		return err
	})
	defer holder.Close()

	programs := c.run(t, "n1", commandIn(t, c.waitAdvice(t, "status", inUse), "ss "))
	wantInOrder(t, programs, fmt.Sprintf("pid=%d,", os.Getpid()))
	expect.Must(t, holder.Close())
	c.waitGossiping(t, inUse)
}

// replaceGossipSecret restarts an announcer after the key's entry in the Secret was renamed.
func (c remedyCluster) replaceGossipSecret(t *testing.T) {
	const noKey = "has no key"
	c.kubectl(t, "-n", product.Namespace, "patch", "secret", product.Secret, "--type", "json", "-p", "[{op: move, from: /data/key, path: /data/old}]")
	c.kubectl(t, announcerOn("n1", "delete")...)
	c.Enter(t, checkout(t), commandIn(t, c.waitAdvice(t, "status", noKey), "kubectl "))
	c.waitGossiping(t, noKey)
}

// waitGossiping waits until all announcers are Ready and see each other, clients are served, and no
// finding of doctor matches pattern.
func (c remedyCluster) waitGossiping(t *testing.T, pattern string) {
	t.Helper()
	c.kubectl(t, "-n", product.Namespace, "rollout", "status", "daemonset/"+product.Announcer)
	c.waitCured(t, "doctor", pattern, c.web.address)
	c.waitAdvice(t, "doctor", "3 announcers see each other")
}
