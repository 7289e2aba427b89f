package templates

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	clusterv1 "sigs.k8s.io/cluster-api/api/core/v1beta2"
)

func TestHostSelectors(t *testing.T) {
	for _, tt := range []struct{ controlPlane, worker, want string }{
		{"", "", "map[]"},
		{"", "matchLabels: {role: worker}", "map[worker:map[role:worker]]"},
		{"matchLabels: {role: cp, rack: a}", "matchLabels: {role: worker}", "map[control-plane:map[rack:a role:cp] worker:map[role:worker]]"},
	} {
		set(t, "CONTROL_PLANE_HOST_SELECTOR", tt.controlPlane)
		set(t, "WORKER_HOST_SELECTOR", tt.worker)
		for _, f := range flavours() {
			if path.Dir(f.path) != "metal3" || f.V1beta1 || f.Class() {
				continue
			}
			selectors := plainSelectors
			if f.template == "topology" {
				selectors = classSelectors
			}
			if got := fmt.Sprint(selectors(t, "capi/"+f.path)); got != tt.want {
				t.Errorf("%s selects %s, want %s", f.path, got, tt.want)
			}
		}
	}
}

// plainSelectors returns the labels that a cluster without a class selects, by role.
func plainSelectors(t *testing.T, file string) map[string]any {
	out := map[string]any{}
	for _, m := range each[*metal3MachineTemplate](decode(t, file)) {
		if selector := m.Spec.Template.Spec.HostSelector; selector != nil {
			out[strings.TrimPrefix(m.Metadata.Name, "prod-")] = selector.MatchLabels
		}
	}
	return out
}

// classSelectors is like plainSelectors for a cluster of the class, whose patches it evaluates.
func classSelectors(t *testing.T, file string) map[string]any {
	class := one[*clusterv1.ClusterClass](t, decode(t, "capi/metal3/clusterclass.yaml"))
	data := variablesOf(t, one[*clusterv1.Cluster](t, decode(t, file)).Spec.Topology)
	for name := range data {
		if !slices.ContainsFunc(class.Spec.Variables, func(v clusterv1.ClusterClassVariable) bool { return v.Name == name }) {
			t.Errorf("the class lacks the variable %s", name)
		}
	}
	out := map[string]any{}
	for _, patch := range class.Spec.Patches {
		d := patch.Definitions[0]
		if d.JSONPatches[0].Path != "/spec/template/spec/hostSelector" || execute(t, patch.EnabledIf, data) != "true" {
			continue
		}
		role := "worker"
		if d.Selector.MatchResources.ControlPlane != nil {
			role = "control-plane"
		}
		out[role] = data[d.JSONPatches[0].ValueFrom.Variable].(map[string]any)["matchLabels"]
	}
	return out
}

// variablesOf returns the values of a cluster's variables, by name.
func variablesOf(t *testing.T, topology clusterv1.Topology) map[string]any {
	t.Helper()
	data := map[string]any{}
	for _, v := range topology.Variables {
		var value any
		if err := json.Unmarshal(v.Value.Raw, &value); err != nil {
			t.Fatal(err)
		}
		data[v.Name] = value
	}
	return data
}
