package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/netmodel"
)

// A modelCase is a cluster of package netmodel, and what the plugin must report about it. The node
// "owner" is the owner of the IP, and "other" is another node.
type modelCase struct {
	name    string
	cluster netmodel.Cluster
	fails   bool   // status --exit-code and check exit with 1
	says    string // a pattern for the output of both
}

const (
	ownerNode = "owner"
	otherNode = "other"
)

var (
	defaultDeny    = netmodel.Policy{Isolates: true}
	onlyClients    = netmodel.Policy{Isolates: true, Admits: netmodel.Client}
	clientsAndPods = netmodel.Policy{Isolates: true, Admits: netmodel.Client | netmodel.PodRange}
)

const (
	admitsNoClient = `NetworkPolicy ingress-rules admits no client from outside the cluster to port 8080`
	mayAdmitClient = `NetworkPolicy ingress-rules may admit your clients`
)

var modelCases = []modelCase{
	{"Healthy", netmodel.Cluster{Pods: []string{ownerNode, otherNode}}, false, `0 not served; probed 1 of 1|found no faulty node or pod`},
	{"LANIsNotAdmitted", netmodel.Cluster{Pods: []string{ownerNode}, Overlay: true, Policy: clientsAndPods}, false, mayAdmitClient},
	{"LANIsNotAdmittedWithAffinity", netmodel.Cluster{Pods: []string{ownerNode, ownerNode}, Affinity: true, Overlay: true, Policy: clientsAndPods}, false, mayAdmitClient},
	{"LANIsNotAdmittedWithoutOverlay", netmodel.Cluster{Pods: []string{ownerNode, otherNode}, Policy: clientsAndPods}, true, `they see a node's address`},
	{"DefaultDeny", netmodel.Cluster{Pods: []string{ownerNode}, Policy: defaultDeny}, true, admitsNoClient},
	{"DefaultDenyWithLocal", netmodel.Cluster{Pods: []string{ownerNode, otherNode}, Local: true, Policy: defaultDeny}, true, admitsNoClient},
	{"RuleHasTheServicesPort", netmodel.Cluster{Pods: []string{otherNode}, Policy: netmodel.Policy{Isolates: true, Admits: netmodel.Anyone, WrongPort: true}}, true, admitsNoClient + `.* not the Service's port 80`},
	{"OnlyClientsWithLocal", netmodel.Cluster{Pods: []string{ownerNode, otherNode}, Local: true, Policy: onlyClients}, false, mayAdmitClient},
	{"OnlyClientsWithBGP", netmodel.Cluster{Pods: []string{"n1", "n2", "n3"}, Local: true, Policy: onlyClients}, false, mayAdmitClient},
	{
		"PodRefuses", netmodel.Cluster{Pods: []string{ownerNode, otherNode}, Fault: netmodel.Fault{Kind: netmodel.PodRefuses, Pod: 1}},
		true, `refuses connections to port 8080`,
	},
	{
		"RouteMissing", netmodel.Cluster{Pods: []string{ownerNode, otherNode}, Overlay: true, Fault: netmodel.Fault{Kind: netmodel.RouteMissing, Node: ownerNode, Peer: otherNode}},
		true, `the path between n\d and n\d fails`,
	},
}

// TestModelAgreesWithTheLab builds clusters of package netmodel. The client's requests and each of
// the announcers' probes must end as the model predicts.
func TestModelAgreesWithTheLab(t *testing.T) {
	atRest(t)
	temporarily(t, plainDocument)
	p := newPlugin(t)
	for i, c := range modelCases {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, p, fmt.Sprint("model", i))
			m := s.build(c.cluster)

			want := someWork
			if netmodel.AllOpen(m.Clients()) {
				want = allWork
			} else if netmodel.NoneOpens(m.Clients()) {
				want = noneWorks
			}
			if got := s.visit(m.address); got != want {
				t.Errorf("the client's requests: %s; the model predicts: %s", got, want)
			}
			s.compareProbes(m)
			for _, command := range []string{"status --exit-code", "check " + store + "/" + s.service.Name} {
				if _, code := s.ask(command, c.says); (code != 0) != c.fails {
					t.Errorf("%s exits with %d", command, code)
				}
			}
		})
	}
}

// builtModel is a cluster of the model with the lab's node names.
type builtModel struct {
	netmodel.Cluster
	address netip.Addr
	pods    []lab.Pod // in the order of Cluster.Pods
}

// build creates the Service, pods, policy and fault of a cluster. It uses BGP if the pods are on
// nodes with real names.
func (s *scene) build(c netmodel.Cluster) builtModel {
	m := builtModel{Cluster: c}
	m.Nodes, m.Pods = names(), slices.Clone(c.Pods)
	m.Policy.Rejects = true // see enforcePolicy
	if c.Local {
		s.service.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	}
	if c.Affinity {
		s.service.Spec.SessionAffinity = corev1.ServiceAffinityClientIP
	}
	if c.Overlay {
		s.imitateOverlay()
	}
	if slices.Contains(names(), c.Pods[0]) {
		m.pods = s.pods(m.Pods...)
		m.address = s.routed()
	} else {
		s.placeAroundOwner(&m)
	}
	s.enforcePolicy(m)
	switch fault := m.Fault; fault.Kind {
	case netmodel.NoFault:
	case netmodel.PodRefuses:
		s.firewall(m.pods[fault.Pod], "tcp dport 8080 reject with tcp reset")
	case netmodel.RouteMissing:
		s.removePodRoutes(fault.Node, fault.Peer)
	default:
		s.Fatalf("the lab cannot cause the fault %q", fault.Kind)
	}
	return m
}

// placeAroundOwner exposes the Service by layer 2, and then replaces its first pod with the pods of
// the model.
func (s *scene) placeAroundOwner(m *builtModel) {
	first := s.pods("n1")[0]
	s.expose()
	m.address = address(s.T, s.service)
	saysAnnounced(s.T, s.service, metav1.ConditionTrue, "Layer2", "")
	m.Owner = s.answerers(m.address)[0]
	// Prefer a standby, because it also probes the pods on the owner.
	others := slices.Concat(s.probes().Standby, without(m.Owner))
	nodes := map[string]string{ownerNode: m.Owner, otherNode: others[0]}
	for i, role := range m.Pods {
		m.Pods[i] = nodes[role]
	}
	m.Fault.Node, m.Fault.Peer = nodes[m.Fault.Node], nodes[m.Fault.Peer]
	m.pods = s.pods(m.Pods...)
	must(s.T, cluster.SetPodReady(bounded(s.T), first, false))

	eventually(s.T, "the announcers to probe exactly the new pods", func(context.Context) error {
		c := s.probes()
		stale := slices.ContainsFunc(c.Pods, func(p labProbe) bool { return p.Pod == first.Name })
		if stale || c.ReadyPods != len(m.pods) || len(c.Serving) != 1 {
			return fmt.Errorf("check reports %+v", c)
		}
		return nil
	})
	must(s.T, cluster.WaitSteady(bounded(s.T), pageOf(m.address)))
	m.Owner = s.answerers(m.address)[0] // with the policy Local, the new pods may have moved the IP
}

// addTable gives a node an nftables table until the test ends.
func (s *scene) addTable(node, name, chain string) {
	runUntilTheEnd(s.T, node, fmt.Sprintf("nft 'table ip %s { chain c { %s; }; }'", name, chain), "nft delete table ip "+name)
}

// imitateOverlay makes nodes connect to remote pods from an address in their own pod range, as they
// do through a tunnel. The rule runs before kube-proxy's masquerading.
func (s *scene) imitateOverlay() {
	for _, n := range cluster.Nodes() {
		s.addTable(n.Name, "overlay", fmt.Sprintf("type nat hook postrouting priority 90; oifname eth0 ip daddr %s ip saddr != %[1]s snat to %s", podRange, n.PodsV4.Addr()))
	}
}

var podRange = netip.MustParsePrefix("10.244.0.0/16")

// enforcePolicy creates the NetworkPolicy. The lab's pod network ignores it, so the pods' nodes get
// the rule that kube-router would add: in the forward hook, after DNAT and before masquerading.
func (s *scene) enforcePolicy(m builtModel) {
	client, err := cluster.Host(lab.Client)
	must(s.T, err)
	addresses := map[netmodel.Source][]netip.Prefix{netmodel.Client: {netip.PrefixFrom(client.IPv4, 32)}, netmodel.PodRange: {podRange}}
	for _, policy := range m.Policy.Objects(addresses) {
		_, err := cluster.Client().NetworkingV1().NetworkPolicies(store).Create(bounded(s.T), &policy, metav1.CreateOptions{})
		must(s.T, err)
		s.Cleanup(func() { s.kubectl("-n", store, "delete", "networkpolicy", policy.Name) })
		for i, pod := range m.pods {
			chain := "type filter hook forward priority 0; "
			for _, rule := range policy.Spec.Ingress {
				match := fmt.Sprintf("tcp dport %d", rule.Ports[0].Port.IntVal)
				if len(rule.From) == 0 {
					chain += match + " accept; "
				}
				for _, from := range rule.From {
					chain += fmt.Sprintf("ip saddr %s %s accept; ", from.IPBlock.CIDR, match)
				}
			}
			s.addTable(pod.Node, fmt.Sprint("policy", i), chain+fmt.Sprintf("ip daddr %s ct state new reject", pod.IPv4))
		}
	}
}

// labProbe and labComparison are parts of the output of check -o json.
type labProbe struct {
	From, Node, Pod       string
	Sent, Opened, Refused int
}

type labComparison struct {
	Serving, Standby []string
	Through, Pods    []labProbe
	ReadyPods        int
}

// probes runs check, and returns the probes of the Service's port.
func (s *scene) probes() (c labComparison) {
	out, _ := s.plugin.run("check", store+"/"+s.service.Name, "-o", "json")
	var result struct {
		Addresses []struct{ Comparisons []labComparison }
	}
	must(s.T, json.NewDecoder(strings.NewReader(out)).Decode(&result)) // an error message may follow
	if len(result.Addresses) > 0 && len(result.Addresses[0].Comparisons) > 0 {
		c = result.Addresses[0].Comparisons[0]
	}
	return c
}

// compareProbes checks that each probe has a result that the model allows for its path.
func (s *scene) compareProbes(m builtModel) {
	c := s.probes()
	if len(c.Through) == 0 || len(c.Pods) == 0 || !slices.Equal(c.Serving, m.Serving()) {
		s.Fatalf("want probes through %v and to the pods, got %+v", m.Serving(), c)
	}
	for _, p := range slices.Concat(c.Through, c.Pods) {
		predicted := m.Through(p.From, p.Node)
		if p.Pod != "" {
			pod := slices.IndexFunc(m.pods, func(pod lab.Pod) bool { return pod.Name == p.Pod })
			predicted = []netmodel.Result{m.Direct(p.From, pod)}
		}
		counts := map[netmodel.Result]int{netmodel.Opens: p.Opened, netmodel.Refused: p.Refused, netmodel.TimesOut: p.Sent - p.Opened - p.Refused}
		for result, count := range counts {
			rejected := result != netmodel.Opens && slices.Contains(predicted, netmodel.Rejected)
			if count > 0 && !rejected && !slices.Contains(predicted, result) {
				s.Errorf("probe %+v: the model predicts %v", p, predicted)
			}
		}
	}
}

// TestRecipeFindsAWrongMTU makes the pod network drop large packets. check passes and says that it
// sent only small packets, and the commands of the manual find the problem.
func TestRecipeFindsAWrongMTU(t *testing.T) {
	atRest(t)
	temporarily(t, plainDocument)
	s := newScene(t, newPlugin(t), "mtu")
	pod := s.pods("n2")[0]
	s.served()
	recipe := strings.ReplaceAll(manual.Blocks(t, "troubleshooting.md", "Large requests or replies hang")[0], "POD_IP", pod.IPv4.String())
	lossy := func() (losses []bool) {
		out, _ := cluster.Run(bounded(t), "n1", "sh", "-c", recipe) // ping fails if all packets are lost
		t.Log(out)
		for line := range strings.Lines(out) {
			if strings.Contains(line, "packet loss") {
				losses = append(losses, strings.Contains(line, "100% packet loss"))
			}
		}
		return losses
	}
	if got := lossy(); !slices.Equal(got, []bool{false, false}) {
		t.Errorf("in a healthy network, want both pings to succeed; lost: %v", got)
	}
	s.breakNetwork(func(ctx context.Context) error {
		return cluster.Drop(ctx, fmt.Sprintf("ip daddr %s ip length > 1400", podRange), names()...)
	})
	if _, code := s.ask("check "+store+"/mtu", `small packets only`, `Not probed: .*large packets \(MTU\)`); code != 0 {
		t.Errorf("check exits with %d", code)
	}
	if got := lossy(); !slices.Equal(got, []bool{false, true}) {
		t.Errorf("want only the large ping to fail; lost: %v", got)
	}
}
