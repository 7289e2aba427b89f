package installed

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

// A service is a Service of the application that has an address.
type service struct {
	cluster *cluster
	name    string
	address netip.Addr
}

// runApplication runs a pod of the application on every node.
func (c *cluster) runApplication(t *testing.T) {
	t.Helper()
	var nodes []string
	for _, n := range c.Nodes() {
		nodes = append(nodes, n.Name)
	}
	_, err := c.RunPods(expect.Bounded(t), "shop", "web", nodes...)
	expect.Must(t, err)
}

// expose creates a Service for the application and waits for its address.
func (c *cluster) expose(t *testing.T, name string) service {
	t.Helper()
	return c.exposeAs(t, lab.LoadBalancer("shop", name, "web"))
}

func (c *cluster) exposeAs(t *testing.T, object *corev1.Service) service {
	t.Helper()
	object, err := c.CreateService(expect.Bounded(t), object)
	expect.Must(t, err)
	addresses, err := c.WaitIngress(expect.Bounded(t), object)
	expect.Must(t, err)
	return service{c, object.Name, addresses[0]}
}

func (s service) url() string { return "http://" + s.address.String() + "/" }

// checkAddress checks that the Service still has its first address.
func (s service) checkAddress(t *testing.T) {
	t.Helper()
	now, err := s.cluster.WaitIngress(expect.Bounded(t), lab.LoadBalancer("shop", s.name, "web"))
	expect.Must(t, err)
	if !slices.Equal(now, []netip.Addr{s.address}) {
		t.Errorf("the Service has %v, it had %v", now, s.address)
	}
}

// waitServed waits until a client that has to resolve the address reaches a pod.
func (s service) waitServed(t *testing.T) {
	t.Helper()
	s.checkAddress(t)
	_, err := s.cluster.Run(expect.Bounded(t), lab.Client, "ip", "neighbour", "flush", "to", s.address.String())
	expect.Must(t, err)
	expect.Eventually(t, "an answer from "+s.url(), func(ctx context.Context) error {
		_, err := s.cluster.Get(ctx, lab.Client, s.url())
		return err
	})
}

// watch makes the client send ARP requests for the address until the test ends. It returns the
// observation and the current owner.
func (s service) watch(t *testing.T) (*observe.Observation, lab.Host) {
	t.Helper()
	w, err := s.cluster.Watch(lab.Client, 20*time.Millisecond, s.address)
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, w.Close()) })
	seen := w.Of(s.address)
	mac, _, err := seen.WaitAlone(expect.Bounded(t), time.Now(), time.Second)
	expect.Must(t, err)
	owner, err := s.cluster.Host(s.cluster.HostOf(mac))
	expect.Must(t, err)
	return seen, owner
}

// owner returns the node that answers for the address.
func (s service) owner(t *testing.T) string {
	t.Helper()
	_, owner := s.watch(t)
	return owner.Name
}

// inUse sends requests while do runs. A connection that is open when its address
// moves is reset, so one request may fail for each announcer.
func (s service) inUse(t *testing.T, do func(*testing.T)) {
	t.Helper()
	s.waitServed(t)
	seen, _ := s.watch(t)
	requests := s.cluster.Connects(lab.Client, s.url(), 100*time.Millisecond, 5*time.Second)
	defer requests.Stop()
	do(t)
	all := requests.Stop()
	t.Log(all)
	if failed := all.Failed(); len(failed) > len(s.cluster.Nodes()) {
		t.Errorf("%d requests failed, first %v\n%s", len(failed), failed[0], seen)
	}
	s.waitServed(t)
}

// unnoticed is like inUse, but also checks that the address keeps its MAC and that a download
// survives.
func (s service) unnoticed(t *testing.T, do func(*testing.T)) {
	t.Helper()
	s.inUse(t, func(t *testing.T) {
		seen, owner := s.watch(t)
		download, err := s.cluster.Download(t.Context(), lab.Client, s.address)
		expect.Must(t, err)
		begin := time.Now()
		do(t)
		if macs := seen.MACs(begin, time.Now()); !slices.Equal(macs, []string{owner.MAC}) {
			t.Errorf("%v answered, want only %s\n%s", macs, owner.Name, seen)
		}
		_, err = download.Stop()
		expect.Must(t, err)
	})
}

// killOwner powers off the Service's owner, waits for a failover, and returns the dead node's name.
// Package e2e checks the failover time, on a quiet machine.
func (s service) killOwner(t *testing.T) string {
	t.Helper()
	seen, owner := s.watch(t)
	begin := time.Now()
	expect.Must(t, s.cluster.KillNode(expect.Bounded(t), owner.Name))
	reply, err := seen.WaitOther(expect.Bounded(t), begin, owner.MAC)
	expect.Must(t, err)
	t.Logf("%s answers %.2f s after the death of %s", s.cluster.HostOf(reply.MAC), reply.Time.Sub(begin).Seconds(), owner.Name)
	return owner.Name
}
