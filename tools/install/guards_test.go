package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
)

// guards maps "account verb resource" to the admission policy that restricts this permission, or
// that protects the IPs which it allocates.
var guards = map[string]string{
	"ccm-baremetal create secrets":        "ccm-baremetal-dead-nodes",
	"ccm-baremetal patch pods/status":     "ccm-baremetal-dead-nodes",
	"ccm-baremetal create pods/eviction":  "ccm-baremetal-dead-nodes",
	"ccm-baremetal patch services/status": "ccm-baremetal-source-ranges",
	"announcer patch services/status":     "ccm-baremetal-announcer",
	"announcer patch frrconfigurations":   "ccm-baremetal-announcer-frr-k8s",
}

func TestEveryInstallationHasTheGuardsOfItsPermissions(t *testing.T) {
	whole := kustomized(t, "bgp-frr-k8s") // the lab tests what its policies deny
	met := map[string]bool{}
	for name, all := range everyInstallation(t) {
		for _, grant := range grantsOf(t, all) {
			policy, guarded := guards[grant]
			if !guarded {
				continue
			}
			met[grant] = true
			for _, kind := range []string{"ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"} {
				if spec := specOf(all, kind, policy); spec == nil || !reflect.DeepEqual(spec, specOf(whole, kind, policy)) {
					t.Errorf("%s grants %q, but the %s %s is missing or differs", name, grant, kind, policy)
				}
			}
		}
	}
	if len(met) != len(guards) {
		t.Errorf("only these permissions were found: %v", met)
	}
}

// specOf returns the spec of a cluster-wide object, or nil. Plain kustomize gives policies a
// namespace, which the API server ignores.
func specOf(all map[string]map[string]any, kind, name string) any {
	if object := all[kind+" kube-system/"+name]; object != nil {
		return object["spec"]
	}
	return all[kind+" /"+name]["spec"]
}

// everyInstallation returns the objects of each kustomization, of the add-on for Cluster API, and of
// the chart with each combination of the values that add or remove a guarded permission.
func everyInstallation(t *testing.T) map[string]map[string]map[string]any {
	t.Helper()
	out := map[string]map[string]map[string]any{}
	err := fs.WalkDir(os.DirFS(manifests), ".", func(path string, _ fs.DirEntry, err error) error {
		dir, file := filepath.Split(path)
		if file == "kustomization.yaml" && filepath.Base(dir) != "component" {
			out[dir] = kustomized(t, dir)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, configMap := range objects(t, must[[]byte](t)(os.ReadFile(filepath.Join(manifests, "capi/addons/install.yaml")))) {
		for key, text := range configMap["data"].(map[string]any) {
			out["capi "+key] = objects(t, []byte(text.(string)))
		}
	}
	const switches = "{nodes: {manage: %t, markDeadPods: %t}, announcer: {enabled: %t}, bgp: {frrK8s: {enabled: %t}}, observeOnly: %t}"
	count := strings.Count(switches, "%t")
	for combination := range 1 << count {
		var on []any
		for bit := range count {
			on = append(on, combination&(1<<bit) != 0)
		}
		values := fmt.Sprintf(switches, on...)
		out[values] = charted(t, "kube-system", values)
	}
	return out
}

// grantsOf returns the permissions that an installation's bindings grant, each as "account verb
// resource".
func grantsOf(t *testing.T, all map[string]map[string]any) []string {
	t.Helper()
	var out []string
	for key, object := range all {
		if !strings.Contains(key, "RoleBinding ") {
			continue
		}
		var binding rbacv1.RoleBinding // the cluster-wide kinds have the same fields
		var role rbacv1.Role
		convert(t, object, &binding)
		if binding.RoleRef.Kind == "ClusterRole" {
			binding.Namespace = ""
		}
		convert(t, all[binding.RoleRef.Kind+" "+binding.Namespace+"/"+binding.RoleRef.Name], &role)
		for _, subject := range binding.Subjects {
			for _, permission := range permissionsOf(role.Rules) {
				out = append(out, subject.Name+" "+permission)
			}
		}
	}
	return out
}
