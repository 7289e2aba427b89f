//go:build !race

package probecheck

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/test/cputime"
)

// blockedCluster is a namespace whose Services have source ranges, and pods that a NetworkPolicy closes.
type blockedCluster struct{ policies, services, podsEach int }

// observe returns the objects of c, and the results of the probes of three nodes.
func (c blockedCluster) observe() observed.State {
	nodes := []string{"n1", "n2", "n3"}
	m := &model.Cluster{Pods: map[string][]v1.Pod{}, NetworkPolicies: map[string][]networking.NetworkPolicy{}}
	app := func(i int) map[string]string { return map[string]string{"app": fmt.Sprint("app", i)} }
	for i := range c.policies {
		m.NetworkPolicies["shop"] = append(m.NetworkPolicies["shop"], networking.NetworkPolicy{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("deny", i)},
			Spec:       networking.NetworkPolicySpec{PodSelector: metav1.LabelSelector{MatchLabels: app(i)}, PolicyTypes: []networking.PolicyType{"Ingress"}},
		})
	}
	podIP := netip.MustParseAddr("10.0.0.0")
	for i := range c.services {
		name, address := fmt.Sprint("s", i), netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)})
		key := "shop/" + name
		m.Services.Value = append(m.Services.Value, v1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name},
			Spec:       v1.ServiceSpec{Selector: app(i), Ports: []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: 80, TargetPort: intstr.FromInt32(8080)}}},
		})
		var probedPods []debugapi.CheckedPod
		for j := range c.podsEach {
			podIP = podIP.Next()
			m.Pods["shop"] = append(m.Pods["shop"], v1.Pod{
				ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(name, "-", j), Labels: app(i)},
				Spec:       v1.PodSpec{NodeName: nodes[j%len(nodes)]},
				Status:     v1.PodStatus{PodIPs: []v1.PodIP{{IP: podIP.String()}}, Conditions: []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}},
			})
			if j < 8*len(nodes) { // an announcer's limit
				probedPods = append(probedPods, debugapi.CheckedPod{Service: key, Port: 80, Target: netip.AddrPortFrom(podIP, 8080), Node: nodes[j%len(nodes)], Sent: 5})
			}
		}
		probe := model.Probe{Verdict: plan.Verdict{Address: address, Services: []string{key}}, Compared: map[string]debugapi.Check{}}
		for _, from := range nodes {
			probe.Entries = append(probe.Entries, model.Entry{Node: from})
			probe.Compared[from] = blockedCheck(from, nodes, probedPods)
		}
		m.Probes.Value = append(m.Probes.Value, probe)
	}
	return observed.New(m)
}

// blockedCheck returns the results of the node from, which reaches only its own pods.
func blockedCheck(from string, nodes []string, pods []debugapi.CheckedPod) (c debugapi.Check) {
	port := debugapi.CheckedPort{Service: pods[0].Service, Port: 80, NodePort: 30080, NodePortSilent: true, State: debugapi.PortSilent, Sent: 9}
	for _, node := range nodes {
		if node != from {
			c.Through = append(c.Through, debugapi.CheckedNode{Node: node, Heard: true, Ports: []debugapi.CheckedPort{port}})
		}
	}
	for _, pod := range pods {
		if pod.Node == from {
			pod.Opened = pod.Sent
		}
		c.Pods = append(c.Pods, pod)
	}
	return c
}

// evaluate computes the results for obs, and checks that they blame the policies.
func evaluate(t testing.TB, obs observed.State) {
	for _, r := range Results(obs, nil) {
		if f := r.comparisons[0].Fault; f.Kind != locate.PolicyBlocksClients {
			t.Fatalf("the fault of %s is of kind %d", r.Verdict.Address, f.Kind)
		}
	}
}

func BenchmarkResultsBehindPolicies(b *testing.B) {
	for _, c := range []blockedCluster{{200, 16, 20}, {2000, 16, 200}, {1, 1, 5000}, {10, 1, 50_000}} {
		b.Run(fmt.Sprintf("policies=%d/services=%d/pods=%d", c.policies, c.services, c.podsEach), func(b *testing.B) {
			obs := c.observe()
			b.ReportAllocs()
			for b.Loop() {
				evaluate(b, obs)
			}
		})
	}
}

// With a quadratic loop, twenty times as many pods take over 100 times as long.
func TestResultsGrowLinearlyWithThePods(t *testing.T) {
	const few, many, allowedFactor = 500, 10_000, 50
	cost := func(pods int) time.Duration {
		obs, rounds := blockedCluster{1, 1, pods}.observe(), many/pods
		return cputime.Least(2, func() {
			for range rounds {
				evaluate(t, obs)
			}
		}) / time.Duration(rounds)
	}
	cputime.Check(t, func(s *cputime.Sample) { s.AtMost("10,000 pods", cost(many), allowedFactor*cost(few)) })
}

// Parsing a selector allocates, and matching it does not.
func TestResultsParseEachPolicyOnce(t *testing.T) {
	const policies = 100
	allocationsPerPolicy := func(services, pods int) float64 {
		allocations := func(policies int) float64 {
			obs := blockedCluster{policies, services, pods}.observe()
			return testing.AllocsPerRun(1, func() { evaluate(t, obs) })
		}
		return (allocations(2*policies) - allocations(policies)) / policies
	}
	if one, many := allocationsPerPolicy(1, 3), allocationsPerPolicy(8, 12); many > 2*one {
		t.Errorf("a policy costs %.0f allocations with 3 pods, and %.0f with 96 pods of 8 Services", one, many)
	}
}
