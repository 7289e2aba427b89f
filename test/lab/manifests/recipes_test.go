package manifests

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// recipe matches a file that docs/recipes.md shows, and the rows of the output below it.
var recipe = regexp.MustCompile("recipes/([\\w-]+\\.yaml)\\):\n\n```yaml\n[^`]+```\n\n```text\nNAME +EXTERNAL-IP\n([^`]+)```")

func TestRecipesGetTheAddressesShownAndAnswer(t *testing.T) {
	dir := filepath.Join(root, "manifests", "example", "recipes")
	page, err := os.ReadFile(filepath.Join(root, "docs", "recipes.md"))
	expect.Must(t, err)
	files, err := os.ReadDir(dir)
	expect.Must(t, err)
	recipes := recipe.FindAllStringSubmatch(string(page), -1)
	if want := len(files) - 1; len(recipes) != want { // one file is the configuration
		t.Fatalf("the page has %d recipes with output, want %d", len(recipes), want)
	}
	installForRecipes(t, "recipes", filepath.Join(dir, "config.yaml"))
	var services []*corev1.Service
	for _, r := range recipes {
		applyRecipe(t, filepath.Join(dir, r[1]))
		for row := range strings.Lines(r[2]) {
			name, addresses, _ := strings.Cut(row, " ")
			s := allocatedAsShown(t, name, strings.TrimSpace(addresses))
			if len(s.Spec.Selector) == 0 {
				answersARP(t, netip.MustParseAddr(strings.TrimSpace(addresses)))
				continue
			}
			services = append(services, s)
		}
	}
	for _, s := range services {
		runPod(t, s.Namespace, s.Spec.Selector[lab.AppLabel])
	}
	for _, s := range services {
		answersEverywhere(t, s)
	}
}

// answersARP waits until one machine answers the client's ARP requests for an address.
func answersARP(t *testing.T, address netip.Addr) {
	t.Helper()
	w, err := cluster.Watch(lab.Client, 50*time.Millisecond, address)
	expect.Must(t, err)
	defer func() { expect.Must(t, w.Close()) }()
	_, _, err = w.Of(address).WaitAlone(expect.Bounded(t), time.Now(), time.Second)
	expect.Must(t, err)
}

// runPod runs a pod of an app until the test ends.
func runPod(t *testing.T, namespace, app string) lab.Pod {
	t.Helper()
	pods, err := cluster.RunPods(expect.Bounded(t), namespace, app, "n2")
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, cluster.DeletePods(context.Background(), pods...)) })
	return pods[0]
}

// answersEverywhere waits until a Service answers at each of its addresses.
func answersEverywhere(t *testing.T, s *corev1.Service) {
	t.Helper()
	addresses, err := cluster.WaitIngress(expect.Bounded(t), s)
	expect.Must(t, err)
	for _, a := range addresses {
		expect.Eventually(t, fmt.Sprintf("an answer of %s at %s", s.Name, a), func(ctx context.Context) error {
			return useFirstPort(ctx, s, a)
		})
	}
}

// installForRecipes runs the product in its own namespace, so that other tests
// meet neither its Lease nor its configuration.
func installForRecipes(t *testing.T, namespace, configFile string) {
	t.Helper()
	config, err := os.ReadFile(configFile)
	expect.Must(t, err)
	makeNamespace(t, namespace)
	objects := rendered(t, namespace, "{}")
	apply(t, "-f", objects)
	p, err := product.Install(t.Context(), cluster, product.Options{Rendered: objects, Namespace: namespace, Config: string(config), Out: t.Output()})
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, p.Stop(context.Background())) })
}

// applyRecipe applies a file until the test ends. Unlike apply, it does not wait
// for a namespace to go.
func applyRecipe(t *testing.T, file string) {
	t.Helper()
	_, err := cluster.Kubectl(expect.Bounded(t), "apply", "--validate=strict", "-f", file)
	expect.Must(t, err)
	t.Cleanup(func() {
		_, err := cluster.Kubectl(context.Background(), "delete", "--wait=false", "--ignore-not-found", "-f", file)
		expect.Must(t, err)
	})
}

// allocatedAsShown returns the Service of that name once it has addresses, which
// must be those of the comma-separated list.
func allocatedAsShown(t *testing.T, name, want string) *corev1.Service {
	t.Helper()
	list, err := cluster.Client().CoreV1().Services("").List(expect.Bounded(t), metav1.ListOptions{FieldSelector: "metadata.name=" + name})
	expect.Must(t, err)
	if len(list.Items) != 1 {
		t.Fatalf("%d Services are called %s", len(list.Items), name)
	}
	got, err := cluster.WaitIngress(expect.Bounded(t), &list.Items[0])
	expect.Must(t, err)
	if fmt.Sprint(got) != fmt.Sprint(strings.Split(want, ",")) {
		t.Errorf("%s has %v, the page shows %s", name, got, want)
	}
	return &list.Items[0]
}

// useFirstPort reaches a pod of a Service from the client. With policy Local, the
// pod must see the client's address.
func useFirstPort(ctx context.Context, s *corev1.Service, address netip.Addr) error {
	port := s.Spec.Ports[0]
	target := netip.AddrPortFrom(address, uint16(port.Port))
	if protocol := port.TargetPort.String(); protocol != "http" {
		return echoOnce(ctx, protocol, target)
	}
	client, err := cluster.Host(lab.Client)
	if err != nil {
		return err
	}
	seen, err := cluster.Get(ctx, lab.Client, "http://"+target.String()+"/client")
	local := s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
	want := client.IPv4.String()
	if address.Is6() {
		want = "[" + client.IPv6.String() + "]"
	}
	if err == nil && local && !strings.HasPrefix(seen, want+":") {
		return fmt.Errorf("the pod sees %q, want %s", seen, want)
	}
	return err
}

// echoOnce sends a byte from the client by tcp or udp, and waits for it to return.
func echoOnce(ctx context.Context, protocol string, target netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	script := fmt.Sprintf("exec 3<>/dev/%s/%s/%d && printf x >&3 && read -r -n 1 -u 3", protocol, target.Addr(), target.Port())
	_, err := cluster.Run(ctx, lab.Client, "bash", "-c", script)
	return err
}
