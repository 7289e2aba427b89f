package compare

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// TestMigrationCommands runs the guide's commands for kube-vip, PureLB and frr-k8s, and checks their
// effect on the API objects. None of these programs runs.
func TestMigrationCommands(t *testing.T) {
	suite.Slow(t, "starts a cluster")
	l := lab.New(t, lab.Options{Nodes: 1})
	m := &migration{Lab: l, dir: t.TempDir(), term: manual.NewWorkstation(t, l, manual.Helm4)}
	t.Run("StopKubeVIP", m.stopKubeVIP)
	t.Run("AnnotateForRollback", m.annotateForRollback)
	t.Run("KeepFRRK8s", m.keepFRRK8s)
}

// blockWith returns the shell block that contains text, from a section of the migration guide.
func blockWith(t *testing.T, section, text string) string {
	t.Helper()
	for _, block := range manual.Blocks(t, migrationPage, section) {
		if strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no command with %q under %q", migrationPage, text, section)
	return ""
}

// waitOutput waits until kubectl get, with the space-separated args, prints the words in want.
func (m *migration) waitOutput(t *testing.T, args, want string) {
	t.Helper()
	expect.Eventually(t, fmt.Sprintf("kubectl get %s to print %q", args, want), func(ctx context.Context) error {
		out, err := m.Kubectl(ctx, strings.Fields("get "+args)...)
		if err == nil && strings.Join(strings.Fields(out), " ") != want {
			return fmt.Errorf("it prints %q", out)
		}
		return err
	})
}

const createKubeVIP = `kubectl -n kube-system create -f - <<EOF
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: kube-vip-ds}
spec:
  selector: {matchLabels: {app: kube-vip}}
  template:
    metadata: {labels: {app: kube-vip}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: lab, image: "` + lab.PodImage + `", imagePullPolicy: Never, args: [pod], env: [{name: svc_enable, value: "true"}]}]
EOF`

// stopKubeVIP runs both variants of step 5.
func (m *migration) stopKubeVIP(t *testing.T) {
	const svcEnable = "-n kube-system pods -l app=kube-vip -o jsonpath={.items[*].spec.containers[0].env[0].value}"
	m.enter(t, createKubeVIP)
	m.waitOutput(t, svcEnable, "true")

	stop := strings.ReplaceAll(blockWith(t, "From kube-vip", "nodeSelector"), "SERVICES_ONLY_DAEMONSET", "kube-vip-ds")
	m.enter(t, stop)
	m.waitOutput(t, svcEnable, "")
	m.enter(t, strings.ReplaceAll(stop, `"nobody"`, "null"))
	m.waitOutput(t, svcEnable, "true")

	m.enter(t, blockWith(t, "From kube-vip", "svc_enable=false"))
	m.waitOutput(t, svcEnable, "false")
}

// annotateForRollback checks that the rollbacks to kube-vip and PureLB annotate the Services that we
// manage, and no others.
func (m *migration) annotateForRollback(t *testing.T) {
	m.enter(t, `kubectl create namespace shop
kubectl create namespace purelb-system
kubectl -n purelb-system create deployment allocator --replicas=0 --image=`+lab.PodImage+`
kubectl -n kube-system create deployment kube-vip-cloud-provider --replicas=0 --image=`+lab.PodImage)
	create := func(name, ingress string, change func(*corev1.Service)) {
		s := lab.LoadBalancer("shop", name, "web")
		change(s)
		s, err := m.CreateService(expect.Bounded(t), s)
		expect.Must(t, err)
		if ingress != "" {
			expect.Must(t, m.SetIngress(expect.Bounded(t), s, netip.MustParseAddr(ingress)))
		}
	}
	create("dual", "", func(s *corev1.Service) { s.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack) })
	create("edited", "198.51.100.101", func(s *corev1.Service) {
		s.Annotations, s.Spec.LoadBalancerIP = map[string]string{"kube-vip.io/loadbalancerIPs": "198.51.100.101"}, "198.51.100.99"
	})
	create("outside", "192.0.2.1", func(*corev1.Service) {})
	create("pending", "", func(s *corev1.Service) { s.Spec.LoadBalancerIP = "192.0.2.2" })
	create("theirs", "192.0.2.3", func(s *corev1.Service) { s.Spec.LoadBalancerClass = new("example.com/other") })
	_, err := product.Install(t.Context(), m.Lab, product.Options{Nodes: []string{}, Config: `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [198.51.100.100-198.51.100.101, "2001:db8:51::1:1/128"]}]`})
	expect.Must(t, err)

	const column = "-n shop services --no-headers -o custom-columns=:.metadata.name,:"
	m.waitOutput(t, column+`.status.conditions[?(@.type=="ccm-baremetal.io/Allocated")].status`,
		"dual True edited True outside False pending False theirs <none>")
	const function = "annotate_services"
	definition := blockWith(t, "The steps", function)
	m.enter(t, definition+blockWith(t, "From kube-vip", function))
	m.waitOutput(t, column+`.metadata.annotations.kube-vip\.io/loadbalancerIPs`,
		"dual 198.51.100.100,2001:db8:51::1:1 edited 198.51.100.101 outside <none> pending <none> theirs <none>")
	m.enter(t, definition+blockWith(t, "From PureLB", function))
	m.waitOutput(t, column+`.metadata.annotations.purelb\.io/allocated-by`, "dual PureLB edited PureLB outside <none> pending <none> theirs <none>")
}

// keepFRRK8s runs steps 3, 5 and 7 on a release of MetalLB's own chart, which refuses
// speaker.enabled=false while it installs frr-k8s.
func (m *migration) keepFRRK8s(t *testing.T) {
	source, err := lab.ModuleDir(t.Context(), "metallb", metalLBModule)
	expect.Must(t, err)
	chart := filepath.Join(source, "charts", "metallb")
	m.enter(t, "kubectl create namespace metallb-system\nkubectl -n metallb-system create quota no-images --hard=pods=0")
	m.enter(t, "helm -n metallb-system install metallb "+chart)

	names := strings.NewReplacer("deployment controller", "deployment metallb-controller", "daemonset speaker", "daemonset metallb-speaker", "metallb/metallb --version INSTALLED", chart)
	m.enter(t, names.Replace(forMetalLB(t, stopController)+forMetalLB(t, stopSpeakers)+forMetalLB(t, "controller.enabled=false")))
	m.waitOutput(t, "-n metallb-system deployments,daemonsets --no-headers -o custom-columns=:.metadata.name,:.spec.template.spec.nodeSelector.announcer",
		"metallb-frr-k8s-statuscleaner <none> metallb-frr-k8s <none> metallb-speaker nobody")
	m.enter(t, "kubectl get crd frrconfigurations.frrk8s.metallb.io")
}
