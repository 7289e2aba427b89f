package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// plainDocument has nothing that status would warn of.
const plainDocument = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools:
- {name: lan, addresses: [198.51.100.100-198.51.100.159]}
`

// routedPlainDocument is plainDocument for BGP.
const routedPlainDocument = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools:
- {name: wide, addresses: [203.0.113.1-203.0.113.99]}
advertisements: [{bgp: {}}]
bgp:
  localASN: 64500
  peers: [{name: tor, address: 198.51.100.1, asn: 64501, connectTime: 1s, nodeSelector: kubernetes.io/hostname!=n4}]
`

// mistakes lists common mistakes and faults, with the expected request results and reports.
var mistakes = []mistake{
	{
		name: "NothingIsWrong", quick: true, make: func(s *scene) { s.expose() },
		requests: allWork, announced: "Layer2", status: `services ok 1 of ours, 0 not served; probed 1 of 1$`, check: `ok tcp/80 .*: 9 of 9 connection attempts answered ok compare .*probed 4 of 4 ready pods`, explain: `confirmed n\d reports that it announces it on eth0`,
	},
	{
		name: "SelectorMistyped", quick: true,
		make:     func(s *scene) { s.service.Spec.Selector[lab.AppLabel] = "wbe"; s.expose() },
		requests: noneWorks, announced: "NoEndpoints", everywhere: `no pod matches app=wbe -> did you mean app=web\?`,
	},
	{
		name: "PodsNotReady", quick: true,
		make: func(s *scene) {
			must(s.T, cluster.SetPodReady(bounded(s.T), s.pods("n2")[0], false))
			s.expose()
		},
		requests: noneWorks, announced: "NoEndpoints", everywhere: `0 of 1 pods with app=\S+ are ready`,
	},
	{
		name: "ScaledToZero", make: func(s *scene) { s.deployment(0); s.expose() },
		requests: noneWorks, announced: "NoEndpoints", status: `services ok .* 1 without pods`, check: `no pod behind it is ready -> that is normal if its workload is scaled to zero`, explain: `no pod behind it is ready`,
	},
	{
		name: "PodsCannotBeCreated", make: func(s *scene) { s.deployment(2); s.expose() },
		requests: noneWorks, announced: "NoEndpoints", everywhere: `deployment/\S+ wants 2 pods, and has none`,
	},
	{
		name: "WrongTargetPort", quick: true,
		make: func(s *scene) {
			s.service.Spec.Ports[0].TargetPort = intstr.FromInt32(3000)
			s.expose()
		},
		requests: noneWorks, announced: "Layer2", status: `services fail .* is refused .* port 3000, the Service's targetPort`, check: `fail tcp/80 .*9 of 9 connection attempts were reset .*every pod that was probed refuses connections to port 3000`,
	},
	{
		name: "TargetPortMisnamed", quick: true,
		make: func(s *scene) {
			s.service.Spec.Ports[0].TargetPort = intstr.FromString("www")
			s.expose()
		},
		requests: noneWorks, announced: "Layer2", everywhere: `no pod has a port named www`,
	},
	{
		name: "AnnotationMistyped", quick: true, make: func(s *scene) { s.annotate("adresses", "198.51.100.150"); s.expose() },
		everywhere: `ccm-baremetal.io/adresses \(did you mean ccm-baremetal.io/addresses\?\)`,
	},
	{
		name: "PoolExhausted", quick: true,
		make: func(s *scene) {
			s.configure(strings.Replace(plainDocument, "-198.51.100.159", "", 1))
			s.neighbour()
			s.expose()
		},
		everywhere: `add unused addresses to the pool`,
	},
	{
		name: "AddressInNoPool", make: func(s *scene) { s.annotate("addresses", "198.51.100.200"); s.expose() },
		everywhere: `198.51.100.200 .* request an address from a pool`,
	},
	{
		name: "AddressOfAnotherService", make: func(s *scene) { s.annotate("addresses", s.neighbour().String()); s.expose() },
		everywhere: `store/first.* request another address`,
	},
	{
		name: "PoolNameMistyped", make: func(s *scene) { s.annotate("pool", "lna"); s.expose() },
		everywhere: `"lna"`,
	},
	{
		name: "AnotherClass", make: func(s *scene) { s.service.Spec.LoadBalancerClass = new("example.com/lb"); s.expose() },
		status: `services ok .* 1 not ours`, check: `is not ours: its loadBalancerClass is example.com/lb`, explain: `is not ours: its loadBalancerClass is example.com/lb`,
	},
	{
		name: "NoController",
		make: func(s *scene) {
			s.Cleanup(func() { restartCCMs(s.T, 2) })
			restartCCMs(s.T, 0)
			s.expose()
		},
		status: `controller fail`, check: `no controller has processed it`, explain: `no controller has processed it`,
	},
	{
		name: "PoolInAnotherSubnet", quick: true,
		make: func(s *scene) {
			s.configure(strings.ReplaceAll(plainDocument, "198.51.100.", "198.51.101."))
			s.expose()
		},
		requests: noneWorks, announced: "Layer2", status: `subnets warn .*in no node's subnet.* the nodes are in 198.51.100.0/24`, check: `warn owner .*in no node's subnet`, explain: `the address is in no node's subnet`,
	},
	{
		name: "PoolCorrected",
		make: func(s *scene) {
			s.configure(strings.ReplaceAll(plainDocument, "198.51.100.", "198.51.101."))
			s.expose()
			address(s.T, s.service)
			enforce(s.T, plainDocument)
		},
		requests: noneWorks, announced: "Layer2",
		everywhere: `it still has 198.51.101.\d+, which is in no pool and in no node's subnet.* annotate service \S+ --overwrite ccm-baremetal.io/pool=lan`,
	},
	{
		name: "PoolInTheDHCPRange",
		make: func(s *scene) {
			a := s.served()
			ipOn(s.T, lab.ControlPlane, "address add "+a.String()+"/32 dev eth0")
			s.Cleanup(func() { ipOn(s.T, lab.ControlPlane, "address del "+a.String()+"/32 dev eth0") })
			announceFrom(s.T, lab.ControlPlane, a)
		},
		requests: byChance, announced: "AddressConflict", status: `conflicts fail .*another machine`, check: `fail arp .*\(no node\) answers`, explain: `conflict .*another machine`,
	},
	{
		name: "KeyMistyped",
		make: func(s *scene) {
			s.served()
			s.Cleanup(func() { enforce(s.T, plainDocument) })
			must(s.T, installed.Configure(bounded(s.T), strings.Replace(plainDocument, "addresses", "adresses", 1)))
		},
		requests: allWork, announced: "Layer2", status: `configuration fail .*did you mean "addresses"`,
	},
	{
		name: "PoolNotAdvertised",
		make: func(s *scene) {
			s.configure(plainDocument + "- {name: other, addresses: [198.51.100.160], autoAssign: false}\nadvertisements: [{pools: [other], layer2: {}}]\n")
			s.expose()
		},
		requests: noneWorks, announced: "NoAdvertisement", everywhere: `no advertisement lists its pool "lan" -> add "lan" to the pools of an advertisement`,
	},
	{
		name: "ServiceSelectorMatchesNothing", make: func(s *scene) {
			s.configure(plainDocument + "advertisements: [{serviceSelector: tier=public, layer2: {}}]\n")
			s.expose()
		},
		requests: noneWorks, announced: "NoAdvertisement", everywhere: `labels do not match the serviceSelector of advertisement "default" \(tier=public\)`,
	},
	{
		name: "InterfaceMistyped", make: func(s *scene) {
			s.configure(plainDocument + "advertisements: [{layer2: {interfaces: [ens0]}}]\n")
			s.expose()
		},
		requests: noneWorks, announced: "NoInterface", everywhere: `layer2.interfaces of advertisement "default" \(ens0\) -> the nodes have eth0`,
	},
	{
		name: "NodeSelectorMatchesNothing",
		make: func(s *scene) {
			s.configure(plainDocument + "advertisements: [{nodeSelector: edge=true, layer2: {}}]\n")
			s.expose()
		},
		requests: noneWorks, announced: "NoEligibleNode", everywhere: `no Node matches the nodeSelector of advertisement "default" \(edge=true\)`,
	},
	{
		name: "AllNodesExcluded",
		make: func(s *scene) {
			s.Cleanup(func() { s.kubectl("label", "nodes", "--all", corev1.LabelNodeExcludeBalancers+"-") })
			s.kubectl("label", "nodes", "--all", corev1.LabelNodeExcludeBalancers+"=")
			s.expose()
		},
		requests: noneWorks, announced: "NoEligibleNode", everywhere: corev1.LabelNodeExcludeBalancers,
	},
	{
		name: "RouterHasNoBGP",
		make: func(s *scene) {
			router, err := cluster.Host(lab.Router)
			must(s.T, err)
			s.configure(plainDocument + fmt.Sprintf("advertisements: [{bgp: {}}]\nbgp: {localASN: 64500, peers: [{name: tor, address: %s, asn: 64501}]}\n", router.IPv4))
			s.expose()
		},
		requests: noneWorks, announced: "NoBGPSession", status: `bgp fail .*tor`, check: `fail bgp `, explain: `no route from n1: NoBGPSession`,
	},
	{
		name: "GossipPortClosed", quick: true,
		make: func(s *scene) {
			s.configure(strings.Replace(plainDocument, "settle: 0s", "settle: 0s, standIn: 0s", 1)) // each node elects itself at once
			s.served()
			s.breakNetwork(func(ctx context.Context) error { return cluster.CutPort(ctx, product.GossipPort, names()...) })
		},
		requests: allWork, announced: "Layer2", stays: true,
		everywhere: `n1, n2, n3 and n4: the announcers run, but cannot reach each other on port 7956; each address is still announced by one node`,
	},
	{
		name: "GossipPortClosedWithPolicyLocal",
		make: func(s *scene) {
			s.configure(strings.Replace(plainDocument, "settle: 0s", "settle: 0s, standIn: 0s", 1))
			s.pods("n3")
			s.service.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
			s.served()
			s.breakNetwork(func(ctx context.Context) error { return cluster.CutPort(ctx, product.GossipPort, names()...) })
		},
		requests: allWork, announced: "Layer2", stays: true, everywhere: `cannot reach each other on port 7956; each address is still announced by one node`,
	},
	{
		name: "GossipPortClosedBeforeTheService",
		make: func(s *scene) {
			s.breakNetwork(func(ctx context.Context) error { return cluster.CutPort(ctx, product.GossipPort, names()...) })
			s.plugin.shows([]string{"status"}, 0, "n1, n2, n3 and n4: the announcers run")
			s.expose()
		},
		requests: allWork, announced: "Layer2", everywhere: `cannot reach each other on port 7956; each address is still announced by one node`,
	},
	{
		name: "PodNetworkBlocked", quick: true,
		make: func(s *scene) {
			s.served()
			s.breakNetwork(func(ctx context.Context) error { return cluster.Drop(ctx, "ip daddr 10.244.0.0/16", names()...) })
		},
		requests: someWork, announced: "Layer2", status: `services fail`, everywhere: `are not reached from other nodes -> check the pod network on the nodes`,
	},
	{
		name: "PodNetworkBlockedWithBGP", quick: true,
		make: func(s *scene) {
			s.routed()
			s.breakNetwork(func(ctx context.Context) error { return cluster.Drop(ctx, "ip daddr 10.244.0.0/16", names()...) })
		},
		requests: someWork, announced: "BGP", status: `services fail`, check: `fail tcp/80 \S+ opens only sometimes through n1, n2 and n3`,
		everywhere: `are not reached from other nodes`,
	},
	{
		name: "SelectorMatchesAWorker", quick: true,
		make: func(s *scene) {
			worker := s.pods("n1", "n2", "n3")[1]
			s.served()
			s.firewall(worker, "tcp dport 8080 reject with tcp reset")
			s.culprit = "pod " + worker.Name + " on n2 refuses connections to port 8080"
		},
		requests: someWork, announced: "Layer2", status: `services fail .*narrow the Service's selector`,
	},
	{
		name: "OwnerLacksPodRoutes",
		make: func(s *scene) {
			node := s.answerers(s.served())[0]
			s.removePodRoutes(node, without(node)...)
			s.culprit = "node " + node + " does not reach the pods on"
		},
		requests: someWork, announced: "Layer2", status: `services fail`,
	},
	{
		name: "OwnerLacksOnePodRoute",
		make: func(s *scene) {
			s.pods("n1", "n2")
			node := s.answerers(s.served())[0]
			peer := without(node)[0]
			s.removePodRoutes(node, peer)
			s.culprit = "the path between .* fails: " + node + " does not reach the pods on " + peer
		},
		requests: someWork, announced: "Layer2", status: `services fail`,
	},
	{
		name: "ServiceProxyIsDead",
		make: func(s *scene) {
			// The announcers would repair this fault while the commands run. They leave the IP alone
			// if they ignore kube-proxy's health, and another Service works through the node.
			s.configure(plainDocument + "dataPathCheck: off\n")
			a := s.served()
			node := s.answerers(a)[0]
			s.addServiceOn(node)
			s.stopProxy(node, a)
			s.culprit = "requests fail through node " + node + ", and work through .*kube-proxy"
		},
		requests: noneWorks, announced: "Layer2", status: `services fail`,
	},
	{
		name: "CableLosesPackets",
		make: func(s *scene) {
			node := s.answerers(s.served())[0]
			s.breakNetwork(func(ctx context.Context) error { return cluster.Drop(ctx, "numgen random mod 100 < 25", node) })
			s.culprit = "packets get lost to and from node " + node
		},
		requests: someWork, announced: "Layer2", status: `services fail`,
	},
	{
		name: "PolicyAdmitsOnlyTheClients",
		make: func(s *scene) {
			pods := s.pods(names()...)
			s.served()
			client, err := cluster.Host(lab.Client)
			must(s.T, err)
			s.admitOnly(client.IPv4, pods)
		},
		requests: someWork, announced: "Layer2", status: `services fail`, everywhere: `NetworkPolicy clients selects these pods. With externalTrafficPolicy Cluster they see a node's address`,
	},
	{
		name: "PortSecurity", quick: true,
		make: func(s *scene) {
			s.served()
			for _, n := range cluster.Nodes() {
				for _, match := range []string{"arp saddr ip != %[2]s", "ip saddr != {%[2]s, 10.244.0.0/16}"} {
					match = fmt.Sprintf("ether saddr %[1]s "+match, n.MAC, n.IPv4)
					s.breakNetwork(func(ctx context.Context) error { return cluster.Drop(ctx, match, n.Name) })
				}
			}
		},
		requests: noneWorks, announced: "Layer2", filtered: true, status: `services warn`, check: `fail arp`, everywhere: `-> the pods answer, but nothing arrives .* Port security`,
	},
	{
		name: "FirewallDropsThePort",
		make: func(s *scene) {
			s.served()
			s.breakNetwork(func(ctx context.Context) error { return cluster.Drop(ctx, "tcp dport 80", names()...) })
		},
		requests: noneWorks, announced: "Layer2", status: `services warn`, check: `fail tcp/80 .* 0 of 9 connection attempts answered`,
		everywhere: `the pods answer, but requests to the address fail through every node .*firewall`,
	},
	{
		name: "SwitchInspectsARP",
		make: func(s *scene) {
			a := s.served()
			s.breakNetwork(func(ctx context.Context) error { return cluster.Drop(ctx, "arp saddr ip "+a.String(), names()...) })
		},
		requests: noneWorks, announced: "Layer2", filtered: true, status: `services warn .*no answer on eth0 .*ARP inspection`, check: `fail arp .*ARP inspection`,
	},
	{
		name: "DeadNodeWithUnmarkedPods", quick: true, make: func(s *scene) { s.powerOffOwnerOf(s.served()) },
		requests: someWork, announced: "Layer2", status: `nodes warn n\d: machine silent since`,
		everywhere: `they still go to n\d, whose host is unreachable and has 1 of the 4 pods .*belong to no Deployment or DaemonSet`,
	},
	{
		name: "DeadNodeWithMarkedPods",
		make: func(s *scene) {
			s.annotate("mark-dead-pods", "true")
			a := s.served()
			s.powerOffOwnerOf(a)
			must(s.T, cluster.WaitSteady(bounded(s.T), pageOf(a)))
		},
		requests: allWork, announced: "Layer2", status: `nodes warn n\d: machine silent since`, explain: `marked not ready`,
	},
}

// TestReportsAgreeWithTheClient makes one mistake after the other. A client finds out whether
// requests work, and the condition Announced, status, check and explain must not contradict it.
func TestReportsAgreeWithTheClient(t *testing.T) {
	atRest(t)
	temporarily(t, plainDocument)
	p := newPlugin(t)
	serve(t, store, "web")
	for i, m := range mistakes {
		if m.quick || suite.All() {
			t.Run(m.name, func(t *testing.T) {
				s := newScene(t, p, fmt.Sprint("web", i))
				m.make(s)
				s.checkReports(m)
			})
		}
	}
}
