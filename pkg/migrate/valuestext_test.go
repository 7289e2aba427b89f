package migrate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const lanPool = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: lan}
spec: {addresses: [192.0.2.100-192.0.2.150]}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: lan}
`

// asText returns the objects that give a chart its values as a string. Their names do not reveal the chart.
func asText(chart, values string) map[string]string {
	const meta = "metadata: {name: app, namespace: infra}\n"
	block := "|\n" + strings.Repeat(" ", 8) + strings.ReplaceAll(values, "\n", "\n"+strings.Repeat(" ", 8)) + "\n"
	k3s := "apiVersion: helm.cattle.io/v1\nkind: HelmChart\n" + meta + "spec:\n  chart: " + chart + "\n  valuesContent: "
	return map[string]string{
		"k3s":       k3s + block,
		"k3s, CRLF": k3s + fmt.Sprintf("%q\n", strings.ReplaceAll(values, "\n", "\r\n")),
		"Argo CD":   "apiVersion: argoproj.io/v1alpha1\nkind: Application\n" + meta + "spec:\n  source:\n    chart: " + chart + "\n    helm:\n      values: " + block,
		"Flux":      "apiVersion: v1\nkind: ConfigMap\n" + meta + "data:\n  values.yaml: " + block,
	}
}

func importBesidePool(text string) (Result, error) {
	return Import([]Source{{"pool.yaml", []byte(lanPool)}, {"values.yaml", []byte(text)}})
}

// outcome returns the configuration and the messages of the losses.
func outcome(t *testing.T, text string) string {
	t.Helper()
	r, err := importBesidePool(text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	out := string(r.Document)
	for _, loss := range r.Losses {
		out += loss.Message + "\n"
	}
	return out
}

func TestValuesInATextAreReadAsInAFile(t *testing.T) {
	for name, tt := range map[string]struct{ chart, values, want string }{
		"MetalLB":      {"metallb", "loadBalancerClass: metallb\nspeaker:\n  ignoreExcludeLB: true\n  nodeSelector: {edge: a}", "loadBalancerClass: metallb"},
		"JSON":         {"metallb", `{"speaker":{"ignoreExcludeLB":true}}`, "excludeLabel: ignore"},
		"only a loss":  {"metallb", "speaker:\n  nodeSelector: {edge: a}", selectNodes},
		"a subchart":   {"platform", "metallb:\n  loadBalancerClass: edge\n  speaker: {logLevel: info}", "loadBalancerClass: edge"},
		"kube-vip":     {"kube-vip", "config: {address: 192.0.2.100}\nenv:\n  cp_enable: 'true'\n  svc_enable: 'false'", "exclude"},
		"its provider": {"kube-vip-cloud-provider", "cm:\n  data:\n    cidr-shop: 198.51.100.0/28", "namespaces: [shop]"},
		"PureLB":       {"purelb", "serviceGroup:\n  name: default\n  create: true\n  spec:\n    local:\n      v4pool: {subnet: 198.51.100.0/24, pool: 198.51.100.8-198.51.100.9}", "198.51.100.8"},
	} {
		want := outcome(t, tt.values)
		if !strings.Contains(want, tt.want) || want == outcome(t, "") {
			t.Errorf("%s: the file has no effect, or its result lacks %q:\n%s", name, tt.want, want)
		}
		for form, text := range asText(tt.chart, tt.values) {
			if diff := cmp.Diff(want, outcome(t, text)); diff != "" {
				t.Errorf("%s in %s (-file +text):\n%s", name, form, diff)
			}
		}
	}
}

func TestValuesOfAnotherProgramChangeNothing(t *testing.T) {
	for name, values := range map[string]string{
		"a class":          "service:\n  loadBalancerClass: metallb\n  annotations: {metallb.io/address-pool: lan}\nexistingConfigMap: settings",
		"a loudspeaker":    "speaker: {volume: 3}\nrooms:\n- speaker: kitchen",
		"a router":         "env:\n  bgp_asn: 64500",
		"a template":       "speaker: {{ .Values.room }} x\nenv:\n\tbgp_asn: 64500",
		"a Service":        "existingConfigMap: settings\nextraDeploy:\n- {apiVersion: v1, kind: Service, metadata: {name: s}, spec: {type: LoadBalancer, loadBalancerClass: x}}",
		"a group of hosts": "serviceGroup: {create: true, name: web}",
	} {
		unread := asText("other", "replicas: 1")
		for form, text := range asText("other", values) {
			want, _ := importBesidePool(unread[form])
			got, err := importBesidePool(text)
			if diff := cmp.Diff(goldenSections(want, nil), goldenSections(got, err)); diff != "" {
				t.Errorf("%s in %s:\n%s", name, form, diff)
			}
		}
	}
	// Only the chart's name shows that these values are not MetalLB's.
	text := asText("intercom", "loadBalancerClass: x\nspeaker:\n  nodeSelector: {room: a}")["Argo CD"]
	if diff := cmp.Diff(outcome(t, ""), outcome(t, text)); diff != "" {
		t.Error(diff)
	}
}

func TestInvalidYAMLWithKubeVIPSettingsIsAnError(t *testing.T) {
	const values = "config: {address: 192.0.2.100}\nenv:\n\tcp_enable: 'true'"
	texts := asText("kube-vip", values)
	texts["a file"] = values
	texts["a pod"] = "apiVersion: v1\nkind: Pod\nmetadata: {name: kube-vip}\nspec:\n  containers:\n  - env:\n\t- {name: cp_enable, value: 'true'}\n"
	for form, text := range texts {
		if _, err := importBesidePool(text); err == nil || !strings.Contains(err.Error(), "tab") {
			t.Errorf("%s: got the error %v", form, err)
		}
	}
}

func TestInvalidValuesOfMetalLBAreNoted(t *testing.T) {
	r, err := importBesidePool(asText("metallb", "speaker:\n\tlogLevel: info")["k3s"])
	if err != nil || !strings.Contains(fmt.Sprint(r.Notes), "values.yaml:8") {
		t.Errorf("the error %v, and the notes %v", err, r.Notes)
	}
}

func TestAnotherToolsTemplateIsNotTakenForKubeVIP(t *testing.T) {
	if _, err := importBesidePool("env:\n\tURL: https://{{ vip_address }}/\n"); err != nil {
		t.Error(err)
	}
}
