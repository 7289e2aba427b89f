package diagnose

import (
	"fmt"
	"net/netip"
	"path"
	"strconv"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
)

// compared returns a comparison in which n1 is the owner, and n2 and n3 stand by. The pods p1 to p3
// are on these nodes, and p4 on n4. Every attempt opens the port, except as results says: "n2>n1=3"
// means that 3 attempts from n2 through n1 do, and "*>p2=refused" that p2 refuses all nodes.
func compared(results string) Comparison {
	tally := func(from, to string, sent int) Tally {
		t := Tally{Sent: sent, Opened: sent}
		for result := range strings.FieldsSeq(results) {
			pattern, outcome, _ := strings.Cut(result, "=")
			if matched, _ := path.Match(pattern, from+">"+to); matched {
				t.Opened, _ = strconv.Atoi(outcome)
				if outcome == "refused" {
					t.Refused = sent
				}
			}
		}
		return t
	}
	c := Comparison{Service: "shop/web", Port: 80, Serving: []string{"n1"}, Standby: []string{"n2", "n3"}, ReadyPods: 4, masquerades: true}
	for i := 1; i <= 4; i++ {
		node, pod := fmt.Sprint("n", i), fmt.Sprint("p", i)
		for _, from := range distinct([]string{"n1", "n2", "n3", node}) {
			if from != node && i < 4 {
				c.Through = append(c.Through, Trial{From: from, Node: node, Tally: tally(from, node, 9)})
			}
			c.Pods = append(c.Pods, Trial{from, node, pod, netip.MustParseAddrPort(fmt.Sprintf("10.244.%d.2:8080", i)), tally(from, pod, 5)})
		}
	}
	return c
}

func onlyLocalPods(c *Comparison) {
	c.local, c.masquerades = true, false
	c.Pods = c.Pods.Where(func(t Trial) bool { return t.OnOwnNode() && t.Node != "n4" })
}

const remotePodsSilent = "*>p?=0 n1>p1=5 n2>p2=5 n3>p3=5 n4>p4=5"

func TestLocate(t *testing.T) {
	byBGP := func(c *Comparison) { c.Serving, c.Standby = []string{"n1", "n2", "n3"}, nil }
	withoutAddress := func(c *Comparison) { c.Through = nil }
	for _, test := range []struct {
		name, results string
		change        func(*Comparison)
		want          string // the beginning of place, certainty and sentence
	}{
		{"nothing is wrong", "", nil, ""},
		{"one packet is lost twice", "n2>n1=8 n1>p3=4", nil, ""},
		{"single packets are lost on three ways", "n2>n1=8 n1>p3=4 n2>p4=4", nil, "everywhere suspected packets get lost"},
		{"and the address is not tried", "n1>p3=4 n2>p4=4", withoutAddress, "everywhere suspected packets get lost"},
		{"a worker", "*>p2=refused *>n?=6", nil, "pod proven pod p2 on n2 refuses connections to port 8080, even from the same node"},
		{"a worker that no attempt at the address meets", "*>p2=refused", nil, "pod proven pod p2"},
		{"a silent pod", "*>p4=0 *>n?=6", nil, "pod proven pod p4 on n4 gives no answer"},
		{"a silent pod that no attempt at the address meets", "*>p4=0", nil, "pod suspected pod p4"},
		{"a wrong port", "*>*=refused", nil, "everywhere suspected every pod that was tried refuses"},
		{"the owner lacks routes", "n1>p[234]=0 *>n1=2", nil, "node proven node n1 does not reach the pods on n2, n3 and n4"},
		{"and a packet is lost elsewhere", "n1>p[234]=0 *>n1=2 n2>p3=4", nil, "node proven node n1 does not reach"},
		{"a candidate lacks routes", "n2>p[134]=0 *>n2=2", nil, "node latent node n2 does not reach"},
		{"an advertising node lacks routes", "n2>p[134]=0 *>n2=2", byBGP, "node proven node n2 does not reach"},
		{"a node keeps others from its pods", "n[123]>p4=0 *>n?=6", nil, "node proven the pods on node n4 are not reached from n1, n2 and n3"},
		{"one route is missing", "n1>p3=0 *>n1=6", nil, "between-nodes proven the way between n1 and n3 fails: n1 does not reach the pods on n3"},
		{"no pod network", remotePodsSilent + " *>n?=2", nil, "everywhere proven the pods on n1, n2, n3 and n4 are not reached"},
		{"no pod network, and no attempt meets the owner's pod", remotePodsSilent + " *>n?=0", nil, "everywhere proven"},
		{"or only nodes are kept out", remotePodsSilent + " *>n?=0", func(c *Comparison) { c.masquerades = false }, "everywhere suspected"},
		{"pods that get no requests refuse", "*>p[234]=refused", nil, "pod suspected the pods p2, p3 and p4"},
		{"no pod network, and no shared link", remotePodsSilent, withoutAddress, "everywhere suspected"},
		{"only nodes are kept from pods", remotePodsSilent, nil, ""},
		{"session affinity may hide that", remotePodsSilent, func(c *Comparison) { c.affinity = true }, "everywhere suspected"},
		{"a lossy cable", "n2>p[134]=3 n[13]>p2=2 *>n?=7", nil, "node proven packets get lost to and from node n2"},
		{"a lossy cable with policy Local", "n1>n?=5 *>n1=5", onlyLocalPods, "node proven packets get lost to and from node n1"},
		{"the asking node loses packets", "n2>n?=5", onlyLocalPods, "node latent packets get lost to and from node n2"},
		{"one node is kept from the owner", "n2>n1=0", nil, "between-nodes suspected"},
		{"a dead service proxy", "*>n1=0", nil, "node proven requests fail through node n1, and work through n2 and n3; the pods answer"},
		{"that of a candidate", "*>n3=0", nil, "node latent requests fail through node n3"},
		{"with a candidate that lacks routes", "*>n1=0 n2>p[134]=0 *>n2=2", nil, "node proven requests fail through node n1"},
		{"a filter for all nodes", "*>n?=0", nil, "everywhere suspected the pods answer, but requests to the address fail through every node"},
		{"two nodes cannot tell", "n2>n1=0", func(c *Comparison) {
			c.Through = c.Through.Where(func(t Trial) bool { return !t.touches("n3") })
		}, "node suspected"},
		{"a pod that was not tried may be at fault", "*>n1=6", func(c *Comparison) { c.ReadyPods = 40 }, "unknown suspected the place is not known: 4 of 40"},
		{"a pod of a candidate with policy Local", "*>p2=refused *>n2=refused", onlyLocalPods, "pod latent pod p2"},
	} {
		c := compared(test.results)
		if test.change != nil {
			test.change(&c)
		}
		got := ""
		if c.Fault = locate(c); c.Fault.found() {
			got = fmt.Sprint(c.Fault.Place, " ", c.Fault.Certainty, " ", c.describeFault())
		}
		if !strings.HasPrefix(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestNetworkPolicyIsJudgedByTheAddressThatPodsSee(t *testing.T) {
	type rule = networking.NetworkPolicyIngressRule
	clients := rule{From: []networking.NetworkPolicyPeer{{IPBlock: &networking.IPBlock{CIDR: "203.0.113.0/24"}}}}
	everybodyAt := func(port intstr.IntOrString) rule { return rule{Ports: []networking.NetworkPolicyPort{{Port: &port}}} }
	const allSilent = remotePodsSilent + " *>n?=0"
	for _, test := range []struct {
		name, results string
		change        func(*Comparison)
		rule          rule
		want          string
	}{
		{"policy Cluster", allSilent, nil, clients, "proven NetworkPolicy web selects these pods. With externalTrafficPolicy Cluster they see a node's address"},
		{"policy Local", "*>n?=0", onlyLocalPods, clients, "intended NetworkPolicy web may admit your clients"},
		{"Cilium knows the client", allSilent, func(c *Comparison) { c.masquerades = false }, clients, "intended"},
		{"another port is open", "*>n?=0", onlyLocalPods, everybodyAt(intstr.FromInt32(9090)), "suspected NetworkPolicy web admits nobody"},
		{"the port is open by its name", allSilent, nil, everybodyAt(intstr.FromString("http")), "proven check the pod network"},
		{"the pods answer the nodes", "*>n1=0", nil, clients, "proven check the service proxy"},
		{"a pod refuses its own node", "*>p2=refused", nil, clients, "proven narrow the Service's selector"},
	} {
		m := &model.Cluster{Pods: map[string][]v1.Pod{}}
		app := map[string]string{"app": "web"}
		m.Services.Value = []v1.Service{{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}, Spec: v1.ServiceSpec{
			Selector: app, Ports: []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: 80, TargetPort: intstr.FromInt32(8080)}},
		}}}
		m.Pods["shop"] = []v1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "p2", Labels: app}, Spec: v1.PodSpec{
			Containers: []v1.Container{{Ports: []v1.ContainerPort{{Name: "http", Protocol: v1.ProtocolTCP, ContainerPort: 8080}}}},
		}}}
		m.NetworkPolicies = map[string][]networking.NetworkPolicy{"shop": {{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: networking.NetworkPolicySpec{
			PolicyTypes: []networking.PolicyType{networking.PolicyTypeIngress}, Ingress: []rule{test.rule},
		}}}}
		a, c := attempt{facts: facts{Cluster: m}}, compared(test.results)
		if test.change != nil {
			test.change(&c)
		}
		c.Fault = a.weighPolicies(c, locate(c))
		if got := fmt.Sprint(c.Fault.Certainty, " ", a.remedy(c)); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
