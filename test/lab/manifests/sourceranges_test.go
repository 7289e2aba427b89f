package manifests

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const (
	rangesAnnotation = corev1.AnnotationLoadBalancerSourceRangesKey
	twoRanges        = "192.0.2.0/24,203.0.113.7/32"

	// mostRanges nearly fill the 256 KiB that annotations may have.
	mostRanges = 17_000
)

// annotateRanges returns a merge patch that sets the annotation, and applies spec, a JSON object.
func annotateRanges(ranges, spec string) string {
	return fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}, "spec": %s}`, rangesAnnotation, ranges, spec)
}

func patchService(ctx context.Context, name, patch string, dryRun ...string) error {
	_, err := cluster.Client().CoreV1().Services("ranges").Patch(ctx, name, types.MergePatchType, []byte(patch), metav1.PatchOptions{DryRun: dryRun})
	return err
}

func TestPolicyRefusesNewSourceRangesThatAreOnlyInTheAnnotation(t *testing.T) {
	makeNamespace(t, "ranges")
	objects := rendered(t, product.Namespace, `
config: |
  apiVersion: ccm-baremetal.io/v1alpha1
  kind: CloudConfig
  pools: [{addresses: [198.51.100.100-198.51.100.119]}]
`)
	apply(t, "-f", objects)
	p, err := product.Install(t.Context(), cluster, product.Options{Rendered: objects, Nodes: []string{}, Out: t.Output()})
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, p.Stop(context.Background())) })
	createServicesWithRanges(t)
	expect.Must(t, p.Apply(expect.Bounded(t), "-f", objects))

	isRefusal := func(err error) bool {
		return apierrors.IsForbidden(err) && strings.Contains(err.Error(), "into spec.loadBalancerSourceRanges")
	}
	expect.Eventually(t, "the policy to be active", func(ctx context.Context) error {
		if err := patchService(ctx, "open", annotateRanges(twoRanges, "{}"), metav1.DryRunAll); !isRefusal(err) {
			return fmt.Errorf("an edit returns %w", err)
		}
		return nil
	})

	const (
		setField      = `{"loadBalancerSourceRanges": ["192.0.2.0/24"]}`
		removeField   = `{"loadBalancerSourceRanges": null}`
		removeRanges  = `{"metadata": {"annotations": {"` + rangesAnnotation + `": null}}}`
		toClusterIP   = `{"metadata": {"annotations": {"` + rangesAnnotation + `": null}}, "spec": {"type": "ClusterIP"}}`
		setAnotherKey = `{"metadata": {"annotations": {"a": "b"}}, "spec": {"sessionAffinity": "ClientIP"}}`
	)
	for _, c := range []struct {
		name, service, patch string
		refused              bool
	}{
		{"a first range", "open", annotateRanges("192.0.2.0/24", "{}"), true},
		{"an IPv6 range", "open", annotateRanges("2001:db8::/32", "{}"), true},
		{"a range beside a /0", "open", annotateRanges("0.0.0.0/0,2001:db8::/32", "{}"), true},
		{"a /10", "open", annotateRanges("100.64.0.0/10", "{}"), true},
		{"an added range", "annotated", annotateRanges(twoRanges+",10.0.0.0/8", "{}"), true},
		{"a removed range", "annotated", annotateRanges("192.0.2.0/24", "{}"), true},
		{"a move to the annotation", "field", annotateRanges(twoRanges, removeField), true},
		{"a removed field beside the annotation", "both", `{"spec": ` + removeField + `}`, true},
		{"another order", "annotated", annotateRanges("203.0.113.7/32,192.0.2.0/24", "{}"), true},
		{"one more among many ranges", "long", annotateRanges(manyRanges(mostRanges+1), "{}"), true},
		{"an owned Service's move to the annotation", "owned-field", annotateRanges(twoRanges, removeField), true},
		{"a Gateway's move to the annotation", "gateway-field", annotateRanges(twoRanges, removeField), true},
		{"a first range beside another label", "labelled", annotateRanges(twoRanges, "{}"), true},

		{"only /0s", "open", annotateRanges(" 0.0.0.0/0 , ::/0 ", "{}"), false},
		{"a /0 instead of ranges", "annotated", annotateRanges("0.0.0.0/0", "{}"), false},
		{"an empty annotation", "open", annotateRanges("", "{}"), false},
		{"a blank annotation", "annotated", annotateRanges(" ", "{}"), false},
		{"the same ranges", "annotated", annotateRanges(twoRanges, "{}"), false},
		{"whitespace", "annotated", annotateRanges(" 192.0.2.0/24,\n\t203.0.113.7/32\n", "{}"), false},
		{"other keys", "annotated", setAnotherKey, false},
		{"other keys without any annotation", "open", `{"spec": {"sessionAffinity": "ClientIP"}}`, false},
		{"a removed finalizer", "annotated", `{"metadata": {"finalizers": null}}`, false},
		{"a removed annotation", "annotated", removeRanges, false},
		{"another type", "annotated", toClusterIP, false},
		{"a move to the field", "annotated", annotateRanges("", setField), false},
		{"both places", "open", annotateRanges(twoRanges, setField), false},
		{"an annotation that the field overrides", "both", annotateRanges("10.0.0.0/8", "{}"), false},
		{"a removed field", "field", `{"spec": ` + removeField + `}`, false},
		{"a Service without an IP", "waiting", annotateRanges("10.0.0.0/8", "{}"), false},
		{"a Service of another class", "other-class", annotateRanges(twoRanges, "{}"), false},
		{"other keys beside many ranges", "long", setAnotherKey, false},
		{"a first range of an owned Service", "owned", annotateRanges(twoRanges, "{}"), false},
		{"changed ranges of an owned Service", "owned-annotated", annotateRanges("10.0.0.0/8", "{}"), false},
		{"a first range of a Gateway", "gateway", annotateRanges(twoRanges, "{}"), false},
		{"changed ranges of a Gateway", "gateway-annotated", annotateRanges("10.0.0.0/8", "{}"), false},
	} {
		err := patchService(expect.Bounded(t), c.service, c.patch, metav1.DryRunAll)
		if c.refused && !isRefusal(err) || !c.refused && err != nil {
			t.Errorf("%s: got %v, want refused: %t", c.name, err, c.refused)
		}
	}

	t.Run("ForcedApplyKeepsTheService", func(t *testing.T) {
		s := lab.LoadBalancer("ranges", "open", "web")
		s.APIVersion, s.Kind, s.Annotations = "v1", "Service", map[string]string{rangesAnnotation: twoRanges}
		manifest, err := json.Marshal(s)
		expect.Must(t, err)
		path := filepath.Join(t.TempDir(), "service.json")
		expect.Must(t, os.WriteFile(path, manifest, 0o600))
		out, err := cluster.Kubectl(expect.Bounded(t), "apply", "--force", "-f", path)
		if err == nil || !strings.Contains(fmt.Sprint(out, err), "into spec.loadBalancerSourceRanges") {
			t.Fatalf("kubectl returns %v:\n%s", err, out)
		}
		_, err = cluster.WaitIngress(expect.Bounded(t), s)
		expect.Must(t, err)
	})

	t.Run("ControllerStillWrites", func(t *testing.T) {
		want := netip.MustParseAddr("198.51.100.119")
		expect.Must(t, patchService(expect.Bounded(t), "annotated", `{"metadata": {"finalizers": null, "annotations": {"ccm-baremetal.io/addresses": "`+want.String()+`"}}}`))
		expect.Eventually(t, "the requested IP", func(ctx context.Context) error {
			got, err := cluster.WaitIngress(ctx, lab.LoadBalancer("ranges", "annotated", "web"))
			if err == nil && !slices.Contains(got, want) {
				err = fmt.Errorf("the Service has %v", got)
			}
			return err
		})
	})
}

// createServicesWithRanges creates a Service for each place that ranges can be in. It deletes the
// policy's binding, because some of them could only be left from a release without the policy.
func createServicesWithRanges(t *testing.T) {
	t.Helper()
	create := func(name string, edits ...func(*corev1.Service)) *corev1.Service {
		s := lab.LoadBalancer("ranges", name, "web")
		for _, edit := range edits {
			edit(s)
		}
		s, err := cluster.CreateService(expect.Bounded(t), s)
		expect.Must(t, err)
		return s
	}
	owner, err := cluster.Client().CoreV1().Namespaces().Get(expect.Bounded(t), "ranges", metav1.GetOptions{})
	expect.Must(t, err)
	owned := func(s *corev1.Service) {
		s.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Namespace", Name: owner.Name, UID: owner.UID}}
	}
	labelled := func(key string) func(*corev1.Service) {
		return func(s *corev1.Service) { s.Labels = map[string]string{key: "web"} }
	}
	gateway := labelled("gateway.networking.k8s.io/gateway-name")
	inField := func(s *corev1.Service) { s.Spec.LoadBalancerSourceRanges = strings.Split(twoRanges, ",") }
	create("waiting", func(s *corev1.Service) { s.Annotations = map[string]string{rangesAnnotation: twoRanges} })
	other := create("other-class", func(s *corev1.Service) { s.Spec.LoadBalancerClass = new("example.com/other") })
	expect.Must(t, cluster.SetIngress(expect.Bounded(t), other, netip.MustParseAddr("203.0.113.1")))
	for _, s := range []*corev1.Service{
		create("open"), create("long"), create("field", inField), create("both", inField),
		create("owned", owned), create("owned-annotated", owned), create("owned-field", owned, inField),
		create("gateway", gateway), create("gateway-annotated", gateway), create("gateway-field", gateway, inField),
		create("labelled", labelled("app")),
		create("annotated", func(s *corev1.Service) { s.Finalizers = []string{"example.com/keep"} }),
	} {
		_, err := cluster.WaitIngress(expect.Bounded(t), s)
		expect.Must(t, err)
	}
	t.Cleanup(func() {
		expect.Must(t, patchService(context.Background(), "annotated", `{"metadata": {"finalizers": null}}`))
	})

	_, err = cluster.Kubectl(expect.Bounded(t), "delete", "validatingadmissionpolicybinding", "ccm-baremetal-source-ranges")
	expect.Must(t, err)
	for name, ranges := range map[string]string{
		"annotated": twoRanges, "both": twoRanges, "owned-annotated": twoRanges, "gateway-annotated": twoRanges, "long": manyRanges(mostRanges),
	} {
		expect.Eventually(t, "an edit without the policy", func(ctx context.Context) error {
			return patchService(ctx, name, annotateRanges(ranges, "{}"))
		})
	}
}

// manyRanges returns a list of count different ranges.
func manyRanges(count int) string {
	var ranges []string
	for i := range count {
		ranges = append(ranges, fmt.Sprintf("10.%d.%d.0/24", i/256, i%256))
	}
	return strings.Join(ranges, ",")
}
