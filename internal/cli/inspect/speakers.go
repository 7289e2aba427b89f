package inspect

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/migrate"
)

const (
	metalLBNamespace    = "metallb-system"
	legacyConfigMapPath = "/api/v1/namespaces/" + metalLBNamespace + "/configmaps/config"
	daemonSetsPath      = "/apis/apps/v1/daemonsets"
)

// readSpeakers adds the DaemonSet of MetalLB's speakers, and the ConfigMaps that they read. It tries
// the names in MetalLB's manifests and chart first, which needs no cluster-wide permission.
func (f *foreignObjects) readSpeakers(ctx context.Context, client rest.Interface) error {
	const usual = "/apis/apps/v1/namespaces/" + metalLBNamespace + "/daemonsets/"
	first := len(f.sources)
	found, err := f.readFirst(ctx, client, usual+"speaker", usual+"metallb-speaker")
	if !found {
		err = f.searchSpeakers(ctx, client)
	}
	if err != nil {
		return err
	}
	configMaps := []string{configMapPath(metalLBNamespace, "bgpextras")}
	for _, source := range f.sources[first:] {
		var ds appsv1.DaemonSet
		if err := json.Unmarshal(source.Text, &ds); err != nil {
			return fmt.Errorf("read the DaemonSet of MetalLB's speakers: %w", err)
		}
		configMaps = append(configMaps, configMapsOf(ds)...)
	}
	slices.Sort(configMaps)
	for _, path := range slices.Compact(configMaps) {
		if path == legacyConfigMapPath { // one of foreignPaths
			continue
		}
		text, err := f.getIfAllowed(ctx, client, path, "MetalLB's configuration")
		if err != nil {
			return err
		}
		if text != nil {
			f.sources = append(f.sources, migrate.Source{Name: migrate.Cluster, Text: text})
		}
	}
	return nil
}

// searchSpeakers adds the speakers' DaemonSets of any name and namespace.
func (f *foreignObjects) searchSpeakers(ctx context.Context, client rest.Interface) error {
	text, err := f.getIfAllowed(ctx, client, daemonSetsPath, "MetalLB's speakers")
	if text == nil {
		return err
	}
	var list appsv1.DaemonSetList
	if err := json.Unmarshal(text, &list); err != nil {
		return fmt.Errorf("read %s: %w", daemonSetsPath, err)
	}
	for _, ds := range list.Items {
		if !slices.ContainsFunc(ds.Spec.Template.Spec.Containers, isSpeaker) {
			continue
		}
		ds.APIVersion, ds.Kind = "apps/v1", "DaemonSet"
		text, err := json.Marshal(ds)
		if err := f.add(daemonSetsPath, text, err); err != nil {
			return err
		}
	}
	return nil
}

// configMapsOf returns the API paths of the ConfigMaps that the speakers of ds read.
func configMapsOf(ds appsv1.DaemonSet) []string {
	paths := []string{configMapPath(ds.Namespace, "bgpextras")}
	for _, c := range ds.Spec.Template.Spec.Containers {
		for _, arg := range c.Args {
			name, isConfig := strings.CutPrefix(arg, "--config=") // up to MetalLB 0.12
			if isConfig && isSpeaker(c) && isObjectName(name) {
				paths = append(paths, configMapPath(ds.Namespace, name))
			}
		}
	}
	return paths
}

func isSpeaker(c v1.Container) bool {
	return slices.ContainsFunc(c.Env, func(e v1.EnvVar) bool { return e.Name == "METALLB_NODE_NAME" })
}

func isObjectName(name string) bool {
	return name != "" && len(rest.IsValidPathSegmentName(name)) == 0
}

func configMapPath(namespace, name string) string {
	return "/api/v1/namespaces/" + namespace + "/configmaps/" + name
}

// getIfAllowed returns the content of path, or nil if it does not exist or the request is denied. A
// denial gets a note that names what was wanted.
func (f *foreignObjects) getIfAllowed(ctx context.Context, client rest.Interface, path, wanted string) ([]byte, error) {
	text, err := client.Get().AbsPath(path).DoRaw(ctx)
	switch {
	case err == nil:
		return text, nil
	case apierrors.IsForbidden(err):
		f.notChecked(path, wanted, "permission denied")
	case !apierrors.IsNotFound(err):
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return nil, nil
}
