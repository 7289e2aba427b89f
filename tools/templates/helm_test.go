package templates

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	addonsv1 "sigs.k8s.io/cluster-api/api/addons/v1beta2"
	clusterv1 "sigs.k8s.io/cluster-api/api/core/v1beta2"
	"sigs.k8s.io/yaml"
)

const proxyFile = "capi/addons/helmchartproxy.yaml"

// helmChartProxy has the fields of a v1alpha1 HelmChartProxy that we use. The upstream type is not
// in an importable module.
type helmChartProxy struct {
	object `json:",inline"`
	Spec   struct {
		ClusterSelector struct {
			MatchLabels map[string]string `json:"matchLabels"`
		} `json:"clusterSelector"`
		RepoURL           string `json:"repoURL"`
		ChartName         string `json:"chartName"`
		Version           string `json:"version"`
		ReleaseName       string `json:"releaseName"`
		Namespace         string `json:"namespace"`
		ReconcileStrategy string `json:"reconcileStrategy"`
		Options           struct {
			Wait    bool `json:"wait"`
			Install struct {
				CreateNamespace bool `json:"createNamespace"`
			} `json:"install"`
		} `json:"options"`
		ValuesTemplate string `json:"valuesTemplate"`
	} `json:"spec"`
}

// chartFile reads a file of the chart.
func chartFile(t *testing.T, name string) map[string]any {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(manifests, "chart", name))
	if err != nil {
		t.Fatal(err)
	}
	var out map[string]any
	if err := yaml.UnmarshalStrict(text, &out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestHelmChartProxyInstallsTheChart(t *testing.T) {
	all := decode(t, proxyFile)
	proxy := one[*helmChartProxy](t, all)
	chart := chartFile(t, "Chart.yaml")
	if proxy.Spec.ChartName != chart["name"] || proxy.Spec.Version != chart["version"] || proxy.Spec.Namespace != "kube-system" {
		t.Errorf("%+v is not %v in kube-system", proxy.Spec, chart)
	}
	cluster := one[*clusterv1.Cluster](t, decode(t, "capi/metal3/cluster-template.yaml"))
	if !labels.SelectorFromSet(proxy.Spec.ClusterSelector.MatchLabels).Matches(labels.Set(cluster.Labels)) {
		t.Errorf("%v does not select %v", proxy.Spec.ClusterSelector, cluster.Labels)
	}
	set, secret := one[*addonsv1.ClusterResourceSet](t, all), one[*corev1.Secret](t, all)
	if len(set.Spec.Resources) != 1 || set.Spec.Resources[0].Name != secret.Name || secret.Type != addonsv1.ClusterResourceSetSecretType {
		t.Errorf("the resource set has %v, the Secret is %s of type %s", set.Spec.Resources, secret.Name, secret.Type)
	}
	other := one[*corev1.Secret](t, decode(t, "capi/addons/crs.yaml"))
	if secret.StringData["management.yaml"] != other.StringData["management.yaml"] {
		t.Error("the way to the management cluster is another than in crs.yaml")
	}
}

func TestHelmChartProxiesConfigureLikeTheResourceSets(t *testing.T) {
	eachFlavour(t, "helmchartproxy", func(t *testing.T, f flavour, path string) {
		var cluster map[string]any
		if err := yaml.Unmarshal([]byte(objects(t, "capi/"+f.Name+"/cluster-template.yaml")[0]), &cluster); err != nil {
			t.Fatal(err)
		}
		text := execute(t, one[*helmChartProxy](t, decode(t, path)).Spec.ValuesTemplate, map[string]any{"Cluster": cluster})
		var values map[string]any
		if err := yaml.UnmarshalStrict([]byte(text), &values); err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		unknownKeys(t, "", values, chartFile(t, "values.yaml"))
		if values["datapath"] == false {
			t.Error("without the nftables rules, each rollout resets the connections of the IPs that move")
		}
		want, _ := delivered(t, strings.Replace(path, "helmchartproxy", "crs", 1))
		if got := fmt.Sprint(values["config"]); strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
		if strings.Contains(text, "{enabled: true, kubeconfigSecret: ccm-baremetal-management}") != (f.Name == "metal3") {
			t.Errorf("only with Metal3 may the controller read the kubeconfig:\n%s", text)
		}
	})
}

// unknownKeys fails the test for keys that the chart does not have.
func unknownKeys(t *testing.T, path string, values, known map[string]any) {
	t.Helper()
	for key, value := range values {
		its, ok := known[key]
		if !ok {
			t.Errorf("the chart has no value %s%s", path, key)
		}
		if inner, ok := value.(map[string]any); ok {
			below, _ := its.(map[string]any)
			unknownKeys(t, path+key+".", inner, below)
		}
	}
}
