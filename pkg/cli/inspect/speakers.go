package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
)

const (
	metalLBNamespace    = "metallb-system"
	legacyConfigMapPath = "/api/v1/namespaces/" + metalLBNamespace + "/configmaps/config"
)

// readSpeakers adds the DaemonSet of MetalLB's speakers, and the ConfigMaps that they read. It tries
// the names in MetalLB's manifests and chart first, which needs no cluster-wide permission.
func (f *foreignObjects) readSpeakers(ctx context.Context, client rest.Interface) error {
	const usual = "/apis/apps/v1/namespaces/" + metalLBNamespace + "/daemonsets/"
	first := len(f.sources)
	found, err := f.readFirst(ctx, client, usual+"speaker", usual+"metallb-speaker")
	if !found {
		_, err = f.searchDaemonSets(ctx, client, "MetalLB's speakers", func(ds appsv1.DaemonSet) bool {
			return slices.ContainsFunc(ds.Spec.Template.Spec.Containers, isSpeaker)
		})
	}
	if err != nil {
		return err
	}
	speakers, err := decodeSources[appsv1.DaemonSet](f.sources[first:])
	if err != nil {
		return fmt.Errorf("read the DaemonSet of MetalLB's speakers: %w", err)
	}
	configMaps := []string{configMapPath(metalLBNamespace, "bgpextras")}
	for _, ds := range speakers {
		configMaps = append(configMaps, configMapsOf(ds)...)
	}
	slices.Sort(configMaps)
	for _, path := range slices.Compact(configMaps) {
		if path == legacyConfigMapPath { // one of foreignPaths
			continue
		}
		if err := f.readIfAllowed(ctx, client, path, "MetalLB's configuration"); err != nil {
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
