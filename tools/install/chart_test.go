package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	"sigs.k8s.io/yaml"
)

// updating mirrors golden.Updating, which this module cannot import.
var updating = os.Getenv("CCM_UPDATE") != ""

const reference = "../../docs/reference/chart.md"

// tableHead begins the generated part of a page.
const tableHead = "| value | default | what it does |\n"

type schema struct {
	Description string
	Properties  map[string]schema
}

// leaves returns the descriptions of all values, by path.
func leaves(t *testing.T) map[string]string {
	t.Helper()
	text := must[[]byte](t)(os.ReadFile(filepath.Join(manifests, "chart", "values.schema.json")))
	var root schema
	if err := json.Unmarshal(text, &root); err != nil {
		t.Fatal(err)
	}
	delete(root.Properties, "global") // Helm's, not ours
	out := map[string]string{}
	var walk func(prefix string, s schema)
	walk = func(prefix string, s schema) {
		for name, property := range s.Properties {
			if len(property.Properties) > 0 {
				walk(prefix+name+".", property)
				continue
			}
			out[prefix+name] = property.Description
		}
	}
	walk("", root)
	return out
}

// defaults returns the value of each path in values.yaml, as JSON.
func defaults(t *testing.T, paths []string) map[string]string {
	t.Helper()
	values := must[map[string]any](t)(readValues(filepath.Join(manifests, "chart", "values.yaml")))
	out := map[string]string{}
	var walk func(prefix string, v any)
	walk = func(prefix string, v any) {
		if !slices.Contains(paths, prefix) {
			if m, ok := v.(map[string]any); ok {
				for name, below := range m {
					walk(strings.TrimPrefix(prefix+"."+name, "."), below)
				}
				return
			}
		}
		out[prefix] = string(must[[]byte](t)(json.Marshal(v)))
	}
	walk("", values)
	return out
}

func TestValuesAreDocumented(t *testing.T) {
	described := leaves(t)
	paths := slices.Sorted(maps.Keys(described))
	given := defaults(t, paths)
	if has := slices.Sorted(maps.Keys(given)); !slices.Equal(paths, has) {
		t.Errorf("the schema has %v, values.yaml %v", paths, has)
	}
	var b bytes.Buffer
	fmt.Fprint(&b, tableHead+"|---|---|---|\n")
	for _, path := range paths {
		if described[path] == "" {
			t.Errorf("%s has no description", path)
		}
		fmt.Fprintf(&b, "| `%s` | `%s` | %s |\n", path, given[path], described[path])
	}
	for _, page := range []string{reference, filepath.Join(manifests, "chart", "README.md")} {
		have := string(must[[]byte](t)(os.ReadFile(page)))
		prose, _, _ := strings.Cut(have, tableHead)
		switch want := prose + b.String(); {
		case updating:
			if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		case have != want:
			t.Errorf("%s is not what the chart says: make update rewrites it", page)
		}
	}
}

var digest = "sha256:" + strings.Repeat("a", 64)

// effects gives an example setting for each value, and text that appears in the objects only with
// that setting. With the prefix "not ", the setting removes the text.
var effects = map[string]struct{ values, text string }{
	"announcer.affinity":            {"announcer: {affinity: {podAffinity: {}}}", "podAffinity: {}"},
	"announcer.enabled":             {"announcer: {enabled: false}", "not kind: DaemonSet"},
	"announcer.extraArgs":           {"announcer: {extraArgs: [--log-level=debug]}", "- --log-level=debug"},
	"announcer.maxUnavailable":      {"announcer: {maxUnavailable: 3}", "maxUnavailable: 3"},
	"announcer.nodeSelector":        {`announcer: {nodeSelector: {edge: "true"}}`, `edge: "true"`},
	"announcer.podAnnotations":      {"announcer: {podAnnotations: {note: mine}}", "note: mine"},
	"announcer.podLabels":           {"announcer: {podLabels: {team: net}}", "team: net"},
	"announcer.priorityClassName":   {"announcer: {priorityClassName: high}", "priorityClassName: high"},
	"announcer.resources":           {"announcer: {resources: {limits: {memory: 96Mi}}}", "memory: 96Mi"},
	"announcer.tolerations":         {"announcer: {tolerations: [{key: edge, operator: Exists}]}", "- key: edge"},
	"bgp.backend":                   {"bgp: {backend: frr}", "image: frr:8.4.4"},
	"bgp.frr.image":                 {"bgp: {backend: frr, frr: {image: mine:9}}", "image: mine:9"},
	"bgp.frr.resources":             {"bgp: {backend: frr, frr: {resources: {limits: {memory: 77Mi}}}}", "memory: 77Mi"},
	"bgp.frrK8s.enabled":            {"bgp: {frrK8s: {enabled: true}}", "name: announcer-frr-k8s"},
	"bgp.frrK8s.namespace":          {"bgp: {frrK8s: {enabled: true, namespace: metallb-system}}", "- --frr-k8s-namespace=metallb-system"},
	"bgp.frrK8s.passwordSecrets":    {"bgp: {frrK8s: {enabled: true, passwordSecrets: [tor-c]}}", "- tor-c"},
	"bgp.passwordSecrets":           {"bgp: {passwordSecrets: [tor-a, tor-b]}", "- tor-b"},
	"ccm.affinity":                  {"ccm: {affinity: {podAffinity: {}}}", "podAffinity: {}"},
	"ccm.extraArgs":                 {"ccm: {extraArgs: [--v=4]}", "- --v=4"},
	"ccm.hostNetwork":               {"ccm: {hostNetwork: false}", "not hostNetwork: true\n      initContainers:\n      - args:\n        - --version"},
	"ccm.nodeSelector":              {"ccm: {nodeSelector: {rack: a}}", "rack: a"},
	"ccm.podAnnotations":            {"ccm: {podAnnotations: {note: mine}}", "note: mine"},
	"ccm.podLabels":                 {"ccm: {podLabels: {team: net}}", "team: net"},
	"ccm.port":                      {"ccm: {port: 8443}", "port: 8443"},
	"ccm.priorityClassName":         {"ccm: {priorityClassName: high}", "priorityClassName: high"},
	"ccm.replicas":                  {"ccm: {replicas: 3}", "replicas: 3"},
	"ccm.resources":                 {"ccm: {resources: {limits: {cpu: 321m}}}", "cpu: 321m"},
	"ccm.tolerations":               {"ccm: {tolerations: [{key: edge, operator: Exists}]}", "- key: edge"},
	"config":                        {"config: \"apiVersion: ccm-baremetal.io/v1alpha1\\nkind: CloudConfig\\n\"", "kind: CloudConfig"},
	"image.digests":                 {"image: {tag: v9, digests: {'announcer:v9': " + digest + "}}", "image: announcer:v9@" + digest},
	"image.pullPolicy":              {"image: {pullPolicy: Always}", "imagePullPolicy: Always"},
	"image.pullSecrets":             {"image: {pullSecrets: [pull]}", "- name: pull"},
	"image.registry":                {"image: {registry: registry.test/a}", "image: registry.test/a/announcer:v0.21.0"},
	"image.tag":                     {"image: {tag: v9}", "image: ccm-baremetal:v9"},
	"namespaceOverride":             {"namespaceOverride: lb", "- --namespace=lb"},
	"networkPolicy":                 {"networkPolicy: false", "not kind: NetworkPolicy"},
	"nodes.delete":                  {"nodes: {delete: true}", "name: ccm-baremetal-delete-nodes"},
	"nodes.initialize":              {"nodes: {initialize: false}", "not - nodes/status"},
	"nodes.markDeadPods":            {"nodes: {markDeadPods: false}", "not - pods/status\n  verbs:"},
	"nodes.manage":                  {"nodes: {manage: false}", "- --controllers=configuration-controller,"},
	"nodes.metal3.enabled":          {"nodes: {metal3: {enabled: true}}", "name: ccm-baremetal-metal3"},
	"nodes.metal3.kubeconfigSecret": {"nodes: {metal3: {enabled: true, kubeconfigSecret: mine}}", "- mine"},
	"datapath":                      {"datapath: false", "not - NET_ADMIN"},
	"bpf":                           {"bpf: false", "not - BPF"},
	"observeOnly":                   {"observeOnly: true", "- --observe-only"},
	"podDisruptionBudget":           {"podDisruptionBudget: false", "not kind: PodDisruptionBudget"},
	"podMonitor.enabled":            {"podMonitor: {enabled: true}", "kind: PodMonitor"},
	"podMonitor.interval":           {"podMonitor: {enabled: true, interval: 1m}", "interval: 1m"},
	"podMonitor.labels":             {"podMonitor: {enabled: true, labels: {release: mine}}", "release: mine"},
	"prometheusRule.disabled":       {"prometheusRule: {enabled: true, disabled: [AnnouncerBFDDown]}", "kind: PrometheusRule"},
	"prometheusRule.enabled":        {"prometheusRule: {enabled: true}", "kind: PrometheusRule"},
	"prometheusRule.labels":         {"prometheusRule: {enabled: true, labels: {release: mine}}", "release: mine"},
}

// print returns the objects as canonical YAML, without the templates' comments.
func print(t *testing.T, all map[string]map[string]any) string {
	t.Helper()
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(all)) {
		b.Write(must[[]byte](t)(yaml.Marshal(all[key])))
	}
	return b.String()
}

func TestEveryValueHasItsEffect(t *testing.T) {
	plain := print(t, charted(t, "kube-system", ""))
	for path := range leaves(t) {
		if path == "enabled" || path == "checkConfig" {
			continue // they change no installed object: see TestChartAsADependency and TestChartChecksItsConfiguration
		}
		e, ok := effects[path]
		if !ok {
			t.Errorf("nobody tests %s", path)
			continue
		}
		changed := print(t, charted(t, "kube-system", e.values))
		text, gone := strings.CutPrefix(e.text, "not ")
		if strings.Contains(changed, text) == gone || strings.Contains(plain, text) != gone {
			t.Errorf("%s: %s does not do it:\n%s", path, e.values, changed)
		}
	}
}

// helm upgrade --reuse-values keeps even the defaults of the former chart.
func TestDigestOfAnotherVersionPinsNothing(t *testing.T) {
	got := print(t, charted(t, "kube-system", "image: {tag: v10, digests: {'announcer:v9': "+digest+"}}"))
	if strings.Contains(got, digest) {
		t.Errorf("v10 would run the image of v9:\n%s", got)
	}
}

func TestSchemaRefusesWhatItDoesNotKnow(t *testing.T) {
	for values, place := range map[string]string{
		"imgae: {tag: v1}":                    "imgae",
		"ccm: {replicas: 0}":                  "/ccm/replicas",
		"ccm: {replica: 2}":                   "replica",
		"ccm: {extraArgs: [v=4]}":             "/ccm/extraArgs/0",
		"announcer: {maxUnavailable: 0%}":     "/announcer/maxUnavailable",
		"image: {registry: registry.test/a/}": "/image/registry",
		"image: {pullPolicy: Sometimes}":      "/image/pullPolicy",
		"config: [pools]":                     "/config",
		"bgp: {backend: bird}":                "/bgp/backend",
		"bgp: {passwordSecrets: [a, a]}":      "/bgp/passwordSecrets",
		"nodes: {metal3: {namespace: hosts}}": "namespace",
		"observeOnly: maybe":                  "/observeOnly",
	} {
		given := map[string]any{}
		if err := yaml.Unmarshal([]byte(values), &given); err != nil {
			t.Fatal(err)
		}
		_, err := chart(filepath.Join(manifests, "chart"), "kube-system", given)
		if err == nil || !strings.Contains(err.Error(), place) {
			t.Errorf("%s: %v", values, err)
		}
	}
}

func TestChartIsClean(t *testing.T) {
	linted := lint.RunAll(filepath.Join(manifests, "chart"), map[string]any{}, "kube-system")
	for _, m := range linted.Messages {
		if m.Severity >= support.WarningSev {
			t.Error(m)
		}
	}
}

// field returns the value at a dotted path in object, as JSON.
func field(t *testing.T, object any, path string) string {
	t.Helper()
	for key := range strings.SplitSeq(path, ".") {
		object = object.(map[string]any)[key]
	}
	return string(must[[]byte](t)(json.Marshal(object)))
}

func TestSchedulingValuesKeepWhatTheControllerNeeds(t *testing.T) {
	const key = "Deployment kube-system/ccm-baremetal"
	plain, set := charted(t, "kube-system", "")[key], charted(t, "kube-system", `ccm:
  podLabels: {app.kubernetes.io/name: other}
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{key: edge}]
  affinity: {nodeAffinity: {}}
  priorityClassName: ""`)[key]
	for path, want := range map[string]string{
		"metadata.labels":               field(t, plain, "spec.template.metadata.labels"),
		"spec.affinity.podAntiAffinity": field(t, plain, "spec.template.spec.affinity.podAntiAffinity"),
		"spec.affinity.nodeAffinity":    "{}",
		"spec.priorityClassName":        "null",
		"spec.tolerations":              strings.TrimSuffix(field(t, plain, "spec.template.spec.tolerations"), "]") + `,{"key":"edge"}]`,
	} {
		if got := field(t, set, "spec.template."+path); got != want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
}

func TestMonitoringFitsThePodsAndTheAlerts(t *testing.T) {
	all := charted(t, "lb", "podMonitor: {enabled: true}\nprometheusRule: {enabled: true}")
	alerts := must[map[string]any](t)(readValues(filepath.Join(manifests, "monitoring", "alerts.yaml")))
	if got := field(t, all["PrometheusRule lb/ccm-baremetal"], "spec.groups"); got != field(t, alerts, "groups") {
		t.Errorf("the rules are %s", got)
	}
	for name, kind := range map[string]string{"announcer": "DaemonSet", "ccm-baremetal": "Deployment"} {
		monitor, workload := all["PodMonitor lb/"+name], all[kind+" lb/"+name]
		if got := field(t, monitor, "spec.selector"); got != field(t, workload, "spec.selector") {
			t.Errorf("%s selects %s", name, got)
		}
	}
}

// tools/monitoring checks which targets the manual's scrape configuration finds.
func TestPodMonitorsSelectAsTheManualDoes(t *testing.T) {
	example := string(must[[]byte](t)(os.ReadFile(filepath.Join(manifests, "monitoring", "prometheus.yaml"))))
	example = strings.NewReplacer("7959", "7000", "source_labels", "sourceLabels", "target_label", "targetLabel").Replace(example)
	jobs := valuesOf(t, example)["scrape_configs"].([]any)
	all := charted(t, "lb", "podMonitor: {enabled: true}\nccm: {port: 7000}")
	for _, job := range jobs {
		name := job.(map[string]any)["job_name"].(string)
		endpoint := all["PodMonitor lb/"+name]["spec"].(map[string]any)["podMetricsEndpoints"].([]any)[0].(map[string]any)
		keep := func(label string, value any) any {
			return map[string]any{"action": "keep", "sourceLabels": []any{"__meta_kubernetes_pod_" + label}, "regex": value}
		}
		rules := []any{keep("label_app_kubernetes_io_name", name)} // the operator's rules for the selector and the port
		if port, named := endpoint["port"]; named {
			rules = append(rules, keep("container_port_name", port))
		}
		endpoint["relabelings"] = append(rules, endpoint["relabelings"].([]any)...)
		got := strings.ReplaceAll(field(t, endpoint, "relabelings"), `"action":"replace",`, "") // the default
		if want := field(t, job, "relabel_configs"); got != want {
			t.Errorf("the PodMonitor %s has\n%s\nand the manual\n%s", name, got, want)
		}
	}
	if len(jobs) != 2 {
		t.Errorf("the manual has %d jobs", len(jobs))
	}
}

func TestPodMonitorScrapesEachAnnouncerOnceWithTheToken(t *testing.T) {
	all := charted(t, "lb", "podMonitor: {enabled: true}")
	var got []string
	for _, e := range all["PodMonitor lb/announcer"]["spec"].(map[string]any)["podMetricsEndpoints"].([]any) {
		endpoint := e.(map[string]any)
		got = append(got, fmt.Sprint(endpoint["scheme"], " ", endpoint["authorization"]))
	}
	if want := []string{"https map[credentials:map[key:token name:ccm-baremetal-metrics]]"}; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestEachAlertCanBeSwitchedOff(t *testing.T) {
	alerts := func(values string) (names []string) {
		rules := field(t, charted(t, "lb", values)["PrometheusRule lb/ccm-baremetal"], "spec.groups")
		for _, match := range regexp.MustCompile(`"alert":"(\w+)"`).FindAllStringSubmatch(rules, -1) {
			names = append(names, match[1])
		}
		return names
	}
	all := alerts("prometheusRule: {enabled: true}")
	for i, name := range all {
		if got := alerts("prometheusRule: {enabled: true, disabled: [" + name + "]}"); !slices.Equal(got, slices.Concat(all[:i], all[i+1:])) {
			t.Errorf("without %s the alerts are %v", name, got)
		}
	}
	_, err := chart(filepath.Join(manifests, "chart"), "lb", valuesOf(t, "prometheusRule: {enabled: true, disabled: ["+all[0]+", PoolExhausted]}"))
	if err == nil || !strings.Contains(err.Error(), "there is no alert PoolExhausted;") {
		t.Errorf("a misspelt name: %v", err)
	}
}

func TestChartLeavesAllOfTheAnnouncersOut(t *testing.T) {
	all := charted(t, "lb", `announcer: {enabled: false}
bgp: {backend: frr, passwordSecrets: [tor], frrK8s: {enabled: true}}
podMonitor: {enabled: true}
prometheusRule: {enabled: true}`)
	for key := range all {
		if strings.Contains(key, "announcer") {
			t.Errorf("%s is still there", key)
		}
	}
	rules := field(t, all["PrometheusRule lb/ccm-baremetal"], "spec.groups")
	if strings.Contains(rules, `"alert":"Announcer`) || !strings.Contains(rules, "CCMBaremetalWithoutLeader") {
		t.Errorf("the rules are %s", rules)
	}
	if all["Deployment lb/ccm-baremetal"] == nil || all["PodMonitor lb/ccm-baremetal"] == nil {
		t.Errorf("the controller is missing among %v", slices.Sorted(maps.Keys(all)))
	}
}
