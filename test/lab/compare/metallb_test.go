package compare

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

const (
	metalLBModule    = "go.universe.tf/metallb"
	metalLBNamespace = "metallb-system"
	metalLBClass     = "example.com/metallb"
)

// serveByMetalLB runs a speaker with default timers on each node, and returns the
// addresses of their Services. MetalLB's controller has no part in a failover, so the
// test assigns the addresses.
func serveByMetalLB(t *testing.T, l *lab.Lab, all []*corev1.Service) (addresses []netip.Addr) {
	t.Helper()
	speaker := buildSpeaker(t)
	configureMetalLB(t, l)
	for _, n := range l.Nodes() {
		_, err := l.Start(n.Name, "speaker", []string{
			speaker, "--namespace", metalLBNamespace, "--node-name", n.Name, "--pod-name", n.Name, "--lb-class", metalLBClass,
			"--ml-bindaddr", n.IPv4.String(), "--ml-labels", "component=speaker", "--port", "0",
		}, []string{"KUBECONFIG=" + l.AdminKubeconfig()})
		expect.Must(t, err)
	}
	for i, s := range all {
		s.Spec.LoadBalancerClass = new(metalLBClass)
		s, err := l.CreateService(expect.Bounded(t), s)
		expect.Must(t, err)
		addresses = append(addresses, netip.AddrFrom4([4]byte{198, 51, 100, 120 + byte(i)}))
		expect.Must(t, l.SetIngress(expect.Bounded(t), s, addresses[i]))
	}
	return addresses
}

func buildSpeaker(t *testing.T) string {
	t.Helper()
	root, err := lab.Root(t.Context())
	expect.Must(t, err)
	path := filepath.Join(t.TempDir(), "speaker")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", path, metalLBModule+"/speaker")
	cmd.Dir = filepath.Join(root, "tools", "metallb")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.Stderr = t.Output()
	expect.Must(t, cmd.Run())
	return path
}

// configureMetalLB creates its types, a layer 2 pool, and the Pod objects by which
// speakers find each other.
func configureMetalLB(t *testing.T, l *lab.Lab) {
	t.Helper()
	kubectl := func(args ...string) {
		t.Helper()
		_, err := l.Kubectl(expect.Bounded(t), append(args, "--namespace", metalLBNamespace)...)
		expect.Must(t, err)
	}
	source, err := lab.ModuleDir(t.Context(), "metallb", metalLBModule)
	expect.Must(t, err)
	types := filepath.Join(source, "config", "crd", "bases")
	objects, err := filepath.Abs("testdata/metallb.yaml")
	expect.Must(t, err)
	kubectl("create", "namespace", metalLBNamespace)
	kubectl("create", "-f", types)
	kubectl("wait", "--for=condition=Established", "--timeout=60s", "-f", types)
	kubectl("create", "-f", objects)
	for _, n := range l.Nodes() {
		kubectl("run", n.Name, "--image=speaker", "--labels=component=speaker")
		kubectl("patch", "pod", n.Name, "--subresource=status", "-p", fmt.Sprintf(`{"status": {"podIP": %q}}`, n.IPv4))
	}
}
