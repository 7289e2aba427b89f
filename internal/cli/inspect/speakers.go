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
	found, err := f.readFirst(ctx, client, usual+"speaker", usual+"metallb-speaker")
	if err != nil {
		return err
	}
	configMaps := []string{configMapPath(metalLBNamespace, "bgpextras")}
	if !found {
		more, err := f.searchSpeakers(ctx, client)
		if err != nil {
			return err
		}
		configMaps = append(configMaps, more...)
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

// searchSpeakers adds the speakers' DaemonSets of any name and namespace, and returns the API paths
// of their ConfigMaps.
func (f *foreignObjects) searchSpeakers(ctx context.Context, client rest.Interface) (configMaps []string, err error) {
	text, err := f.getIfAllowed(ctx, client, daemonSetsPath, "MetalLB's speakers")
	if text == nil {
		return nil, err
	}
	var list appsv1.DaemonSetList
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, fmt.Errorf("read %s: %w", daemonSetsPath, err)
	}
	for _, ds := range list.Items {
		containers := ds.Spec.Template.Spec.Containers
		i := slices.IndexFunc(containers, isSpeaker)
		if i < 0 {
			continue
		}
		ds.APIVersion, ds.Kind = "apps/v1", "DaemonSet"
		text, err := json.Marshal(ds)
		if err := f.add(daemonSetsPath, text, err); err != nil {
			return nil, err
		}
		configMaps = append(configMaps, configMapPath(ds.Namespace, "bgpextras"))
		for _, arg := range containers[i].Args {
			if name, ok := strings.CutPrefix(arg, "--config="); ok && isObjectName(name) { // up to MetalLB 0.12
				configMaps = append(configMaps, configMapPath(ds.Namespace, name))
			}
		}
	}
	return configMaps, nil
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
