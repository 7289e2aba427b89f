package compare

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	ciliumClass = "io.cilium/l2-announcer"

	// announcesLabel marks the nodes that compete for Cilium's Leases.
	announcesLabel = "lab.ccm-baremetal.io/cilium-announces"
)

const ciliumAnnouncements = `apiVersion: cilium.io/v2
kind: CiliumLoadBalancerIPPool
metadata: {name: lan}
spec: {blocks: [{start: 198.51.100.120, stop: 198.51.100.129}]}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumL2AnnouncementPolicy
metadata: {name: lan}
spec:
  loadBalancerIPs: true
  interfaces: [` + lab.FirstLink + `]
  serviceSelector: {matchLabels: {app: cilium}}
  nodeSelector: {matchLabels: {` + announcesLabel + `: "true"}}
`

// Cilium replaces kube-proxy for both load balancers. Each has its own pods and its own class, so
// Cilium gains nothing from the pods that we mark not ready. The tuned timers are the example in
// Cilium's manual.
func TestCiliumAnnouncementsInAPowerCut(t *testing.T) {
	suite.SoakOnly(t, "waits for Kubernetes' own timers")
	t.Run("DefaultTimers", func(t *testing.T) { compareWithCilium(t) })
	t.Run("TunedTimers", func(t *testing.T) {
		compareWithCilium(t, "l2announcements.leaseDuration=3s", "l2announcements.leaseRenewDeadline=1s", "l2announcements.leaseRetryPeriod=200ms")
	})
}

func compareWithCilium(t *testing.T, timers ...string) {
	values := []string{"l2announcements.enabled=true", "defaultLBServiceIPAM=none", "k8sClientRateLimit.qps=50", "k8sClientRateLimit.burst=100"}
	l := lab.New(t, lab.Options{Nodes: nodes, NodeLifecycle: true, DefaultTimers: true, Cilium: lab.CiliumVXLAN, CiliumValues: append(values, timers...)})
	expect.Must(t, l.RunDaemonSet(expect.Bounded(t), "shop", "cilium"))
	expect.Must(t, l.RunDaemonSet(expect.Bounded(t), "shop", "ours"))
	d, err := product.Deploy(t.Context(), l, product.Options{Config: configuration})
	expect.Must(t, err)
	expect.Must(t, d.RolledOut(expect.Bounded(t)))
	expect.Must(t, d.WaitSpread(expect.Bounded(t)))
	node, ours := ownerOfEach(t, l, slices.Collect(slices.Chunk(createAll(t, l, halfLocal("ours")), services/2)))
	theirs := serveByCilium(t, l, node)
	leader, err := d.LeaderNode(expect.Bounded(t))
	expect.Must(t, err)
	t.Logf("%s loses power, and our controller leads on %s", node, leader)

	failed := countFailedRequests(t, l, "Cilium", slices.Concat(ours, theirs), func() { cutPower(t, l, node) })
	ourCluster, ourLocal, theirCluster, theirLocal := failed[0], failed[1], failed[2], failed[3]
	if ourCluster >= theirCluster || ourLocal >= theirLocal {
		t.Error("docs/performance.md says that we lose fewer requests with either policy, whatever Cilium's timers")
	}
}

// serveByCilium returns the addresses of a Cluster and a Local Service, which Cilium announces from
// node. The first node to take a Lease keeps it, so the other nodes compete only afterwards.
func serveByCilium(t *testing.T, l *lab.Lab, node string) []netip.Addr {
	t.Helper()
	run := func(args ...string) {
		_, err := l.Kubectl(expect.Bounded(t), args...)
		expect.Must(t, err)
	}
	file := filepath.Join(t.TempDir(), "announcements.yaml")
	expect.Must(t, os.WriteFile(file, []byte(ciliumAnnouncements), 0o600))
	run("create", "-f", file)
	var all []*corev1.Service
	for i, policy := range []corev1.ServiceExternalTrafficPolicy{corev1.ServiceExternalTrafficPolicyCluster, corev1.ServiceExternalTrafficPolicyLocal} {
		s := lab.LoadBalancer("shop", fmt.Sprint("cilium-", i), "cilium")
		s.Labels, s.Spec.LoadBalancerClass, s.Spec.ExternalTrafficPolicy = s.Spec.Selector, new(ciliumClass), policy
		all = append(all, s)
	}
	addresses := createAll(t, l, all)
	for _, labelled := range []string{node, "--all"} {
		run("label", "--overwrite", "node", labelled, announcesLabel+"=true")
		time.Sleep(10 * time.Second) // until the agents have read the Leases
		soleOwners(t, l, addresses, func(owners map[netip.Addr]string) error {
			if slices.ContainsFunc(addresses, func(a netip.Addr) bool { return owners[a] != node }) {
				return fmt.Errorf("the owners are %v, want %s", owners, node)
			}
			return nil
		})
	}
	return addresses
}
