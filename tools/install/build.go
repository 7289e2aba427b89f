package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	"sigs.k8s.io/kustomize/api/filters/imagetag"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

// images are the names of the two images, without registry and version.
var images = []string{"ccm-baremetal", "announcer"}

// overlay builds the kustomization in dir, sets the images of release r, and returns the objects as
// YAML.
func overlay(dir string, r release) ([]byte, error) {
	objects, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		return nil, fmt.Errorf("build %s: %w", dir, err)
	}
	if err := setImages(objects, r); err != nil {
		return nil, fmt.Errorf("set the images in %s: %w", dir, err)
	}
	for _, object := range objects.Resources() {
		if strings.HasPrefix(object.GetKind(), "ValidatingAdmission") { // kustomize treats these as namespaced
			if err := object.SetNamespace(""); err != nil {
				return nil, err
			}
		}
	}
	return objects.AsYaml()
}

func setImages(objects resmap.ResMap, r release) error {
	for _, name := range images {
		image := types.Image{Name: name, NewName: path.Join(r.registry, name), NewTag: r.version}
		if err := objects.ApplyFilter(imagetag.LegacyFilter{ImageTag: image}); err != nil {
			return err
		}
	}
	return nil
}

// chart renders the chart in dir, and returns its objects as YAML, without hooks. It fails if the
// values violate the chart's schema.
func chart(dir, namespace string, values map[string]any) ([]byte, error) {
	files, err := render(dir, namespace, values)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text := strings.TrimSpace(files[name])
		if strings.HasSuffix(name, ".yaml") && text != "" && !strings.Contains(text, "helm.sh/hook:") {
			fmt.Fprintf(&out, "---\n%s\n", strings.TrimPrefix(text, "---\n"))
		}
	}
	return out.Bytes(), nil
}

// render returns the text of each template of the chart in dir and of its enabled dependencies.
func render(dir, namespace string, values map[string]any) (map[string]string, error) {
	c, err := loader.LoadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("load the chart %s: %w", dir, err)
	}
	if err := chartutil.ProcessDependencies(c, values); err != nil {
		return nil, fmt.Errorf("choose the dependencies: %w", err)
	}
	release := common.ReleaseOptions{Name: "ccm-baremetal", Namespace: namespace, Revision: 1, IsInstall: true}
	merged, err := util.ToRenderValues(c, values, release, common.DefaultCapabilities)
	if err != nil {
		return nil, fmt.Errorf("check the values: %w", err)
	}
	files, err := engine.Engine{Strict: true}.RenderWithContext(context.Background(), c, merged)
	if err != nil {
		return nil, fmt.Errorf("render the chart: %w", err)
	}
	return files, nil
}

// readValues parses a Helm values file. An empty file name yields no values.
func readValues(file string) (map[string]any, error) {
	if file == "" {
		return map[string]any{}, nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	values := map[string]any{}
	if err := yaml.UnmarshalStrict(text, &values); err != nil {
		return nil, fmt.Errorf("read the values %s: %w", file, err)
	}
	return values, nil
}
