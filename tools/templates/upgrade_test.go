package templates

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/test/history"
)

// Cluster API refuses an edit of the control plane's template, but accepts the class in the same
// file. An edit of the workers' templates replaces every worker.
func TestClassUpgradeEditsNoTemplate(t *testing.T) {
	if testing.Short() {
		t.Skip("reads Git's history, which make update must not need: make check runs it")
	}
	previous := filepath.Join(history.Extract(t, history.PreviousRelease), "manifests")
	eachFlavour(t, "clusterclass", func(t *testing.T, _ flavour, path string) {
		wantNoEditedTemplate(t, fill(t, filepath.Join(previous, path)), objects(t, path))
	})
}

// The README's remedy for a failed pull is to correct the registry and apply the file again.
func TestClassWithAnotherRegistryEditsNoTemplate(t *testing.T) {
	eachFlavour(t, "clusterclass", func(t *testing.T, _ flavour, path string) {
		before := objects(t, path)
		set(t, "IMAGE_REGISTRY", "mirror.test")
		wantNoEditedTemplate(t, before, objects(t, path))
	})
}

// Metal3MachineTemplates are immutable.
func TestUpgradeEditsNoMachineTemplate(t *testing.T) {
	if testing.Short() {
		t.Skip("reads Git's history, which make update must not need: make check runs it")
	}
	previous := filepath.Join(history.Extract(t, history.PreviousRelease), "manifests")
	eachFlavour(t, "cluster", func(t *testing.T, _ flavour, path string) {
		wantNoEditedTemplate(t, fill(t, filepath.Join(previous, path)), objects(t, path))
	})
}

// wantNoEditedTemplate checks that applying the objects in after changes no template in before.
func wantNoEditedTemplate(t *testing.T, before, after []string) {
	t.Helper()
	existing := templateSpecs(t, before)
	for name, spec := range templateSpecs(t, after) {
		if old, ok := existing[name]; ok && !reflect.DeepEqual(old, spec) {
			t.Errorf("%s changes\nfrom %v\nto   %v", name, old, spec)
		}
	}
}

// templateSpecs returns the spec of each template among the objects, by kind and name.
func templateSpecs(t *testing.T, objects []string) map[string]any {
	t.Helper()
	specs := map[string]any{}
	for _, text := range objects {
		var read untyped
		if err := yaml.Unmarshal([]byte(text), &read); err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(read.Kind, "Template") {
			specs[read.Kind+" "+read.Metadata.Name] = withoutNulls(read.Spec)
		}
	}
	return specs
}

// withoutNulls removes the null fields from object at any depth, as the API server does.
func withoutNulls(object map[string]any) map[string]any {
	for key, value := range object {
		switch value := value.(type) {
		case nil:
			delete(object, key)
		case map[string]any:
			withoutNulls(value)
		}
	}
	return object
}

// A reader who pastes the README's upgrade must not apply a template that the cluster does not use.
func TestReadmeUpgradeHasNoDefaultFile(t *testing.T) {
	readme, err := os.ReadFile(filepath.Join(manifests, "capi", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	choices := regexp.MustCompile(`(?m)^file=(\S+)`).FindAllStringSubmatch(string(readme), -1)
	if len(choices) == 0 {
		t.Fatal("the README chooses no file")
	}
	for _, choice := range choices {
		if _, err := os.Stat(filepath.Join(manifests, "capi", choice[1])); err == nil {
			t.Errorf("%s names a file, want a placeholder", choice[0])
		}
	}
}
