package main

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestGitOpsExamplesInstallTheirConfiguration(t *testing.T) {
	page := must[[]byte](t)(os.ReadFile("../../docs/gitops.md"))
	valuesAt := map[string]string{"Application": "spec.source.helm.valuesObject", "HelmRelease": "spec.values"}
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		for text := range strings.SplitSeq(block[1], "\n---\n") {
			object := valuesOf(t, text)
			kind, _ := object["kind"].(string)
			if valuesAt[kind] == "" {
				continue
			}
			all := charted(t, "kube-system", field(t, object, valuesAt[kind]))
			if data := field(t, all["ConfigMap kube-system/ccm-baremetal"], "data"); !strings.Contains(data, "192.0.2.100-192.0.2.150") {
				t.Errorf("the %s makes the configuration %s", kind, data)
			}
			if pod := field(t, all["DaemonSet kube-system/announcer"], "spec.template"); !strings.Contains(pod, "--datapath") {
				t.Errorf("the %s installs no connection draining", kind)
			}
			delete(valuesAt, kind)
		}
	}
	if len(valuesAt) > 0 {
		t.Errorf("the page has no example for %v", valuesAt)
	}
}

// Flux gives Helm no writer for a hook's log. So with this annotation, a failed hook crashes
// helm-controller for all releases: https://github.com/fluxcd/helm-controller/issues/1562.
func TestHooksDoNotMakeHelmPrintTheirLogs(t *testing.T) {
	for name, text := range must[map[string]string](t)(render(filepath.Join(manifests, "chart"), "lb", valuesOf(t, everything))) {
		if strings.Contains(text, "helm.sh/hook-output-log-policy") {
			t.Errorf("%s has a log policy", name)
		}
	}
}

// Argo CD applies no later commit while a hook runs, not even the commit that would let the hook's
// pod pull its image.
func TestConfigurationCheckHasADeadline(t *testing.T) {
	job := hooks(t, everything)["Job lb/ccm-baremetal-check-config"]
	if got := field(t, job, "spec.activeDeadlineSeconds"); got != "600" {
		t.Errorf("the deadline is %q, want the manual's ten minutes", got)
	}
}

// chartCopies maps each file in the chart that make update copies to its source. Both paths are
// relative to manifests.
var chartCopies = map[string]string{
	"chart/files/alerts.yaml": "monitoring/alerts.yaml",
	"chart/files/reload.py":   "bgp-frr/reload.py",
}

func TestChartFilesAreCopiesOfTheirSources(t *testing.T) {
	for name, source := range chartCopies {
		path, want := filepath.Join(manifests, name), must[[]byte](t)(os.ReadFile(filepath.Join(manifests, source)))
		if updating {
			if err := os.WriteFile(path, want, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := must[[]byte](t)(os.ReadFile(path)); !bytes.Equal(got, want) {
			t.Errorf("manifests/%s is out of date: edit manifests/%s, and run make update", name, source)
		}
	}
}

// Flux drops the symbolic links of a chart in a GitRepository.
func TestChartHasNoSymbolicLinks(t *testing.T) {
	err := filepath.WalkDir(filepath.Join(manifests, "chart"), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type() == fs.ModeSymlink {
			t.Errorf("%s is a symbolic link: add it to chartCopies instead", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Without an error, an incomplete copy of the chart would install no alerts, and an empty script
// for FRR.
func TestChartFailsWithoutAFileThatItNeeds(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(manifests, "chart"))); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "files")); err != nil {
		t.Fatal(err)
	}
	for values, file := range map[string]string{
		"prometheusRule: {enabled: true}": "files/alerts.yaml",
		"bgp: {backend: frr}":             "files/reload.py",
	} {
		_, err := render(dir, "lb", valuesOf(t, values))
		if err == nil || !strings.Contains(err.Error(), "lacks "+file) || !strings.Contains(err.Error(), "Copy the whole directory") {
			t.Errorf("%s: want an error that names %s and the remedy, got %v", values, file, err)
		}
	}
	for _, values := range []string{"", "{bgp: {backend: frr}, announcer: {enabled: false}}"} {
		if _, err := render(dir, "lb", valuesOf(t, values)); err != nil {
			t.Errorf("%q needs no file: %v", values, err)
		}
	}
}
