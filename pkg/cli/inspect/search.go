package inspect

import (
	"context"
	"encoding/json"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/internal/rawapi"
)

const (
	daemonSetsPath = "/apis/apps/v1/daemonsets"
	podsPath       = "/api/v1/pods"
	systemPodsPath = "/api/v1/namespaces/kube-system/pods"
)

// searchCluster returns the matching items of the list at path. A denial gets a note in f that names
// wanted.
func searchCluster[T any](ctx context.Context, f *foreignObjects, client rest.Interface, path, wanted string, matches func(T) bool) ([]T, error) {
	found, err := listMatching(ctx, client, path, matches)
	if err != nil {
		return found, f.tolerate(path, wanted, err)
	}
	return found, nil
}

// listMatching returns the matching items of the list at path or, with an error, the items found so
// far. It reads the list in pages, because all pods of a big cluster may not fit in memory.
func listMatching[T any](ctx context.Context, client rest.Interface, path string, matches func(T) bool) ([]T, error) {
	var found []T
	for next := ""; ; {
		text, err := rawapi.Do(ctx, client.Get().AbsPath(path).Param("limit", "500").Param("continue", next))
		if err != nil {
			return found, err
		}
		var page struct {
			Metadata metav1.ListMeta `json:"metadata"`
			Items    []T             `json:"items"`
		}
		if err := json.Unmarshal(text, &page); err != nil {
			return found, err
		}
		for _, item := range page.Items {
			if matches(item) {
				found = append(found, item)
			}
		}
		next = page.Metadata.Continue
		if next == "" {
			return found, nil
		}
	}
}

// searchDaemonSets adds and returns the matching DaemonSets of all namespaces.
func (f *foreignObjects) searchDaemonSets(ctx context.Context, client rest.Interface, wanted string, matches func(appsv1.DaemonSet) bool) ([]appsv1.DaemonSet, error) {
	found, err := searchCluster(ctx, f, client, daemonSetsPath, wanted, matches)
	if err != nil {
		return nil, err
	}
	for _, ds := range found {
		ds.APIVersion, ds.Kind = "apps/v1", "DaemonSet"
		text, err := json.Marshal(ds)
		if err := f.add(daemonSetsPath, text, err); err != nil {
			return nil, err
		}
	}
	return found, nil
}
