package installed

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// This test measures failed requests when each kind of node among four dies, with Kubernetes'
// default timers and without the nftables rules.
func TestDeadNodeCostsFewRequests(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 4, DefaultTimers: true})
	c.kubectl(t, "cordon", "n2", "n3", "n4")
	c.deploy(t, product.Options{Config: quickConfiguration, WithoutRules: true})
	c.waitControllers(t)
	c.kubectl(t, "uncordon", "n2", "n3", "n4")
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	web, local := c.expose(t, "web"), c.exposeLocal(t)
	other := func(t *testing.T) string {
		busy := []string{c.leader(t), web.owner(t), local.owner(t)}
		return slices.DeleteFunc(c.Nodes(), func(h lab.Host) bool { return slices.Contains(busy, h.Name) })[0].Name
	}

	step(t, "Pause", func(t *testing.T) { c.pause(t, "n4") })
	step(t, "ReplicasSpread", c.waitSpread)
	step(t, "Leader", func(t *testing.T) { c.cutPower(t, c.leader, web, local) })
	if !suite.All() { // CI turns no node on again
		return
	}
	step(t, "Owner", func(t *testing.T) { c.cutPower(t, web.owner, web, local) })
	step(t, "OwnerOfLocal", func(t *testing.T) { c.cutPower(t, local.owner, web, local) })
	step(t, "Other", func(t *testing.T) { c.cutPower(t, other, web, local) })
}

// leader returns the node of the controller that leads.
func (c *cluster) leader(t *testing.T) string {
	t.Helper()
	node, err := c.installed.LeaderNode(expect.Bounded(t))
	expect.Must(t, err)
	return node
}

func (c *cluster) exposeLocal(t *testing.T) service {
	object := lab.LoadBalancer("shop", "local", "web")
	object.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	return c.exposeAs(t, object)
}

func (c *cluster) waitSpread(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	expect.Must(t, c.installed.WaitSpread(ctx))
}

// waitMarked waits until the node's pod is not ready, and fails the test if Kubernetes marked it
// before we did. It returns the time from fault to the mark in the audit log.
func (c *cluster) waitMarked(t *testing.T, node string, fault time.Time) time.Duration {
	t.Helper()
	reason, err := c.WaitPodReady(expect.Bounded(t), "shop", "web", node, false)
	expect.Must(t, err)
	if reason != product.DeadPodReason {
		t.Fatalf("the pod on %s is not ready because of %q", node, reason)
	}
	log, err := c.Audit(fault)
	expect.Must(t, err)
	after := time.Since(fault)
	for _, e := range log.User(product.Namespace + "/" + product.CCM).On("pods/status").Succeeded() {
		t.Logf("%s on %s is marked after %.2f s", e.Name, node, e.Time.Sub(fault).Seconds())
		after = min(after, e.Time.Sub(fault))
	}
	return after
}

// pause shows that a living kubelet undoes a mark.
func (c *cluster) pause(t *testing.T, node string) {
	time.Sleep(5 * time.Second) // the controllers find the announcers
	begin := time.Now()
	resume, err := c.PauseNode(t.Context(), node)
	expect.Must(t, err)
	c.waitMarked(t, node, begin)
	expect.Must(t, resume())
	resumed := time.Now()
	_, err = c.WaitPodReady(expect.Bounded(t), "shop", "web", node, true)
	expect.Must(t, err)
	limit := suite.Bound(time.Minute, 15*time.Second)
	if t.Logf("ready again %.1f s after the pause", time.Since(resumed).Seconds()); time.Since(resumed) > limit {
		t.Errorf("want %s at most", limit)
	}
}

// cutPower powers a node off and checks the outage against the promises. The node is powered on
// again before a retry, and outside CI.
func (c *cluster) cutPower(t *testing.T, victim func(*testing.T) string, web, local service) {
	var dead string
	err := canary.RetryOnStall(t, canary.Detection, func() error {
		if dead != "" {
			c.powerOn(t, dead)
		}
		dead = victim(t)
		return c.countFailedRequests(t, dead, web, local)
	})
	if err != nil {
		t.Error(err)
	}
	expect.Must(t, c.WaitSteady(expect.Bounded(t), web.url()))
	if suite.All() {
		c.powerOn(t, dead)
	}
}

// countFailedRequests kills a node, and returns the promises that this has broken.
func (c *cluster) countFailedRequests(t *testing.T, node string, web, local service) error {
	expect.Must(t, c.WaitSteady(expect.Bounded(t), web.url()))
	expect.Must(t, c.WaitSteady(expect.Bounded(t), local.url()))
	seen, owner := web.watch(t)
	toWeb, toLocal := c.Visitors(web.url()), c.Visitors(local.url())
	defer toWeb.Stop()
	defer toLocal.Stop()
	fault := time.Now()
	expect.Must(t, c.KillNode(expect.Bounded(t), node))
	c.waitMarked(t, node, fault)
	broken := []error{promises.PodsMarked.Check(time.Since(fault))}
	if owner.Name == node {
		reply, err := seen.WaitOther(expect.Bounded(t), fault, owner.MAC)
		expect.Must(t, err)
		t.Logf("%s answers after %.2f s", c.HostOf(reply.MAC), reply.Time.Sub(fault).Seconds())
		broken = append(broken, promises.SlowestFailover.Check(reply.Time.Sub(fault)))
	}

	time.Sleep(time.Until(fault.Add(promises.DeadNodeOutage.Bound() + 10*time.Second))) // so long that without marks both counts would be too high
	if suite.All() {
		expect.Must(t, c.WaitNode(expect.Bounded(t), node, false))
	}
	for policy, requests := range map[string]*observe.Series{"Cluster": toWeb, "Local": toLocal} {
		attempts := requests.Stop()
		t.Logf("policy %s: %s", policy, attempts.Outage(fault))
		broken = append(broken, checkDeadNodeRequests(attempts, fault))
	}
	return errors.Join(broken...)
}

// checkDeadNodeRequests returns an error if more requests have failed since a node's death than promised.
func checkDeadNodeRequests(requests observe.Attempts, fault time.Time) error {
	late := begunAfter(requests.Failed(), fault.Add(promises.DeadNodeOutage.Bound()))
	return errors.Join(promises.DeadNodeRequests.Check(requests.Outage(fault).Failed), promises.DeadNodeStragglers.Check(len(late)))
}

func (c *cluster) powerOn(t *testing.T, node string) {
	expect.Must(t, c.ReviveNode(expect.Bounded(t), node))
	c.waitReady(t)
	_, err := c.WaitPodReady(expect.Bounded(t), "shop", "web", node, true)
	expect.Must(t, err)
	c.waitSpread(t)
}
