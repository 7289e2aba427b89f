package clusterapi

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// unusedAddress is in the lab's network, and nobody answers there.
const unusedAddress = "198.51.100.99"

// otherVariables are the variables that are required only by the flavours that the test does not
// boot.
var otherVariables = []string{
	"CONTROL_PLANE_ENDPOINT=" + unusedAddress, "BGP_LOCAL_ASN=4200000000", "BGP_PEER_ASN=64501", "BGP_PEER_ADDRESS=198.51.100.1",
	"NODE_INTERFACE=eth0", "IMAGE_URL=http://images.invalid/node.raw",
	"MANAGEMENT_SERVER=https://management.invalid", "MANAGEMENT_CA=Y2E=", "MANAGEMENT_TOKEN=token",
	"PROVIDER_ID=lab://{{ ds.meta_data.instance_id }}", "CLUSTER_KIND=LabCluster", "MACHINE_TEMPLATE_KIND=LabMachineTemplate", "INFRASTRUCTURE_VERSION=v1beta2",
}

// labObjects returns the provider objects that the header comments of the files in generic/
// require.
func labObjects(namespace string, class bool) (text string) {
	name, clusterKind := clusterName, "LabCluster"
	if class {
		name, clusterKind = "ccm-baremetal-generic", "LabClusterTemplate"
	}
	for name, kind := range map[string]string{name: clusterKind, name + "-control-plane": "LabMachineTemplate", name + "-worker": "LabMachineTemplate"} {
		text += fmt.Sprintf("---\napiVersion: %s/v1beta2\nkind: %s\nmetadata: {namespace: %s, name: %s}\nspec: {template: {spec: {}}}\n", infrastructure, kind, namespace, name)
	}
	return text
}

// everyFlavour applies each cluster template with its add-on, in a namespace of its
// own. Cluster API must accept it, and write user data for a first machine.
func (c *cluster) everyFlavour(t *testing.T) {
	dir := filepath.Join(c.management.root, "manifests", "capi") + "/"
	paths, err := filepath.Glob(dir + "*/cluster-template*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no templates: %v", err)
	}
	for i, path := range paths {
		file, namespace := strings.TrimPrefix(path, dir), fmt.Sprint("flavour-", i)
		t.Run(strings.ReplaceAll(file, "/", "-"), func(t *testing.T) {
			provider, bgp, class := filepath.Dir(file), strings.Contains(file, "-bgp"), strings.Contains(file, "-topology")
			own := "apiVersion: v1\nkind: Namespace\nmetadata: {name: " + namespace + "}\n"
			if provider == "generic" {
				own += labObjects(namespace, class)
			}
			c.management.mustApply(t, own)
			c.management.applyTemplates(t, slices.Concat(c.variables, otherVariables, []string{"NAMESPACE=" + namespace}), filesFor(file, bgp, class)...)
			c.checkUserData(t, namespace, bgp)
		})
	}
}

// filesFor returns the files that the README applies for a cluster template.
func filesFor(file string, bgp, class bool) []string {
	files, addon := []string{"management/rbac.yaml"}, "addons/crs"
	if filepath.Dir(file) != "metal3" {
		files, addon = nil, "addons/crs-generic"
	}
	if bgp {
		addon += "-bgp"
	}
	if class {
		files = append(files, filepath.Dir(file)+"/clusterclass.yaml")
	}
	return append(files, "addons/install.yaml", addon+".yaml", file)
}

func (c *cluster) checkUserData(t *testing.T, namespace string, bgp bool) {
	var data string
	expect.Eventually(t, "user data", func(ctx context.Context) error {
		list, err := c.management.client.Resource(machines).Namespace(namespace).List(ctx, metav1.ListOptions{LabelSelector: controlPlaneLabel})
		if err != nil || len(list.Items) == 0 {
			return errors.Join(errors.New("no Machine"), err)
		}
		data, err = c.management.userData(ctx, namespace, list.Items[0].GetName())
		return err
	})
	var config cloudConfig
	expect.Must(t, yaml.Unmarshal([]byte(data), &config))
	if !strings.Contains(data, `"--address=`+unusedAddress+`"`) || strings.Contains(data, `"--bgp={localASN: 4200000000,`) != bgp {
		t.Error("the static pod is missing, or has the wrong arguments")
	}
	if len(config.Run) != 2 || !strings.Contains(config.Run[0], "pull-image.sh") || len(config.Users) != 1 {
		t.Errorf("commands %q, users %v", config.Run, config.Users)
	}
}
