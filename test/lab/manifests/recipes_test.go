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
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// recipe matches a file that docs/recipes.md shows, and the rows of the output below it.
var recipe = regexp.MustCompile("recipes/([\\w-]+\\.yaml)\\):\n\n```yaml\n[^`]+```\n\n```text\n([^`]+)```")

const recipesDir = "manifests/example/recipes"

// labAddresses moves the pools of the recipes into the lab's network, as a reader does.
var labAddresses = strings.NewReplacer("192.0.2.14", "198.51.100.5", "192.0.2.", "198.51.100.")

func TestRecipesGetTheAddressesShownAndAnswer(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "recipes.md"))
	expect.Must(t, err)
	files, err := os.ReadDir(filepath.Join(root, recipesDir))
	expect.Must(t, err)
	recipes := recipe.FindAllStringSubmatch(labAddresses.Replace(string(page)), -1)
	if want := len(files) - 1; len(recipes) != want { // one file is the configuration
		t.Fatalf("the page has %d recipes with output, want %d", len(recipes), want)
	}
	installForRecipes(t, "recipes")
	runWebOfTheReadme(t)
	var services []*corev1.Service
	for _, r := range recipes {
		applyRecipe(t, recipeForTheLab(t, r[1]))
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
		answersEverywhere(t, s)
	}
}

// recipeForTheLab returns the path of a copy with the lab's addresses.
func recipeForTheLab(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, recipesDir, name))
	expect.Must(t, err)
	path := filepath.Join(t.TempDir(), name)
	expect.Must(t, os.WriteFile(path, []byte(labAddresses.Replace(string(text))), 0o600))
	return path
}

// runWebOfTheReadme creates the README's Deployment and Service, until the test ends.
func runWebOfTheReadme(t *testing.T) {
	t.Helper()
	expect.Must(t, cluster.LoadWebImage(t.Context()))
	block := manual.Blocks(t, "../README.md", "Install")[1]
	for _, command := range regexp.MustCompile(`(create|expose) deployment .*`).FindAllString(block, -1) {
		_, err := cluster.Kubectl(expect.Bounded(t), strings.Fields(command)...)
		expect.Must(t, err)
	}
	t.Cleanup(func() {
		_, err := cluster.Kubectl(context.Background(), "delete", "deployment/web", "service/web")
		expect.Must(t, err)
	})
	allocatedAsShown(t, "web", "198.51.100.100")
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
func installForRecipes(t *testing.T, namespace string) {
	t.Helper()
	config, err := os.ReadFile(recipeForTheLab(t, "config.yaml"))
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

// allocatedAsShown waits until the named Service has addresses, checks them against the
// comma-separated list want, and returns the Service.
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
