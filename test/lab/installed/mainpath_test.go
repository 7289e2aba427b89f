package installed

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// TestMainPath is the one cluster of make test. It has default settings, Kubernetes' own
// timers, and Nodes that wait for their cloud provider.
func TestMainPath(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 4, Uninitialized: true, DefaultTimers: true})
	var web service

	step(t, "Install", func(t *testing.T) {
		c.deploy(t, product.Options{Config: configuration})
		expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
		c.waitReady(t)
	})
	step(t, "Serve", func(t *testing.T) {
		web = c.expose(t, "web")
		web.waitServed(t)
	})
	step(t, "RestartAnAnnouncer", func(t *testing.T) { web.unnoticed(t, web.restartAnnouncer) })
	step(t, "Drain", func(t *testing.T) { web.inUse(t, web.drainOwner) })
	step(t, "CutThePower", func(t *testing.T) {
		// The worst node to lose is the one that has both the address and the leading controller.
		c.waitSpread(t)
		c.cutPower(t, c.leader, c.exposeOn(t, c.leader(t)), c.exposeLocal(t))
	})
}

// restartAnnouncer replaces the pod of the announcer that answers for the address.
func (s service) restartAnnouncer(t *testing.T) {
	c := s.cluster
	pod, err := c.installed.Announcer(expect.Bounded(t), s.owner(t))
	expect.Must(t, err)
	c.kubectl(t, "-n", product.Namespace, "delete", "pod", pod.Name)
	c.waitReady(t)
}

// drainOwner drains the node that answers for the address, and ends the drain again. The
// hand-over must lose no ARP request, and reset no connection.
func (s service) drainOwner(t *testing.T) {
	term := s.cluster.newTerminal(t)
	seen, owner := s.watch(t)
	connections := s.cluster.connect(t, slices.Repeat([]netip.Addr{s.address}, 3)...)
	begin := time.Now()
	term.Enter(t, checkout(t), "kubectl baremetal drain "+owner.Name)
	end := time.Now()

	if s.owner(t) == owner.Name {
		t.Errorf("%s still answers\n%s", owner.Name, seen)
	}
	if lost := seen.Unanswered(begin, end); len(lost) > 0 {
		t.Errorf("%d ARP requests had no answer\n%s", len(lost), seen)
	}
	endAll(t, connections)
	term.Enter(t, checkout(t), "kubectl baremetal undrain "+owner.Name)
}

// exposeOn creates Services until one is announced by a node, and returns that one. Each new
// address goes to a node that has the fewest.
func (c *cluster) exposeOn(t *testing.T, node string) service {
	t.Helper()
	for i := range 2 * len(c.Nodes()) {
		s := c.expose(t, fmt.Sprint("web", i))
		if s.owner(t) == node {
			return s
		}
	}
	t.Fatalf("%s gets no new address", node)
	return service{}
}
