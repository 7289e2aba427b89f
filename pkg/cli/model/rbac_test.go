package model

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

// everything is an installation with frr-k8s and a BGP password, whose Secret is named as in the
// manifests.
var everything = Installation{Namespace: "kube-system", FRRK8s: "frr-k8s-system", Passwords: []string{"bgp-tor"}}

func TestPermissionsDependOnTheInstallation(t *testing.T) {
	requested := func(i Installation) map[string]bool {
		out := map[string]bool{}
		for _, r := range Permissions(i) {
			out[r.Manifests+" "+r.Namespace+" "+r.Verb+" "+r.Resource+" "+r.Name] = true
		}
		return out
	}
	const ours, theirs = "manifests/bgp kube-system get secrets bgp-tor", "manifests/bgp-frr-k8s frr-k8s-system get secrets bgp-tor"
	const beside = "manifests/bgp-frr over manifests/bgp kube-system get secrets bgp-tor"
	const objects = "manifests/bgp-frr-k8s frr-k8s-system patch frrconfigurations "
	for _, c := range []struct {
		installed Installation
		want      map[string]bool
	}{
		{Installation{Namespace: "kube-system"}, map[string]bool{ours: false, theirs: false, objects: false}},
		{Installation{Namespace: "kube-system", Passwords: []string{"bgp-tor"}}, map[string]bool{ours: true, theirs: false, objects: false}},
		{Installation{Namespace: "kube-system", Sidecar: true, Passwords: []string{"bgp-tor"}}, map[string]bool{beside: true, ours: false}},
		{everything, map[string]bool{ours: false, theirs: true, objects: true}},
	} {
		got := requested(c.installed)
		for right, want := range c.want {
			if got[right] != want {
				t.Errorf("%+v: asked for %s: %t", c.installed, right, got[right])
			}
		}
	}
}

// Beyond Permissions, the roles only grant access for the Node controllers and for token reviews.
func TestPermissionsMatchTheRoles(t *testing.T) {
	granted := map[Permission]bool{}
	for _, file := range []struct{ account, manifests, name string }{
		{"ccm-baremetal", "manifests/base", "ccm-rbac.yaml"},
		{"announcer", "manifests/base", "announcer-rbac.yaml"},
		{"announcer", "manifests/bgp", "secrets.yaml"},
		{"announcer", "manifests/bgp-frr-k8s", "rbac.yaml"},
	} {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", file.manifests, file.name))
		if err != nil {
			t.Fatal(err)
		}
		for part := range strings.SplitSeq(string(text), "\n---\n") {
			for _, r := range ofRole(t, part) {
				r.Account, r.Manifests = file.account, file.manifests
				granted[r] = true
			}
		}
	}
	var missing []Permission
	for _, r := range append(Permissions(everything), Permissions(Installation{Namespace: "kube-system", Passwords: []string{"bgp-tor"}})...) {
		if !granted[r] {
			missing = append(missing, r)
		}
	}
	if diff := gocmp.Diff([]Permission(nil), missing); diff != "" {
		t.Errorf("asked for, and in no role:\n%s", diff)
	}
}

// ofRole returns the permissions that the role in the YAML text grants. kustomize puts a Role
// without a namespace into the installation's namespace.
func ofRole(t *testing.T, text string) []Permission {
	t.Helper()
	var role struct {
		Kind     string
		Metadata struct{ Namespace string }
		Rules    []struct{ APIGroups, Resources, ResourceNames, Verbs []string }
	}
	if err := yaml.Unmarshal([]byte(text), &role); err != nil {
		t.Fatal(err)
	}
	namespace := ""
	if role.Kind == "Role" {
		namespace = cmp.Or(role.Metadata.Namespace, "kube-system")
	}
	var out []Permission
	for _, rule := range role.Rules {
		if len(rule.ResourceNames) == 0 {
			rule.ResourceNames = []string{""} // any
		}
		for _, resource := range rule.Resources {
			for _, name := range rule.ResourceNames {
				for _, verb := range rule.Verbs {
					out = append(out, Permission{Verb: verb, Group: rule.APIGroups[0], Resource: resource, Name: name, Namespace: namespace})
				}
			}
		}
	}
	return out
}

func TestMarkingPermissionsMatchTheRoles(t *testing.T) {
	text, err := os.ReadFile("../../../manifests/base/ccm-dead-nodes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var granted []Permission
	for part := range strings.SplitSeq(string(text), "\n---\n") {
		for _, r := range ofRole(t, part) {
			r.Account, r.Manifests = "ccm-baremetal", "manifests/base"
			granted = append(granted, r)
		}
	}
	if requested := MarkingPermissions("kube-system"); !slices.Equal(requested, granted) {
		t.Errorf("doctor asks for\n%v\nand the roles give\n%v", requested, granted)
	}
}
