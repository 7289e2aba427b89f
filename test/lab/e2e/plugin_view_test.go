package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// viewer creates a service account in namespace, and returns a function that runs the plugin with that
// account's token. binding is rolebinding or clusterrolebinding, and grants the role view.
func (p *plugin) viewer(namespace, binding string) func(args ...string) (string, int) {
	p.kubectl("-n", namespace, "create", "serviceaccount", binding)
	p.kubectl("-n", namespace, "create", binding, "viewer", "--clusterrole=view", "--serviceaccount="+namespace+":"+binding)
	kubeconfig, err := cluster.Kubeconfig(bounded(p.t), namespace, binding)
	must(p.t, err)
	return func(args ...string) (string, int) { return p.runWith("--kubeconfig="+kubeconfig, args...) }
}

// testNamespaceOwner makes the usual mistakes, and diagnoses them with only the role view in their
// namespace.
func (p *plugin) testNamespaceOwner() {
	const namespace, excluded = "tenant", "n4"
	t := p.t
	enforce(t, document+"- {name: one, addresses: [198.51.100.170/32], autoAssign: false}\n")
	t.Cleanup(func() { enforce(t, document) })
	p.kubectl("label", "node", excluded, corev1.LabelNodeExcludeBalancers+"=")
	defer p.kubectl("label", "node", excluded, corev1.LabelNodeExcludeBalancers+"-")

	serve(t, namespace, "web", "n1")
	serve(t, namespace, "local", excluded)
	must(t, cluster.SetPodReady(bounded(t), serve(t, namespace, "unready", "n2")[0], false))
	for app, rules := range map[string][]networkingv1.NetworkPolicyIngressRule{
		"denied": nil,
		"udp":    {{Ports: []networkingv1.NetworkPolicyPort{{Protocol: new(corev1.ProtocolUDP)}}}},
	} {
		serve(t, namespace, app, "n3")
		spec := networkingv1.NetworkPolicySpec{PodSelector: metav1.LabelSelector{MatchLabels: map[string]string{lab.AppLabel: app}}, Ingress: rules}
		_, err := cluster.Client().NetworkingV1().NetworkPolicies(namespace).Create(bounded(t), &networkingv1.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Name: app}, Spec: spec}, metav1.CreateOptions{})
		must(t, err)
	}
	expose := func(name, app string, edit func(*corev1.Service)) *corev1.Service {
		s := lab.LoadBalancer(namespace, name, app)
		edit(s)
		return create(t, s)
	}
	annotated := func(key, value string) func(*corev1.Service) {
		return func(s *corev1.Service) { s.Annotations = map[string]string{"ccm-baremetal.io/" + key: value} }
	}
	unchanged := func(*corev1.Service) {}
	address(t, expose("good", "web", annotated("pool", "one")))
	expose("full", "web", annotated("pool", "one"))
	expose("misspelt-new", "web", annotated("pol", "lan"))
	edited := expose("misspelt-later", "web", unchanged)
	address(t, edited)
	patch(t, edited, `{"metadata": {"annotations": {"ccm-baremetal.io/pol": "lan"}}}`)
	expose("unready", "unready", unchanged)
	expose("port", "web", func(s *corev1.Service) { s.Spec.Ports[0].TargetPort = intstr.FromString("www") })
	expose("denied", "denied", unchanged)
	expose("udp", "udp", func(s *corev1.Service) { s.Spec.Ports = s.Spec.Ports[2:] })
	expose("local", "local", func(s *corev1.Service) { s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal })
	expose("ranges", "web", func(s *corev1.Service) { s.Spec.LoadBalancerSourceRanges = []string{"2001:db8::/32"} })
	expose("foreign", "web", func(s *corev1.Service) { s.Spec.LoadBalancerClass = new("example.com/lb") })

	const (
		refused = `^kubectl baremetal: list our pods in namespace kube-system: pods is forbidden: .*`
		noFault = refused + `Announced True \(Layer2\): announcing \S+ from n\d, eth0 ready pods 1, on n\d No probe was sent`
	)
	run := p.viewer(namespace, "rolebinding")
	for name, want := range map[string]string{
		"good":           noFault,
		"udp":            noFault,
		"full":           `has no address: PoolExhausted: .* -> add unused addresses to the pool`,
		"misspelt-new":   `has no address: .*ccm-baremetal.io/pol \(did you mean ccm-baremetal.io/pool\?\)`,
		"misspelt-later": refused + `problem this annotation is unknown or invalid: ccm-baremetal.io/pol .* -> correct it`,
		"unready":        refused + `NoEndpoints.* ready pods none problem 0 of 1 pods with app=unready are ready -> kubectl -n tenant describe pods`,
		"port":           refused + `problem no pod has a port named www, .* -> set targetPort`,
		"denied":         refused + `possible cause NetworkPolicy denied admits no client .* add an ingress rule`,
		"local":          refused + `NoEligibleNode.*ExcludeLabel.* ready pods 1, on n4; with externalTrafficPolicy Local`,
		"ranges":         refused + `problem it serves nobody over IPv4, .* -> add the IPv4 ranges`,
		"foreign":        refused + `may belong to another load balancer`,
	} {
		var out string
		eventually(t, "explain to diagnose "+name, func(context.Context) error { // the conditions and the role arrive soon
			var code int
			if out, code = run("explain", name, "-n", namespace); code != 1 || !matches(want, out) || matches(`not read|\b(served|healthy)\b`, out) {
				return fmt.Errorf("want %q, got the exit code %d and:\n%s", want, code, out)
			}
			return nil
		})
		t.Logf("$ kubectl baremetal explain %s\n%s", name, out)
		if out, code := run("check", name, "-n", namespace, "-o", "json"); code != 1 || !matches(want, out) {
			t.Errorf("check %s: want %q, got the exit code %d and:\n%s", name, want, code, out)
		}
	}
}

// testPipelineAccount checks the permissions that docs/gitops.md names for a preview.
func (p *plugin) testPipelineAccount(namespace string) {
	file := filepath.Join(p.t.TempDir(), "config.yaml")
	must(p.t, os.WriteFile(file, []byte(document), 0o600))
	run := p.viewer(namespace, "clusterrolebinding")
	previewPrints := func(want string, wantCode int) {
		eventually(p.t, "the preview to print "+want, func(context.Context) error {
			if out, code := run("check-config", "--cluster", file); code != wantCode || !strings.Contains(out, want) {
				return fmt.Errorf("exit code %d:\n%s", code, out)
			}
			return nil
		})
	}
	previewPrints("nodes is forbidden", 2)
	p.kubectl("create", "clusterrole", "list-nodes", "--verb=list", "--resource=nodes")
	p.kubectl("create", "clusterrolebinding", "list-nodes", "--clusterrole=list-nodes", "--serviceaccount="+namespace+":clusterrolebinding")
	previewPrints("no errors", 0)
}
