package docs

import "testing"

// printedLinks are the pages and headings that this release or the previous one names in its
// messages, help texts, alerts, manifests, chart or schema. Remove a link only if neither prints it.
var printedLinks = []string{
	"docs/allocation.md#pools-that-follow-the-subnet",
	"docs/allocation.md#pools-that-others-announce",
	"docs/bgp.md",
	"docs/bgp.md#a-peer-on-a-second-interface",
	"docs/bgp.md#bfd",
	"docs/bgp.md#if-requests-fail",
	"docs/bgp.md#looking-at-sessions",
	"docs/bgp.md#routers-that-pause-after-a-close",
	"docs/bgp.md#timers",
	"docs/configure.md#with-kubectl",
	"docs/control-plane.md",
	"docs/datapath.md",
	"docs/datapath.md#connection-draining",
	"docs/datapath.md#connections-linger",
	"docs/datapath.md#egress",
	"docs/datapath.md#kernel-requirements",
	"docs/datapath.md#with-cilium",
	"docs/design.md",
	"docs/getting-started.md",
	"docs/gitops.md",
	"docs/install.md",
	"docs/install.md#a-full-release",
	"docs/install.md#architectures",
	"docs/install.md#images",
	"docs/install.md#move-from-kustomize-to-helm",
	"docs/install.md#remove",
	"docs/install.md#roll-back",
	"docs/install.md#upgrade",
	"docs/install.md#with-kustomize",
	"docs/install.md#without-a-registry",
	"docs/layer2.md",
	"docs/layer2.md#checks-between-nodes",
	"docs/layer2.md#conflict-detection",
	"docs/layer2.md#retire-an-interface",
	"docs/membership.md#change-the-gossip-port-or-network",
	"docs/membership.md#failure-detection",
	"docs/membership.md#settling",
	"docs/migrate.md",
	"docs/migrate.md#a-service-on-the-control-planes-ip",
	"docs/migrate.md#from-calico",
	"docs/migrate.md#from-kube-vip",
	"docs/migrate.md#the-dry-run",
	"docs/migrate.md#with-frr-k8s",
	"docs/monitoring.md",
	"docs/nodes.md",
	"docs/nodes.md#metal3",
	"docs/nodes.md#when-a-node-joins",
	"docs/operations.md#add-or-retire-a-node",
	"docs/operations.md#reboot-a-node-that-another-program-announces-from",
	"docs/operations.md#shut-down-the-whole-cluster",
	"docs/platforms.md#cilium",
	"docs/platforms.md#docker",
	"docs/platforms.md#k3s",
	"docs/recipes.md",
	"docs/reference/allocation.md#pools-that-follow-the-subnet",
	"docs/reference/bgp-backends.md",
	"docs/reference/chart.md",
	"docs/reference/configuration.md",
	"docs/reference/failover.md#dead-nodes",
	"docs/reference/failover.md#the-table-avoids-dead-nodes",
	"docs/reference/frr.md",
	"docs/reference/frr.md#routes-that-cannot-change",
	"docs/reference/known-faults.md",
	"docs/routers.md",
	"docs/routers.md#a-daemon-on-the-node",
	"docs/security.md",
	"docs/security.md#who-may-connect",
	"docs/troubleshooting.md#an-address-on-a-bridge",
	"docs/troubleshooting.md#another-service-has-the-requested-ip",
	"docs/troubleshooting.md#what-no-node-can-see",
	"docs/vlans.md#replies-to-clients-behind-the-router",
	"docs/vlans.md#with-cilium",
}

func TestLinksThatReleasesPrintStillWork(t *testing.T) {
	all := pages(t)
	for _, target := range printedLinks {
		if wrong := dead(all, root+"/README.md", target); wrong != "" {
			t.Errorf("a release prints %s: %s", target, wrong)
		}
	}
}
