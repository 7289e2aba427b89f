package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/util/diff"
	"sigs.k8s.io/yaml"
)

// A footprint is the permissions and controllers of an installation.
type footprint struct {
	Permissions []string // each as "verb resource", in Roles and ClusterRoles
	Controllers []string // of --controllers; nil if all run
}

// convert decodes an unstructured object into a typed one.
func convert(t *testing.T, object map[string]any, into any) {
	t.Helper()
	if err := yaml.Unmarshal(must[[]byte](t)(yaml.Marshal(object)), into); err != nil {
		t.Fatal(err)
	}
}

// footprintOf returns the footprint of the controller among the objects of an installation.
func footprintOf(t *testing.T, all map[string]map[string]any) footprint {
	t.Helper()
	var f footprint
	for key, object := range all {
		if !strings.Contains(key, "Role ") || !strings.Contains(key, "/ccm-baremetal") {
			continue
		}
		var role rbacv1.Role // the rules are at the same place in a ClusterRole
		convert(t, object, &role)
		f.Permissions = append(f.Permissions, permissionsOf(role.Rules)...)
	}
	slices.Sort(f.Permissions)

	var controller appsv1.Deployment
	convert(t, all["Deployment kube-system/ccm-baremetal"], &controller)
	for _, arg := range controller.Spec.Template.Spec.Containers[0].Args {
		if list, found := strings.CutPrefix(arg, "--controllers="); found {
			f.Controllers = strings.Split(list, ",")
		}
	}
	return f
}

func permissionsOf(rules []rbacv1.PolicyRule) (permissions []string) {
	for _, rule := range rules {
		for _, resource := range rule.Resources {
			for _, verb := range rule.Verbs {
				permissions = append(permissions, verb+" "+resource)
			}
		}
	}
	return permissions
}

// with returns f plus the permissions and controllers of feature.
func (f footprint) with(feature footprint) footprint {
	return footprint{
		Permissions: slices.Sorted(slices.Values(slices.Concat(f.Permissions, feature.Permissions))),
		Controllers: slices.Concat(f.Controllers, feature.Controllers),
	}
}

func TestNodeValuesGrantOnlyWhatTheirFeatureNeeds(t *testing.T) {
	neither := footprintOf(t, kustomized(t, "lb-only"))
	initializing := footprint{
		Permissions: []string{"get nodes", "update nodes", "patch nodes", "patch nodes/status"},
		Controllers: []string{"cloud-node-controller", "cloud-node-lifecycle-controller", "node-label-controller"},
	}
	marking := footprint{
		Permissions: []string{
			"list pods", "patch pods/status", "create pods/eviction", "list endpointslices", "get leases", "list secrets", "watch secrets",
		},
		Controllers: []string{"dead-node-controller", "replica-spread-controller"},
	}
	both := neither.with(initializing).with(marking)
	both.Controllers = nil

	for nodes, want := range map[string]footprint{
		"":                                       both,
		"initialize: false":                      neither.with(marking),
		"markDeadPods: false":                    neither.with(initializing),
		"initialize: false, markDeadPods: false": neither,
		"manage: false":                          neither,
		"manage: false, initialize: null":        neither,
		"manage: false, initialize: true":        neither.with(initializing),
		"manage: false, markDeadPods: true":      neither.with(marking),
		"manage: false, initialize: true, markDeadPods: true": both,
	} {
		got := footprintOf(t, charted(t, "kube-system", fmt.Sprintf("nodes: {%s}", nodes)))
		if d := diff.Diff(want, got); d != "" {
			t.Errorf("nodes: {%s}:\n%s", nodes, d)
		}
	}
}
