package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/diff"
)

// A generatedFile is a kustomize file that make update renders from a template of the chart.
type generatedFile struct {
	path      string // relative to manifests
	template  string
	values    string
	onlyKind  string // if set, objects of other kinds are left out
	keepLabel bool   // the file's kustomization does not add the part-of label
}

const frrK8sValues = "bgp: {frrK8s: {enabled: true, passwordSecrets: [bgp-tor]}}"

// The other kustomize files are kustomizations and partial patches, which have no counterpart in
// the chart. TestChartMakesTheObjectsOfTheOverlays checks their result.
var generatedFiles = []generatedFile{
	{path: "base/announcer-daemonset.yaml", template: "announcer-daemonset.yaml"},
	{path: "base/announcer-policy.yaml", template: "announcer-policy.yaml"},
	{path: "base/announcer-rbac.yaml", template: "announcer-rbac.yaml"},
	{path: "base/ccm-dead-nodes.yaml", template: "ccm-dead-nodes.yaml"},
	{path: "base/ccm-deployment.yaml", template: "ccm-deployment.yaml"},
	{path: "base/ccm-policy.yaml", template: "ccm-policy.yaml"},
	{path: "base/ccm-protection.yaml", template: "ccm-protection.yaml"},
	{path: "base/ccm-rbac.yaml", template: "ccm-rbac.yaml"},
	{path: "base/source-ranges-policy.yaml", template: "source-ranges-policy.yaml"},
	{path: "bgp/secrets.yaml", template: "bgp-rbac.yaml", values: "bgp: {passwordSecrets: [bgp-tor]}", keepLabel: true},
	{path: "bgp-frr-k8s/policy.yaml", template: "bgp-frr-k8s-policy.yaml", values: frrK8sValues, keepLabel: true},
	{path: "bgp-frr-k8s/rbac.yaml", template: "bgp-frr-k8s-rbac.yaml", values: frrK8sValues, keepLabel: true},
	{path: "delete-nodes/rbac.yaml", template: "delete-nodes-rbac.yaml", values: "nodes: {delete: true}"},
	{path: "lb-only/ccm-rbac.yaml", template: "ccm-rbac.yaml", values: "nodes: {manage: false}", onlyKind: "ClusterRole"},
	{path: "metal3/rbac.yaml", template: "metal3-rbac.yaml", values: "nodes: {metal3: {enabled: true}}"},
}

var (
	blankLines = regexp.MustCompile(`(?m)^ *\n`)
	dropLabel  = strings.NewReplacer(
		"  labels: {app.kubernetes.io/part-of: ccm-baremetal}\n", "",
		", app.kubernetes.io/part-of: ccm-baremetal", "",
	)
)

// generate returns the rendered template without the namespace and the label that the
// kustomization adds. It edits text instead of objects, to keep the comments and the layout.
func (f generatedFile) generate(t *testing.T) string {
	t.Helper()
	files := must[map[string]string](t)(render(filepath.Join(manifests, "chart"), "kube-system", valuesOf(t, f.values)))
	text := blankLines.ReplaceAllString(files["ccm-baremetal/templates/"+f.template], "")
	if !f.keepLabel {
		text = dropLabel.Replace(text)
	}
	var kept []string
	for object := range strings.SplitSeq(text, "---\n") {
		// Kustomize moves a binding's subject to another namespace only if the subject and its
		// ServiceAccount start in the same one.
		if !hasKind(object, "ServiceAccount") {
			object = strings.Replace(object, "\n  namespace: kube-system\n", "\n", 1)
		}
		if f.onlyKind == "" || hasKind(object, f.onlyKind) {
			kept = append(kept, object)
		}
	}
	return "# Generated from manifests/chart/templates/" + f.template + " by make update.\n" + strings.Join(kept, "---\n")
}

func hasKind(object, kind string) bool { return strings.Contains(object, "\nkind: "+kind+"\n") }

func TestKustomizeFilesAreGeneratedFromTheChart(t *testing.T) {
	for _, f := range generatedFiles {
		path, want := filepath.Join(manifests, f.path), f.generate(t)
		if updating {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := string(must[[]byte](t)(os.ReadFile(path))); got != want {
			t.Errorf("manifests/%s is out of date: edit the chart's %s, and run make update\n%s", f.path, f.template, diff.Diff(got, want))
		}
	}
}

// The kustomize of kubectl 1.32 crashes on several deletions in one patch. This module's does not.
func TestNoPatchFileHasSeveralDeletions(t *testing.T) {
	for _, path := range must[[]string](t)(filepath.Glob(filepath.Join(manifests, "*", "*.yaml"))) {
		if n := strings.Count(string(must[[]byte](t)(os.ReadFile(path))), "$patch: delete"); n > 1 {
			t.Errorf("%s has %d deletions: select the objects with the target of one patch", path, n)
		}
	}
}
