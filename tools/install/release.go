package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
)

// released maps each manifest file of a release to its overlay. metal3 and delete-nodes only add
// permissions, and are applied in addition to one of the others.
var released = map[string]string{
	"install.yaml":               "base",
	"install-bgp-passwords.yaml": "bgp",
	"install-bgp-frr-k8s.yaml":   "bgp-frr-k8s",
	"install-bgp-frr.yaml":       "bgp-frr",
	"install-lb-only.yaml":       "lb-only",
	"metal3.yaml":                "metal3",
	"delete-nodes.yaml":          "delete-nodes",
}

// copied maps the other files of a release to their paths below manifests. write-secret looks for
// management-rbac.yaml beside itself.
var copied = map[string]string{
	"alerts.yaml":          "monitoring/alerts.yaml",
	"write-secret":         "metal3/write-secret",
	"management-rbac.yaml": "capi/management/rbac.yaml",
}

// A release is the registry and tag of the images. The zero value keeps the image names in the
// manifests.
type release struct {
	version  string // the tag
	registry string // empty if the images are preloaded on the nodes
}

// write creates dir and writes the release's manifests there, and also the chart archive if the
// release has a registry. The output is reproducible.
func (r release) write(manifests, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(released)) {
		text, err := overlay(filepath.Join(manifests, released[name]), r)
		if err != nil {
			return err
		}
		title := fmt.Sprintf("# ccm-baremetal %s, made of manifests/%s.\n", r.version, released[name]) + r.placeholderNotes(text)
		if err := os.WriteFile(filepath.Join(dir, name), append([]byte(title), text...), 0o644); err != nil {
			return err
		}
	}
	for name, source := range copied {
		if err := copyFile(filepath.Join(manifests, source), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if r.registry == "" {
		return nil // the version may not be SemVer, and manifests/chart works as it is
	}
	if err := r.packChart(filepath.Join(manifests, "chart"), dir); err != nil {
		return fmt.Errorf("pack the chart: %w", err)
	}
	return nil
}

// copyFile copies a file with its permissions.
func copyFile(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, text, info.Mode().Perm())
}

var imageLine = regexp.MustCompile(`(?m)^[ -]*image: (\S+)$`)

// placeholderNotes returns a comment for each image in a manifest that the release does not push.
func (r release) placeholderNotes(manifest []byte) string {
	var notes []string
	for _, match := range imageLine.FindAllSubmatch(manifest, -1) {
		if image := string(match[1]); !strings.HasPrefix(image, r.registry+"/") {
			notes = append(notes, fmt.Sprintf("# The image %s is a placeholder: replace it with one that your nodes have or can pull.\n", image))
		}
	}
	slices.Sort(notes)
	return strings.Join(slices.Compact(notes), "")
}

func (r release) chartVersion() string { return strings.TrimPrefix(r.version, "v") }

// packChart writes the chart's archive, with the release's images as its defaults.
func (r release) packChart(source, dir string) error {
	c, err := loader.LoadDir(source)
	if err != nil {
		return err
	}
	c.Metadata.Version, c.Metadata.AppVersion = r.chartVersion(), r.version
	epoch := time.Unix(0, 0)
	c.ModTime, c.SchemaModTime = epoch, epoch
	for _, f := range slices.Concat(c.Raw, c.Templates, c.Files) {
		if f.ModTime = epoch; f.Name != chartutil.ValuesfileName {
			continue
		}
		before, after, found := bytes.Cut(f.Data, []byte(`registry: ""`))
		if !found {
			return errors.New("values.yaml has no empty registry")
		}
		f.Data = fmt.Appendf(nil, "%sregistry: %q%s", before, r.registry, after)
	}
	_, err = chartutil.Save(c, dir)
	return err
}
