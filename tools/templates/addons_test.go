package templates

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	addonsv1 "sigs.k8s.io/cluster-api/api/addons/v1beta2"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestResourceSetsSelectEveryFlavour(t *testing.T) {
	install := one[*corev1.ConfigMap](t, decode(t, "capi/addons/install.yaml"))
	eachFlavour(t, "crs", func(t *testing.T, _ flavour, path string) {
		addons := decode(t, path)
		set, secret := one[*addonsv1.ClusterResourceSet](t, addons), one[*corev1.Secret](t, addons)
		want := []addonsv1.ResourceRef{{Kind: "ConfigMap", Name: install.Name}, {Kind: "Secret", Name: secret.Name}}
		if !slices.Equal(set.Spec.Resources, want) || secret.Type != addonsv1.ClusterResourceSetSecretType {
			t.Errorf("resources %v, want %v; the Secret is of type %s", set.Spec.Resources, want, secret.Type)
		}
		for _, f := range flavours() {
			if f.template != "cluster" && f.template != "topology" {
				continue
			}
			var cluster object
			if err := yaml.Unmarshal([]byte(objects(t, "capi/"+f.path)[0]), &cluster); err != nil {
				t.Fatal(err)
			}
			if !labels.SelectorFromSet(set.Spec.ClusterSelector.MatchLabels).Matches(labels.Set(cluster.Metadata.Labels)) {
				t.Errorf("%v does not select the cluster of %s", set.Spec.ClusterSelector, f.path)
			}
		}
	})
}

// This ensures that every flavour gets all features and permissions of manifests/base. It also
// catches dollar signs and backslashes, which clusterctl would alter.
func TestAddOnInstallsExactlyTheBaseManifests(t *testing.T) {
	want, err := (&generator{manifests: manifests}).kustomize("base")
	if err != nil {
		t.Fatal(err)
	}
	got := one[*corev1.ConfigMap](t, decode(t, "capi/addons/install.yaml")).Data["install.yaml"]
	if strings.TrimSpace(got) != strings.ReplaceAll(want, "${IMAGE_REGISTRY}", values["IMAGE_REGISTRY"]) {
		t.Error("addons/install.yaml differs from manifests/base once its variables are filled in")
	}
}

// delivered returns the configuration in a file with a ClusterResourceSet, and its Secret.
func delivered(t *testing.T, path string) (string, *corev1.Secret) {
	t.Helper()
	secret := one[*corev1.Secret](t, decode(t, path))
	var user corev1.ConfigMap
	if err := yaml.UnmarshalStrict([]byte(secret.StringData["configuration.yaml"]), &user); err != nil {
		t.Fatal(err)
	}
	return user.Data[config.ConfigMapKey], secret
}

func TestConfigurationsOfTheResourceSets(t *testing.T) {
	eachFlavour(t, "crs", func(t *testing.T, f flavour, path string) {
		document, secret := delivered(t, path)
		c, err := config.Load([]byte(document))
		if err != nil {
			t.Fatal(err)
		}
		if w := config.Warnings(c); len(w) > 0 {
			t.Errorf("warnings: %v", w)
		}
		if (len(c.BGP.Peers) == 1) != f.BGP || len(c.Nodes.Exclude) != 1 || c.Nodes.Exclude[0].From().String() != values["CONTROL_PLANE_ENDPOINT"] {
			t.Errorf("peers %v, excluded addresses %v", c.BGP.Peers, c.Nodes.Exclude)
		}
		for _, peer := range c.BGP.Peers {
			if peer.NodeSelector.Matches(map[string]string{"node-role.kubernetes.io/control-plane": ""}) || !peer.NodeSelector.Matches(nil) {
				t.Errorf("%v must select the workers, and leave the control plane's sessions to the static pods", peer.NodeSelector)
			}
		}
		if f.Name != "metal3" {
			if !c.Nodes.InitializeForeign || c.Nodes.Source != config.SourceStatic || len(secret.StringData) != 1 {
				t.Errorf("nodes %+v, files %v", c.Nodes, slices.Collect(maps.Keys(secret.StringData)))
			}
			return
		}
		name := c.Nodes.Metal3.KubeconfigSecret
		if !strings.Contains(secret.StringData["management.yaml"], "{name: "+name+",") || !strings.Contains(secret.StringData["rbac.yaml"], "- "+name+"\n") {
			t.Errorf("the Secret %s, or the right to read it, is missing", name)
		}
	})
}

// Two clusters in one namespace have different addresses, so their add-ons must share no object and
// no cluster selector.
func TestAddOnsOfTwoClustersAreApart(t *testing.T) {
	of := func(cluster, path string) []string {
		defer func(name string) { values["CLUSTER_NAME"] = name }(values["CLUSTER_NAME"])
		values["CLUSTER_NAME"] = cluster
		return identities(t, path)
	}
	for _, path := range []string{"capi/addons/crs.yaml", "capi/addons/install.yaml", proxyFile} {
		for _, its := range of("staging", path) {
			if slices.Contains(of("prod", path), its) {
				t.Errorf("%s: both clusters have %s", path, its)
			}
		}
	}
}

// identities returns the names and cluster selectors of a template's objects.
func identities(t *testing.T, path string) []string {
	t.Helper()
	var all []string
	for _, text := range objects(t, path) {
		var read struct {
			object `json:",inline"`
			Spec   struct {
				ClusterSelector struct {
					MatchLabels map[string]string `json:"matchLabels"`
				} `json:"clusterSelector"`
			} `json:"spec"`
		}
		if err := yaml.Unmarshal([]byte(text), &read); err != nil {
			t.Fatal(err)
		}
		all = append(all, read.Kind+" "+read.Metadata.Name)
		if selected := read.Spec.ClusterSelector.MatchLabels; len(selected) > 0 {
			all = append(all, fmt.Sprintf("the selector %v of the %s", selected, read.Kind))
		}
	}
	return all
}
