package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/util/diff"
	"k8s.io/pod-security-admission/api"
	"sigs.k8s.io/yaml"
)

// everything makes the chart render all its templates.
const everything = `
config: {kind: CloudConfig}
bgp: {backend: frr, passwordSecrets: [tor], frrK8s: {enabled: true}}
nodes: {delete: true, metal3: {enabled: true}}
podMonitor: {enabled: true}
prometheusRule: {enabled: true}
`

// valuesOf parses values as YAML 1.1, as Helm does.
func valuesOf(t *testing.T, text string) map[string]any {
	t.Helper()
	values := map[string]any{}
	if err := yaml.UnmarshalStrict([]byte(text), &values); err != nil {
		t.Fatal(err)
	}
	return values
}

func TestNamespaceOverrideIsLikeARelease(t *testing.T) {
	dir := filepath.Join(manifests, "chart")
	want := must[map[string]string](t)(render(dir, "lb", valuesOf(t, everything)))
	got := must[map[string]string](t)(render(dir, "platform", valuesOf(t, everything+"namespaceOverride: lb")))
	if d := diff.Diff(want, got); d != "" {
		t.Error(d)
	}
}

// parentChart writes a chart that depends on ours, and returns its directory. It defines templates
// with common short names, which must not collide with ours.
func parentChart(t *testing.T, condition string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"Chart.yaml": "apiVersion: v2\nname: platform\nversion: 1.0.0\n" +
			fmt.Sprintf("dependencies: [{name: ccm-baremetal, version: '*', condition: %q}]", condition),
		"templates/_helpers.tpl": `{{ define "image" }}x{{ end }}{{ define "labels" }}x{{ end }}{{ define "port" }}x{{ end }}`,
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "charts"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := (release{version: "v0.21.0"}).packChart(filepath.Join(manifests, "chart"), filepath.Join(dir, "charts")); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestChartAsADependency(t *testing.T) {
	values := func(enabled bool) map[string]any {
		return map[string]any{"global": map[string]any{"site": "a"}, "ccm-baremetal": valuesOf(t, fmt.Sprint(everything, "enabled: ", enabled))}
	}
	parent := parentChart(t, "ccm-baremetal.enabled")
	got := objects(t, must[[]byte](t)(chart(parent, "lb", values(true))))
	if d := diff.Diff(charted(t, "lb", everything+"image: {tag: v0.21.0}"), got); d != "" {
		t.Errorf("enabled, it differs from the chart alone:\n%s", d)
	}
	if got := must[[]byte](t)(chart(parent, "lb", values(false))); len(got) > 0 {
		t.Errorf("disabled, it makes:\n%s", got)
	}
	if _, err := chart(parentChart(t, ""), "lb", values(false)); err == nil || !strings.Contains(err.Error(), "condition: ccm-baremetal.enabled") {
		t.Errorf("disabled without a condition: %v", err)
	}
}

// A configurationKey is a part of the configuration's JSON schema.
type configurationKey struct {
	Enum       []any
	Items      *configurationKey
	Properties map[string]configurationKey
}

// withOff returns a flow-style configuration for each key below k that accepts the value off.
func (k configurationKey) withOff() (documents []string) {
	if slices.Contains(k.Enum, any("off")) {
		return []string{"off"}
	}
	if k.Items != nil {
		for _, item := range k.Items.withOff() {
			documents = append(documents, "["+item+"]")
		}
	}
	for name, below := range k.Properties {
		for _, value := range below.withOff() {
			documents = append(documents, "{"+name+": "+value+"}")
		}
	}
	return documents
}

func TestChartKeepsOffInTheConfiguration(t *testing.T) {
	var root configurationKey
	if err := json.Unmarshal(must[[]byte](t)(os.ReadFile("../../docs/reference/configuration.schema.json")), &root); err != nil {
		t.Fatal(err)
	}
	documents := root.withOff()
	if !slices.Contains(documents, "{advertisements: [{layer2: {conflictDetection: off}}]}") {
		t.Fatalf("the keys that take off are %q", documents)
	}
	for _, document := range append(documents, "{drainOnCordon: false}") {
		data := charted(t, "lb", "config: "+document)["ConfigMap lb/ccm-baremetal"]["data"].(map[string]any)
		want := valuesOf(t, strings.Replace(document, ": off", `: "off"`, 1))
		if d := diff.Diff(want, valuesOf(t, data["config.yaml"].(string))); d != "" {
			t.Errorf("%s changes: add its key to ccm-baremetal.config in _names.tpl\n%s", document, d)
		}
	}
}

// hooks returns the objects of the configuration check, in the namespace lb.
func hooks(t *testing.T, values string) map[string]map[string]any {
	t.Helper()
	files := must[map[string]string](t)(render(filepath.Join(manifests, "chart"), "lb", valuesOf(t, values)))
	return objects(t, []byte(files["ccm-baremetal/templates/check-config.yaml"]))
}

// This only renders the hook. test/lab/installed runs it with Helm.
func TestChartChecksItsConfiguration(t *testing.T) {
	for _, values := range []string{"", "config: {synCheck: off}\ncheckConfig: false"} {
		if got := hooks(t, values); len(got) > 0 {
			t.Errorf("%q makes %v", values, got)
		}
	}

	const values = "config: {synCheck: off}\nccm: {hostNetwork: false, tolerations: [{key: edge}]}\nimage: {pullSecrets: [pull]}"
	check, installed := hooks(t, values), charted(t, "lb", values)
	if d := diff.Diff(installed["ConfigMap lb/ccm-baremetal"]["data"], check["ConfigMap lb/ccm-baremetal-check-config"]["data"]); d != "" {
		t.Errorf("it checks another text than it installs:\n%s", d)
	}
	object := check["Job lb/ccm-baremetal-check-config"]
	for _, key := range []string{"tolerations", "nodeSelector", "imagePullSecrets"} {
		path := "spec.template.spec." + key
		if got, want := field(t, object, path), field(t, installed["Deployment lb/ccm-baremetal"], path); got != want {
			t.Errorf("its %s are %s, the controller's %s", key, got, want)
		}
	}
	early := hooks(t, "config: {synCheck: off}\nnodes: {initialize: false}")["Job lb/ccm-baremetal-check-config"]
	if got := field(t, early, "spec.template.spec.tolerations"); !strings.Contains(got, "node.kubernetes.io/not-ready") {
		t.Errorf("it would wait for the CNI, with the tolerations %s", got)
	}
	var job batchv1.Job
	if err := yaml.UnmarshalStrict(must[[]byte](t)(yaml.Marshal(object)), &job); err != nil {
		t.Fatal(err)
	}
	if got := slices.Concat(broken(t, api.LevelBaseline, job.Spec.Template), broken(t, api.LevelRestricted, job.Spec.Template)); got != nil {
		t.Errorf("its pod breaks %v", got)
	}
}
