package compare

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// halfLocal returns Services for the pods of app. The second half has the policy Local.
func halfLocal(app string) []*corev1.Service {
	all := servicesOf(app, app)
	for _, s := range all[services/2:] {
		s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	}
	return all
}

// A node that owns an address of each product and policy loses power. Our nftables rules leave
// MetalLB's addresses alone, and each product has its own pods, so MetalLB gains nothing from the
// pods that we mark not ready.
func TestFailedRequestsBesideMetalLB(t *testing.T) {
	suite.SoakOnly(t, "builds MetalLB and waits for Kubernetes' own timers")
	t.Run("Worker", func(t *testing.T) {
		withEachTimers(t, func(t *testing.T, timers metalLBTimers) {
			compareFailedRequests(t, timers, promises.ClusterBeyondLocal, func(l *lab.Lab, node string) { cutPower(t, l, node) })
		})
	})
	t.Run("OnlyAPIServer", func(t *testing.T) {
		compareFailedRequests(t, defaultTimers, promises.ClusterBeyondLocalWithoutAPI, func(l *lab.Lab, node string) {
			expect.Must(t, l.StopAPI())
			expect.Must(t, l.KillNode(expect.Bounded(t), node))
			time.Sleep(20 * time.Second) // Kubernetes never removes the dead pods
		})
	})
}

// compareFailedRequests counts the requests that fail while fault runs. beyondLocal bounds the
// difference between our two policies.
func compareFailedRequests(t *testing.T, timers metalLBTimers, beyondLocal promises.Promise[int], fault func(l *lab.Lab, node string)) {
	l := lab.New(t, lab.Options{Nodes: nodes, NodeLifecycle: true, DefaultTimers: true})
	expect.Must(t, l.RunDaemonSet(expect.Bounded(t), "shop", "metallb"))
	expect.Must(t, l.RunDaemonSet(expect.Bounded(t), "shop", "ours"))
	theirs := serveByMetalLB(t, l, timers, halfLocal("metallb"))
	d, err := product.Deploy(t.Context(), l, product.Options{Config: configuration})
	expect.Must(t, err)
	expect.Must(t, d.RolledOut(expect.Bounded(t)))
	ours := createAll(t, l, halfLocal("ours"))
	waitSpeakersJoined(t, l)
	node, addresses := ownerOfEach(t, l, slices.Collect(slices.Chunk(slices.Concat(ours, theirs), services/2)))
	failed := countFailedRequests(t, l, "MetalLB", addresses, func() { fault(l, node) })
	ourCluster, ourLocal, theirCluster, theirLocal := failed[0], failed[1], failed[2], failed[3]
	if err := beyondLocal.Check(ourCluster - ourLocal); err != nil {
		t.Error(err)
	}
	if ourCluster >= theirCluster {
		t.Error("README.md says that we lose fewer requests with the policy Cluster, whatever MetalLB's timers")
	}
	if timers == defaultTimers && ourLocal >= theirLocal {
		t.Error("README.md says that we lose fewer requests with the policy Local, unless MetalLB is tuned")
	}
}

// cutPower powers a node off, and waits until Kubernetes has removed its pods from all Services.
func cutPower(t *testing.T, l *lab.Lab, node string) {
	expect.Must(t, l.KillNode(expect.Bounded(t), node))
	expect.Must(t, l.WaitNode(expect.Bounded(t), node, false))
	time.Sleep(15 * time.Second)
}

// countFailedRequests returns how many requests to each address fail while fault runs. The addresses
// are of a Cluster and a Local Service, first ours and then the other product's.
func countFailedRequests(t *testing.T, l *lab.Lab, other string, addresses []netip.Addr, fault func()) (failed []int) {
	var clients []*observe.Series
	for _, a := range addresses {
		url := "http://" + a.String() + "/"
		expect.Must(t, l.WaitSteady(expect.Bounded(t), url))
		clients = append(clients, l.Visitors(url))
		defer clients[len(clients)-1].Stop()
	}
	began := time.Now()
	fault()
	observe.StopAll(clients...)
	for i, name := range []string{"ours, Cluster", "ours, Local", other + ", Cluster", other + ", Local"} {
		outage := clients[i].Stop().Outage(began)
		failed = append(failed, outage.Failed)
		t.Logf("%s: %s", name, outage)
	}
	load, err := os.ReadFile("/proc/loadavg")
	expect.Must(t, err)
	t.Logf("load %.4s", load)
	return failed
}

// ownerOfEach waits until each address has one owner. It returns a node that owns an address of
// each group, and those addresses.
func ownerOfEach(t *testing.T, l *lab.Lab, groups [][]netip.Addr) (node string, chosen []netip.Addr) {
	t.Helper()
	soleOwners(t, l, slices.Concat(groups...), func(owners map[netip.Addr]string) error {
		for _, n := range l.Nodes() {
			node, chosen = n.Name, nil
			for _, group := range groups {
				if i := slices.IndexFunc(group, func(a netip.Addr) bool { return owners[a] == node }); i >= 0 {
					chosen = append(chosen, group[i])
				}
			}
			if len(chosen) == len(groups) {
				return nil
			}
		}
		return fmt.Errorf("no node owns an address of each product and policy: %v", owners)
	})
	return node, chosen
}
